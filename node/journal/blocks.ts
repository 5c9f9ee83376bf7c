/**
 * The blocks that have ended: writes them one at a time, reads them, and deletes the oldest. Nothing here fails or makes
 * its caller wait. A block that cannot be written or read is missing, and look-ups report a gap in its place.
 */
import type { Logger } from '../logging/logger.ts'
import type { JournalFiles } from '../storage/journal-files.ts'
import {
  type BlockFile,
  decodeEvents,
  decodeIds,
  type Events,
  encodeBlock,
  isBlockName,
  readName,
  type Span,
} from './format.ts'
import type { OpenBlock } from './open-block.ts'

/** The most memory for the blocks that wait for the disk. */
export const PENDING_BYTES_MAX = 16 * 2 ** 20
const FILES_MAX = 8192
/** A file takes whole blocks of the file system. */
const DISK_BLOCK_BYTES = 4096

/** A block in memory or in a file. A read resolves with undefined if the block is lost. */
export interface Block {
  readonly span: Span
  readIds(): Int32Array | undefined | Promise<Int32Array | undefined>
  readEvents(): Events | undefined | Promise<Events | undefined>
}

interface Stored extends Block {
  readonly file: BlockFile
  /** Set until the file is written. */
  pending: OpenBlock | undefined
}

export class Blocks {
  /** The disk space of the blocks, including those that are not written yet. */
  bytes = 0
  /** The number of blocks that were lost to a slow, failing or damaged disk. */
  lost = 0
  readonly #files: JournalFiles
  readonly #owner: number
  readonly #logger: Logger
  /** In the order of the log. */
  #stored: Stored[] = []
  #pendingBytes = 0
  #work = Promise.resolve()
  #isFailing = false

  constructor(files: JournalFiles, owner: number, logger: Logger) {
    this.#files = files
    this.#owner = owner
    this.#logger = logger
  }

  get all(): readonly Block[] {
    return this.#stored
  }

  /** Resolves when the writes and deletions that have begun are done. */
  get idle(): Promise<void> {
    return this.#work
  }

  /**
   * Takes over the files of earlier boots, up to the entry `index`, and deletes all others. The replay of the log
   * records the later entries again. Call it before `add`.
   */
  load(index: number): Promise<void> {
    return this.#run(async () => {
      const names = (await this.#files.list()).filter(isBlockName)
      const files = names.flatMap((name) => readName(name, this.#owner) ?? []).filter(({ span }) => span.to <= index)
      const kept: Stored[] = []
      // A crash may bring back a deleted file whose entries were recorded again.
      for (const file of files.sort((a, b) => a.span.after - b.span.after || b.span.to - a.span.to))
        if (file.span.after >= (kept.at(-1)?.span.to ?? 0)) kept.push(this.#blockOf(file, undefined))
      this.#stored = [...kept, ...this.#stored]
      for (const { file } of kept) this.bytes += diskBytesOf(file)
      const keptNames = new Set(kept.map(({ file }) => file.name))
      for (const name of names) if (!keptNames.has(name)) await this.#files.remove(name).catch(this.#warn)
    })
  }

  add(block: OpenBlock): void {
    const memoryBytes = block.events.byteLength + block.ids.byteLength + block.bytes
    if (this.#pendingBytes > 0 && this.#pendingBytes + memoryBytes > PENDING_BYTES_MAX) {
      this.lost++
      return this.#warn(new Error('the disk is too slow'))
    }
    const { file, parts } = encodeBlock(this.#owner, block.span, block.readIds(), block.readEvents())
    const stored = this.#blockOf(file, block)
    this.#stored.push(stored)
    this.bytes += diskBytesOf(file)
    this.#pendingBytes += memoryBytes
    void this.#run(async () => {
      try {
        // The block may have been dropped while it waited.
        if (!this.#stored.includes(stored)) return
        await this.#files.write(file.name, parts)
        this.#isFailing = false
      } catch (error) {
        this.lost++
        // Under a quota the disk is full although it reports free space, and the log needs what is left.
        const isFull = ['ENOSPC', 'EDQUOT'].includes((error as NodeJS.ErrnoException).code ?? '')
        this.#drop((each) => isFull || each === stored)
        throw error
      } finally {
        stored.pending = undefined
        this.#pendingBytes -= memoryBytes
      }
    })
  }

  /** Deletes the blocks that began before `oldestMs`, and then the oldest until the others fit. */
  trim(bytesMax: number, oldestMs: number): void {
    const isExpired = ({ span }: Stored) => span.fromMs < oldestMs
    if (this.#stored.some(isExpired)) this.#drop(isExpired)
    let [bytes, files] = [this.bytes, this.#stored.length]
    if (bytes <= bytesMax && files <= FILES_MAX) return
    this.#drop(({ file }) => {
      if (bytes <= bytesMax && files <= FILES_MAX) return false
      bytes -= diskBytesOf(file)
      files--
      return true
    })
  }

  /** Asks `isDropped` once for each block, the oldest first. */
  #drop(isDropped: (block: Stored) => boolean): void {
    this.#stored = this.#stored.filter((block) => {
      if (!isDropped(block)) return true
      this.bytes -= diskBytesOf(block.file)
      void this.#run(() => this.#files.remove(block.file.name))
      return false
    })
  }

  #blockOf(file: BlockFile, pending: OpenBlock | undefined): Stored {
    const { span, idBytes, eventBytes } = file
    const stored: Stored = {
      file,
      span,
      pending,
      readIds: () => stored.pending?.readIds() ?? this.#read(stored, 0, idBytes, decodeIds),
      readEvents: () => stored.pending?.readEvents() ?? this.#read(stored, idBytes, eventBytes, decodeEvents),
    }
    return stored
  }

  async #read<Part>(
    stored: Stored,
    position: number,
    length: number,
    decode: (file: BlockFile, bytes: Uint8Array) => Part | undefined,
  ): Promise<Part | undefined> {
    const { file } = stored
    try {
      const part = decode(file, await this.#files.read(file.name, position, length))
      if (part !== undefined) return part
    } catch (error) {
      // Any other error may pass, so the file stays.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') return void this.#warn(error)
    }
    if (!this.#stored.includes(stored)) return undefined
    this.lost++
    this.#logger.warn('a file of the journal is damaged or missing: timelines have a gap', { file: file.name })
    this.#drop((each) => each === stored)
    return undefined
  }

  /** One operation at a time, since the log's writes share the thread pool. */
  #run(operation: () => Promise<void>): Promise<void> {
    this.#work = this.#work.then(operation).catch(this.#warn)
    return this.#work
  }

  /** Warns once, until a write succeeds again. */
  readonly #warn = (error: unknown): void => {
    if (!this.#isFailing) this.#logger.warn('the journal cannot use its files: timelines may have gaps', { error })
    this.#isFailing = true
  }
}

function diskBytesOf({ idBytes, eventBytes }: BlockFile): number {
  return Math.ceil((idBytes + eventBytes) / DISK_BLOCK_BYTES) * DISK_BLOCK_BYTES
}
