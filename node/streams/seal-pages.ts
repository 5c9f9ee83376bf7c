/**
 * Builds the pages of seals from the messages in the log. The partitions of a stream share log entries, so several
 * seals are built in one pass, and each entry is read once for all of them.
 */
import type { Clock, Entry } from '../../raft/index.ts'
import { FrameKind, logHeader, viewOf } from '../../wire/frame.ts'
import { nextTurn, TimeSlice } from '../base/time-slice.ts'
import {
  entryWallMs,
  isMarker,
  lastOfTrailer,
  positionFrame,
  positionMessage,
  recordBytesOf,
  type Seal,
  StoredFrame,
  type StreamRange,
} from '../machine/index.ts'
import { BodyReader, type EntrySource } from '../replica/body-reader.ts'
import type { StreamFiles } from '../storage/stream-files.ts'
import { type PageRange, PageWriter, pageBytes } from './page.ts'
import type { PeerEntries } from './peer-entries.ts'
import { encodeRecordHead, type LoggedMessages } from './record.ts'
import { writtenRecord } from './written-record.ts'

/** The most pages that are buffered for one seal, and for all seals of a pass together. */
const BUFFER_PAGES_MAX = 256
const ALL_BUFFER_PAGES = 8_192
/** How many ranges of messages a seal encodes before it checks whether to yield to the event loop. */
const RANGES_PER_CHECK = 256

export interface SealSource {
  readonly clock: Pick<Clock, 'now' | 'defer'>
  readonly entries: Omit<EntrySource, 'recover'>
  /** Whether this node is the only member, so that no peer can supply messages that the log has lost. */
  readonly isAlone: () => boolean
  readonly files: Pick<StreamFiles, 'read'>
  readonly peers?: Pick<PeerEntries, 'find'>
  /**
   * Called if a range of messages has another size than the machine counted, which is a bug. The pages that would hold
   * the range are not written.
   */
  readonly onWrongSize?: (seal: Seal, range: StreamRange) => void
  /** Called when a single-node cluster seals messages that its log has lost, and so writes a placeholder for them. */
  readonly onLost?: (seal: Seal) => void
}

/**
 * Builds the segment pages that the seals write, and yields each page once, in runs of consecutive pages (`PageRange`).
 * Messages that are missing from the log are recovered from the segment file or from a peer. If that fails, every page
 * that holds a part of them is yielded without bytes. A single-node cluster has no peer to fetch such pages from later,
 * so it writes a record that marks these messages as lost, which keeps the other messages in those pages readable.
 *
 * The caller must sync each yielded run to disk before it writes the next one. Otherwise a crash while a partly written
 * record is being marked as lost could leave its old header in front of zeros, which would then be read as messages.
 * After the write it may pass the run's bytes to `releaseBuffer`. Rejects if the disk cannot be read.
 */
export async function* sealPages(seals: readonly Seal[], source: SealSource): AsyncGenerator<PageRange> {
  const { clock } = source
  const bufferPages = Math.min(BUFFER_PAGES_MAX, Math.ceil(ALL_BUFFER_PAGES / seals.length))
  const log = new LogWindow(source.entries)
  const slice = new TimeSlice(clock)
  let jobs = seals.map((seal) => new SealJob(seal, bufferPages, source))
  for (let written = 0; jobs.length > 0; jobs = jobs.filter(({ range }) => range !== undefined)) {
    await log.moveTo(jobs.reduce((lowest, { range }) => Math.min(lowest, range!.index), Number.POSITIVE_INFINITY))
    for (const job of jobs) {
      while (job.range !== undefined && log.covers(job.range.index)) {
        const pages = job.write(log.find(job.range) ?? (await job.recover(log)))
        if (pages.length > 0) yield* job.isOverTornRecord ? pages.flatMap(singlePages) : pages
        if (++written % RANGES_PER_CHECK !== 0 || !slice.isOver) continue
        await nextTurn(clock)
        slice.begin()
      }
    }
  }
}

function singlePages(range: PageRange): PageRange[] {
  const { name, page, count, bytes } = range
  if (bytes === undefined) return [range]
  return Array.from({ length: count }, (_, i) => ({
    name,
    page: page + i,
    count: 1,
    bytes: pageBytes(bytes, i).slice(),
  }))
}

class SealJob {
  /** The seal's next range of messages to write. Undefined after the last one. */
  range: StreamRange | undefined
  /**
   * True if this seal may overwrite a partly written record with a placeholder for lost messages, whose body is zeros.
   * The pages must then be written one by one. Otherwise a crash could leave the old record's header in front of the
   * zeros, and the next replay would mistake the zeros for messages.
   */
  isOverTornRecord = false
  readonly #seal: Seal
  readonly #source: SealSource
  readonly #ranges: Seal['ranges']
  readonly #writer: PageWriter
  #number = 0

  constructor(seal: Seal, bufferPages: number, source: SealSource) {
    const { before, segment, ranges } = seal
    this.#seal = seal
    this.#source = source
    this.#ranges = ranges
    this.#writer = new PageWriter(before, segment.pages, bufferPages)
    this.range = ranges.range(0)
  }

  /**
   * Recovers the seal's next range of messages, which the log has lost. Returns the record from the segment file if it
   * was written before a restart, else the messages from a peer, or undefined if neither has them.
   */
  async recover(log: LogWindow): Promise<LoggedMessages | Uint8Array | undefined> {
    const [range, { files, isAlone, peers }] = [this.range!, this.#source]
    if (isMarker(range)) return undefined
    const written = await writtenRecord(files, this.#seal, this.#number)
    if (written instanceof Uint8Array) return written
    const fetched = await peers?.find(range.index, (entry) => log.findIn(entry, range))
    this.isOverTornRecord ||= written === 'torn' && isAlone()
    return fetched
  }

  /** Writes the record of the seal's next range of messages. Returns the pages that are ready to go to disk. */
  write(logged: LoggedMessages | Uint8Array | undefined): readonly PageRange[] {
    const [range, writer] = [this.range!, this.#writer]
    const { offset, count, bytes, envelope, wallMs } = range
    writer.begin(offset + count, wallMs, range.timestampMs)
    const size = recordBytesOf(envelope, count, bytes, range.previous)
    if (logged instanceof Uint8Array) writer.put(size, logged)
    else if (logged === undefined && !isMarker(range) && !this.#source.isAlone()) writer.put(size)
    else {
      if (logged === undefined && !isMarker(range)) this.#source.onLost?.(this.#seal)
      const head = encodeRecordHead(range, logged)
      const rows = envelope.decodedBytes === undefined ? count : 1
      this.#put(size, head, logged?.frame.messages(logged.row, rows) ?? new Uint8Array(bytes))
    }
    this.range = ++this.#number < this.#ranges.ranges ? this.#ranges.range(this.#number) : undefined
    if (this.range === undefined) writer.finish()
    return writer.drain()
  }

  /** Adds a record to the pages if it has the `size` that the state machine counted. Otherwise reports the mismatch. */
  #put(size: number, head: Uint8Array, messages: Uint8Array): void {
    if (head.length + messages.length === size) {
      this.#writer.put(head.length, head)
      this.#writer.put(messages.length, messages)
    } else {
      this.#writer.put(size)
      this.#source.onWrongSize?.(this.#seal, this.range!)
    }
  }
}

/** Looks up the messages of a stream's ranges in the Raft log. It caches the log entries, and the last parsed frame. */
export class LogWindow {
  readonly #bodies: BodyReader
  #fail: (error: unknown) => void = () => {}
  /** The log entry that is being sealed. `entry` is undefined if this node has lost it. */
  #wanted: { readonly index: number; readonly entry: Entry | undefined } | undefined
  #last: { readonly entry: Entry; readonly view: DataView; readonly frame: StoredFrame | undefined } | undefined

  constructor(entries: SealSource['entries']) {
    // Turn off the repair of message bodies. It would wait forever for an entry that the peers have sealed and dropped.
    const source: EntrySource = { ...entries, recover: (_index, done) => done(false) }
    this.#bodies = new BodyReader(source, (error) => this.#fail(error))
  }

  async moveTo(index: number): Promise<void> {
    if (isMarker({ index })) return
    const entry = await new Promise<Entry | undefined>((resolve, reject) => {
      this.#fail = reject
      void this.#bodies.entryAt(index).then(resolve)
    })
    this.#wanted = { index, entry }
  }

  covers(index: number): boolean {
    return isMarker({ index }) || index === this.#wanted?.index || this.#bodies.get(index) !== undefined
  }

  find(range: Pick<StreamRange, 'index' | 'position' | 'count'>): LoggedMessages | undefined {
    const entry = range.index === this.#wanted?.index ? this.#wanted.entry : this.#bodies.get(range.index)
    return entry && this.findIn(entry, range)
  }

  /** Returns undefined if this copy of the log entry lacks any of the range's messages. */
  findIn(entry: Entry, { position, count }: Pick<StreamRange, 'position' | 'count'>): LoggedMessages | undefined {
    const [number, first] = [positionFrame(position), positionMessage(position)]
    if (this.#last?.entry !== entry || this.#last.frame?.number !== number) {
      const view = viewOf(entry.data)
      this.#last = { entry, view, frame: StoredFrame.find(entry.data, view, number) }
    }
    const { view, frame } = this.#last
    const row = frame?.rowOf(first)
    if (frame === undefined || row === undefined || frame.rowOf(first + count - 1) !== row + count - 1) return undefined
    const [session, sequence] = [logHeader.session(view, frame.at), logHeader.sequence(view, frame.at) + first]
    const publishedMs =
      logHeader.kind(view, frame.at) === FrameKind.backfill ? lastOfTrailer(view, frame.at) : entryWallMs(view)
    return { frame: frame.messages, row, session, sequence, publishedMs }
  }
}
