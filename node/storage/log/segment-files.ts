/**
 * The segment files of one log, as recovery uses them: it reads them completely, overwrites ranges in them, and removes
 * them. While the log is in use, the writer and the reader hold files of their own.
 *
 * This file validates only the headers of segments, not their batches.
 */
import { join } from 'node:path'
import { DamagedLogError } from '../errors.ts'
import type { File, Files } from '../files/files.ts'
import {
  decodeSegmentHeader,
  isSpareName,
  type LogIdentity,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentName,
  segmentSeed,
  segmentSequence,
} from './segment.ts'
import { readAround } from './unreadable.ts'

const CHUNK_BYTES = 256 * 1024
const zeros = Buffer.alloc(CHUNK_BYTES)

export interface LogSegment {
  readonly sequence: number
  readonly bytes: Buffer
  /** The start value of the segment's checksums, which ties them to this segment and this data directory. */
  readonly seed: number
}

export class SegmentFiles {
  readonly #files: Files
  readonly #directory: string
  readonly #identity: LogIdentity
  /** The buffer that `read` reuses for every segment, so each read overwrites the bytes of the one before. */
  #memory = Buffer.alloc(0)

  constructor(files: Files, directory: string, identity: LogIdentity) {
    this.#files = files
    this.#directory = directory
    this.#identity = identity
  }

  /** Returns the sequence numbers of the segment files that exist, ascending. */
  async list(): Promise<number[]> {
    const names = await this.#files.list(this.#directory)
    return names.flatMap((name) => segmentSequence(name) ?? [])
  }

  /**
   * Reads a segment's header. Resolves with undefined if it is unreadable, damaged, or that of another segment. Throws
   * DamagedLogError for the header of another node or of an unknown format, because this node must not continue with
   * such a file.
   */
  async readHeader(sequence: number): Promise<SegmentHeader | undefined> {
    const sector = Buffer.alloc(SEGMENT_HEADER_BYTES)
    const read = await this.#withFile(sequence, (file) => readAround(file, sector, 0))
    const header = decodeSegmentHeader(sector.subarray(0, read))
    if (header === undefined) return undefined
    if (header === 'unknownVersion')
      throw this.refusal(sequence, 0, 'the segment has a format that this program does not know')
    const { nodeId, incarnation } = header.identity
    if (nodeId !== this.#identity.nodeId || incarnation !== this.#identity.incarnation) {
      throw this.refusal(sequence, 0, `the segment belongs to node ${nodeId}, incarnation ${incarnation}`)
    }
    return header.sequence === sequence ? header : undefined
  }

  /**
   * Reads a whole segment file into a buffer that the next read reuses. An unreadable range causes no error here, but
   * fails its checksum later.
   */
  async read(sequence: number): Promise<LogSegment> {
    return this.#withFile(sequence, async (file) => {
      const size = await file.size()
      if (this.#memory.length < size) this.#memory = Buffer.allocUnsafeSlow(size)
      const read = await readAround(file, this.#memory.subarray(0, size), 0)
      return { sequence, bytes: this.#memory.subarray(0, read), seed: segmentSeed(this.#identity, sequence) }
    })
  }

  async create(sequence: number): Promise<void> {
    const file = await this.#files.open(this.path(sequence), { create: true })
    await file.close()
  }

  async remove(sequence: number): Promise<void> {
    await this.#files.remove(this.path(sequence))
  }

  /** Deletes the files of removed segments that were kept for reuse (spares). They may still hold old records. */
  async removeSpares(): Promise<void> {
    for (const name of await this.#files.list(this.#directory)) {
      if (isSpareName(name)) await this.#files.remove(join(this.#directory, name))
    }
  }

  async syncDirectory(): Promise<void> {
    await this.#files.syncDirectory(this.#directory)
  }

  async write(sequence: number, bytes: Buffer, offset: number): Promise<void> {
    await this.#withFile(sequence, (file) => file.writeDurable([bytes], offset))
  }

  async wipe(sequence: number, offset: number, bytes: number): Promise<void> {
    for (let done = 0; done < bytes; done += CHUNK_BYTES) {
      await this.write(sequence, zeros.subarray(0, Math.min(CHUNK_BYTES, bytes - done)), offset + done)
    }
  }

  path(sequence: number): string {
    return join(this.#directory, segmentName(sequence))
  }

  refusal(sequence: number, offset: number, what: string): DamagedLogError {
    return new DamagedLogError(this.path(sequence), offset, what)
  }

  async #withFile<T>(sequence: number, use: (file: File) => Promise<T>): Promise<T> {
    const file = await this.#files.open(this.path(sequence))
    try {
      return await use(file)
    } finally {
      await file.close()
    }
  }
}
