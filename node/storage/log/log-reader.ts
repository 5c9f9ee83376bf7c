/**
 * Reads entries back from the segments. One disk read fetches records that are stored near each other, and every entry
 * that is returned has passed its checksum. A sector that the disk cannot read costs the records that are stored on it,
 * and no others.
 *
 * Only a few reads run at a time, so that the log's syncs never wait for them in the thread pool.
 */
import { join } from 'node:path'
import { type Entry, type GroupId, invariant, isEntryType, type LogIndex } from '../../../raft/index.ts'
import { releaseBuffer, takeBuffer } from '../../../wire/collections/buffer-pool.ts'
import { DamagedLogError, StorageFailedError } from '../errors.ts'
import type { File, Files } from '../files/files.ts'
import type { Placement, RecordLocation } from './log-index.ts'
import { decodeRecordHeader, RECORD_HEADER_BYTES, verifiedBody } from './record.ts'
import { type LogIdentity, placeSeed, segmentName, segmentSeed } from './segment.ts'
import { Semaphore } from './semaphore.ts'
import { readAround } from './unreadable.ts'

/** The most concurrent reads. Each occupies one of the 4 threads of Node's thread pool. */
const READS_MAX = 2
/**
 * This many reads of parts count as one read. They are short, and starting them together halves their CPU time, most of
 * which goes into waking threads.
 */
const PARTS_PER_READ = 8
/** A gap of up to this many bytes between two wanted records is read too: that costs less than a second read. */
const GAP_BYTES_MAX = 64 * 1024
/** Size of one disk read, unless a single record is larger. */
const SPAN_BYTES_MAX = 4 * 1024 * 1024
/**
 * The most segment files that stay open for reading, which is 1 GiB of the log by default. Opening a file again costs
 * many times as much as the read of a part, but some systems allow few descriptors.
 */
const OPEN_FILES_MAX = 32

export type OnCorrupt = (index: LogIndex, location: RecordLocation, error: DamagedLogError) => void

/** A byte range of a segment. */
interface Part extends RecordLocation {
  readonly bytes: number
}

/**
 * One disk read: a byte range of a segment. It covers the requested records at the positions `from` to `to` (exclusive)
 * of the request, and the gaps between them.
 */
interface Span extends Part {
  readonly from: number
  readonly to: number
}

interface OpenSegment {
  readonly file: Promise<File>
  reads: number
}

export class LogReader {
  readonly #files: Files
  readonly #directory: string
  readonly #identity: LogIdentity
  readonly #semaphore = new Semaphore(READS_MAX)
  readonly #inProgress = new Set<Promise<void>>()
  /** The open segments, in order of last use. */
  readonly #open = new Map<number, OpenSegment>()
  /** The reads of parts that wait for their turn, if a further one may join them. */
  #joinable: { readonly parts: Part[]; readonly read: Promise<Buffer[]> } | undefined

  constructor(files: Files, directory: string, identity: LogIdentity) {
    this.#files = files
    this.#directory = directory
    this.#identity = identity
  }

  /**
   * Reads the entries at these locations, as views of the bytes that were read. Damaged entries are left out:
   * `onCorrupt` is called for each of them, and may throw. Rejects with StorageFailedError when the disk fails in more
   * than a few sectors.
   */
  read(group: GroupId, placement: Placement, onCorrupt: OnCorrupt): Promise<Entry[]> {
    return this.#run(async () => {
      const entries: Entry[] = []
      for (let from = 0; from < placement.indexes.length;) {
        const span = nextSpan(placement, from)
        const bytes = await this.#readSpan(span, Buffer.allocUnsafeSlow(span.bytes))
        for (let i = span.from; i < span.to; i++) this.#decode(group, placement, i, span, bytes, entries, onCorrupt)
        from = span.to
      }
      return entries
    })
  }

  /** Like `read`, but keeps no entry. It reuses its buffers, so that an idle node need not collect garbage. */
  verify(group: GroupId, placement: Placement, onCorrupt: OnCorrupt): Promise<void> {
    return this.#run(async () => {
      for (let from = 0; from < placement.indexes.length;) {
        const span = nextSpan(placement, from)
        const buffer = takeBuffer(span.bytes)
        const bytes = await this.#readSpan(span, Buffer.from(buffer.buffer, 0, span.bytes))
        for (let i = span.from; i < span.to; i++) this.#decode(group, placement, i, span, bytes, [], onCorrupt)
        releaseBuffer(buffer)
        from = span.to
      }
    })
  }

  /** Reads a part of a record. The caller must verify the bytes, which may be fewer. Rejects like `read`. */
  async readPart(part: Part): Promise<Buffer> {
    const parts: Part[] = []
    this.#joinable ??= { parts, read: this.#run(() => this.#readParts(parts)) }
    const joined = this.#joinable
    const count = joined.parts.push(part)
    if (count === PARTS_PER_READ) this.#joinable = undefined
    return (await joined.read)[count - 1]!
  }

  async #readParts(parts: readonly Part[]): Promise<Buffer[]> {
    // Let the reads that are requested at the same time join.
    await undefined
    if (this.#joinable?.parts === parts) this.#joinable = undefined
    const reads = parts.map((part) => this.#readSpan(part, Buffer.allocUnsafe(part.bytes)))
    // Even if one fails, no file may be closed before the others have ended.
    await Promise.allSettled(reads)
    return await Promise.all(reads)
  }

  #run<T>(task: () => Promise<T>): Promise<T> {
    const read = this.#semaphore.run(task)
    const done = read.then(
      () => void this.#inProgress.delete(done),
      () => void this.#inProgress.delete(done),
    )
    this.#inProgress.add(done)
    return read
  }

  /**
   * Resolves when every read that has begun by now has ended. After that, the locations that those reads were given are
   * no longer in use.
   */
  async passed(): Promise<void> {
    await Promise.all(this.#inProgress)
  }

  /**
   * Closes the file of a segment that is about to be removed. No read of that segment may be in progress, or begin
   * later.
   */
  async forget(sequence: number): Promise<void> {
    const segment = this.#open.get(sequence)
    if (segment === undefined) return
    this.#open.delete(sequence)
    await (await segment.file).close()
  }

  /** Waits for the reads in progress, because the number of a closed descriptor might be reused for another file. */
  async close(): Promise<void> {
    await this.#semaphore.idle()
    const open = [...this.#open.values()]
    this.#open.clear()
    // Ignore errors on close. If a file could not be opened, the read that needed it has already got that error.
    await Promise.allSettled(open.map(async ({ file }) => (await file).close()))
  }

  async #readSpan(span: Part, buffer: Buffer): Promise<Buffer> {
    const segment = this.#use(span.sequence)
    let read: number
    try {
      read = await readAround(await segment.file, buffer, span.offset)
    } catch (cause) {
      throw new StorageFailedError(`${this.#path(span)} cannot be read`, { cause })
    } finally {
      segment.reads--
    }
    await this.#closeUnused()
    // If the file has become shorter, the records after its end fail their checks.
    return buffer.subarray(0, read)
  }

  #use(sequence: number): OpenSegment {
    const segment = this.#open.get(sequence) ?? {
      file: this.#files.open(join(this.#directory, segmentName(sequence))),
      reads: 0,
    }
    segment.reads++
    this.#open.delete(sequence)
    this.#open.set(sequence, segment)
    return segment
  }

  async #closeUnused(): Promise<void> {
    for (const [sequence, segment] of this.#open) {
      if (this.#open.size <= OPEN_FILES_MAX) return
      if (segment.reads > 0) continue
      this.#open.delete(sequence)
      await (await segment.file).close()
    }
  }

  #decode(
    group: GroupId,
    placement: Placement,
    i: number,
    span: Span,
    bytes: Buffer,
    entries: Entry[],
    onCorrupt: OnCorrupt,
  ): void {
    const index = placement.indexes[i] as LogIndex
    const offset = placement.offsets[i] as number
    const seed = placeSeed(segmentSeed(this.#identity, span.sequence), offset)
    const header = decodeRecordHeader(bytes, offset - span.offset, seed)
    const data = header && verifiedBody(bytes, offset - span.offset, header)
    if (header === undefined || data === undefined) {
      const part = header === undefined ? 'header' : 'body'
      const what = `the ${part} of entry ${index} fails its checksum`
      onCorrupt(index, { sequence: span.sequence, offset }, new DamagedLogError(this.#path(span), offset, what))
      return
    }
    const { type, term } = header
    const isIt =
      header.index === index && header.group.id === group.id && header.group.incarnation === group.incarnation
    invariant(isIt && isEntryType(type), 'the index of the log points at the entry that it names')
    entries.push({ index, term, type, data })
  }

  #path({ sequence }: Part): string {
    return join(this.#directory, segmentName(sequence))
  }
}

function nextSpan(placement: Placement, from: number): Span {
  const sequence = placement.sequences[from] as number
  const offset = placement.offsets[from] as number
  let end = offset
  let to = from
  for (; to < placement.indexes.length; to++) {
    const start = placement.offsets[to] as number
    const recordEnd = start + RECORD_HEADER_BYTES + (placement.bodyBytes[to] as number)
    const isNear = start >= end && start - end <= GAP_BYTES_MAX
    const joins = placement.sequences[to] === sequence && isNear && recordEnd - offset <= SPAN_BYTES_MAX
    if (to > from && !joins) break
    end = recordEnd
  }
  return { sequence, offset, bytes: end - offset, from, to }
}
