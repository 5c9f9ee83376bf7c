/**
 * Estimates how much space a compaction would reclaim in a segment by cutting unneeded messages out of its retained
 * entries. One pass over the entries counts the needed messages in each segment. Their mean size is sampled from a few
 * entries, once in the life of the segment. Segments with the fewest needed messages are sampled first, since they are
 * likely to free the most, and sampling ends when it no longer pays.
 */
import type { LogIndex } from '../../raft/index.ts'
import type { PacedLog } from './compaction-pace.ts'
import type { GroupLog, SharedLog } from './group/group-log.ts'
import type { EntryCutter } from './group/held-entries.ts'
import { RECORD_HEADER_BYTES } from './log/record.ts'
import type { SegmentInfo } from './log/segment-catalog.ts'

/** How many entries of a segment are read to estimate the mean size of its needed messages. */
const SAMPLES = 4
const SEGMENTS_AT_ONCE = 64
/** How many retained entries are scanned in one step, before other work may run. */
const ROWS_PER_STEP = 1024

type Scheduler = Pick<SharedLog, 'repeat' | 'isEnding'> & Pick<PacedLog, 'pause'>

interface SegmentEstimate {
  readonly segment: SegmentInfo
  /** The bytes that the group's retained entries take in this segment, including their unneeded messages. */
  bytes: number
  /** How many messages in the segment's retained entries are still needed. Infinite if an entry must stay whole. */
  messages: number
  /** The indexes of a few retained entries, spread over the segment, which are read to measure the message size. */
  readonly samples: LogIndex[]
}

export class ReclaimEstimate {
  readonly #log: GroupLog
  readonly #cutter: EntryCutter
  readonly #scheduler: Scheduler
  readonly #estimates = new Map<number, SegmentEstimate>()
  /**
   * The segments whose mean message size is not sampled yet. The list is processed from its end, where the segments
   * with the fewest needed messages are.
   */
  #unread: SegmentEstimate[] = []

  constructor(log: GroupLog, cutter: EntryCutter, scheduler: Scheduler) {
    this.#log = log
    this.#cutter = cutter
    this.#scheduler = scheduler
  }

  /** Scans the retained entries of these segments to count their needed messages, and picks entries to sample. */
  async count(segments: readonly SegmentInfo[]): Promise<void> {
    for (const segment of segments) {
      this.#estimates.set(segment.sequence, { segment, bytes: 0, messages: 0, samples: [] })
    }
    if (segments.length === 0) return
    let from: LogIndex | undefined = 0
    await this.#scheduler.repeat(() => {
      from = this.#log.held.scanRetained(from!, ROWS_PER_STEP, (index, sequence, offset, bodyBytes) => {
        const found = this.#estimates.get(sequence)
        if (found === undefined) return
        found.bytes += RECORD_HEADER_BYTES + bodyBytes
        found.messages += this.#cutter.needed(index) ?? Number.POSITIVE_INFINITY
        if (offset >= (found.segment.bytes / SAMPLES) * found.samples.length) found.samples.push(index)
      })
      return from !== undefined
    })
    if (!(await this.#turn())) return
    this.#unread = [...this.#estimates.values()]
      .filter(({ segment, messages }) => segment.messageBytes === undefined && Number.isFinite(messages))
      .sort((a, b) => b.messages - a.messages)
  }

  /**
   * Estimates the bytes that removing unneeded messages from the segment's entries would free. The estimate is 0 until
   * the segment's message size has been sampled.
   */
  savedIn(sequence: number): number {
    const found = this.#estimates.get(sequence)
    const messageBytes = found?.segment.messageBytes
    if (found === undefined || messageBytes === undefined) return 0
    return Math.max(0, found.bytes - found.messages * messageBytes)
  }

  /**
   * Measures the mean size of a needed message in further segments, by reading sample entries. Returns the sequence
   * numbers of these segments, or an empty list if none is left.
   */
  async readMore(): Promise<number[]> {
    const read: number[] = []
    while (read.length < SEGMENTS_AT_ONCE) {
      const next = this.#unread.pop()
      if (next === undefined) break
      next.segment.messageBytes = await this.#messageBytes(next.samples)
      read.push(next.segment.sequence)
      if (!(await this.#turn())) break
    }
    return read
  }

  /** Yields to the event loop. Resolves with false if the log has failed or is being closed. */
  async #turn(): Promise<boolean> {
    await this.#scheduler.pause(0, 0)
    return !this.#scheduler.isEnding
  }

  /**
   * Estimates the mean size of a needed message, including its share of the headers. To do so, it reads the sample
   * entries and strips their unneeded messages. Returns undefined if the sample has no needed message.
   */
  async #messageBytes(samples: readonly LogIndex[]): Promise<number | undefined> {
    let bytes = 0
    let messages = 0
    for (const entry of await this.#log.readRetained(samples)) {
      bytes += RECORD_HEADER_BYTES + this.#cutter.cut(entry).data.length
      messages += this.#cutter.needed(entry.index) ?? Number.POSITIVE_INFINITY
    }
    return messages === 0 ? undefined : bytes / messages
  }
}
