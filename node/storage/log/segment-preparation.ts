/**
 * Prepares the next segment while the current one is in use: a file of full size that reads as zeros. The file after it
 * is created too.
 *
 * For small batches the file is filled with synced zeros, because overwriting existing blocks costs about half of what
 * allocating them costs (docs/internals/adr/0001). If there is a spare, the zeros go into the spare, which then takes
 * the name of the empty file that was made before. For large batches the zeros cost more than they save, so the file
 * stays sparse.
 *
 * Recovery relies on two rules. First, a segment's successor exists, and its directory entry is synced, before the
 * segment gets its first batch (trap 25). So recovery detects when the last file is lost. Second, files are created
 * one after the other, each synced before the next is made. So a crash never leaves a gap in their numbers.
 *
 * This file writes only zeros. The header of a segment is written by the writer.
 */
import { join } from 'node:path'
import type { File, Files } from '../files/files.ts'
import { SECTOR_BYTES, segmentName } from './segment.ts'
import type { SegmentSpares } from './segment-spares.ts'

/**
 * A new segment is filled with zeros in writes of this size. It is small, so that appends never wait long for the disk.
 */
const CHUNK_BYTES = 256 * 1024
const zeros = Buffer.alloc(CHUNK_BYTES)

export interface PreparationOptions {
  readonly files: Files
  readonly directory: string
  readonly segmentBytes: number
  readonly spares: SegmentSpares
  readonly sequence: number
  /** The highest sequence number whose segment file exists. It is at least `sequence` − 1. */
  readonly highest: number
}

export class SegmentPreparation {
  readonly sequence: number
  /** Resolves with the open file of the next segment when it is prepared, so that batches can be written to it. */
  readonly ready: Promise<File>
  readonly #options: PreparationOptions
  /** How many bytes of the file may be filled with zeros so far. `allow` raises this limit as the log grows. */
  #allowed = 0
  #isSparse = false
  #abandoned = false
  #wake: (() => void) | undefined

  constructor(options: PreparationOptions) {
    this.#options = options
    this.sequence = options.sequence
    this.ready = this.#prepare()
    // Code that awaits `ready` gets the error. Until then the rejection must not end the process as unhandled.
    this.ready.catch(() => {})
  }

  /**
   * Allows zeros to be written up to offset `bytes` of the new file. The writer raises this limit as the log grows, so
   * that the zeros do not compete with appends for the disk all at once.
   */
  allow(bytes: number): void {
    this.#allowed = Math.max(this.#allowed, bytes)
    this.#wake?.()
  }

  /**
   * Finishes preparing the segment file at full speed, because the writer needs it now. With `isSparse`, no more zeros
   * are written, except over old data. Resolves with the file, extended to at least `bytes`. A very large batch may
   * need a file above the usual segment size.
   */
  async hurry(bytes: number, isSparse: boolean): Promise<File> {
    this.#isSparse = isSparse
    this.allow(Number.POSITIVE_INFINITY)
    const file = await this.ready
    if ((await file.size()) < bytes) await file.writeDurable([zeros.subarray(0, SECTOR_BYTES)], bytes - SECTOR_BYTES)
    return file
  }

  /** Stops writing zeros after the current write, and closes the file without deleting it. */
  async abandon(): Promise<void> {
    this.#abandoned = true
    this.#wake?.()
    await this.ready.then(
      (file) => file.close(),
      () => {},
    )
  }

  async #prepare(): Promise<File> {
    const { files, directory, spares, sequence, highest } = this.#options
    if (highest < sequence) await this.#create(sequence)
    if (highest < sequence + 1) await this.#create(sequence + 1)
    const spare = spares.take()
    if (spare !== undefined) {
      const file = await files.open(spare)
      if (await this.#fill(file, 0)) {
        await spares.become(spare, sequence)
        return file
      }
      // A recycled file (a spare) that is only partly zeroed still holds old records, so it must not become a segment.
      if (this.#abandoned) return file
      await file.close()
      spares.putBack(spare)
    }
    const file = await files.open(join(directory, segmentName(sequence)))
    // Overwrite any existing bytes with zeros: a write that was interrupted before a restart may have left some.
    await this.#fill(file, await file.size())
    return file
  }

  async #create(sequence: number): Promise<void> {
    const { files, directory } = this.#options
    const file = await files.open(join(directory, segmentName(sequence)), { create: true })
    await file.close()
    await files.syncDirectory(directory)
  }

  /**
   * Fills the file with zeros from its start. If the file is to stay sparse, this stops once `bytesMin` bytes are
   * written. Returns whether the whole segment is filled.
   */
  async #fill(file: File, bytesMin: number): Promise<boolean> {
    const { segmentBytes } = this.#options
    for (let filled = 0; filled < segmentBytes;) {
      if (this.#abandoned || (this.#isSparse && filled >= bytesMin)) return false
      if (filled >= this.#allowed) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
        continue
      }
      const bytes = Math.min(CHUNK_BYTES, segmentBytes - filled)
      await file.writeDurable([zeros.subarray(0, bytes)], filled)
      filled += bytes
    }
    return true
  }
}
