/**
 * One pass of the cleaner over a partition (ADR 50). First it finds the newest offset of each key among the messages
 * that are not cleaned yet (the dirty messages). Then it cleans the segments, oldest first. So a message is never
 * removed before the older messages with the same key.
 *
 * The exception is a segment with lost messages. It stays unchanged, so that an operator can restore a copy of its
 * file. The pass cleans the other segments and then fails, so that no tombstone expires while an older value may
 * remain.
 */

import { MeshError } from '../../../wire/errors.ts'
import { runInTimeSlices } from '../../base/time-slice.ts'
import {
  type CleanerStep,
  type CleaningView,
  MESSAGE_OVERHEAD_BYTES,
  pagesFor,
  RECORD_HEADER_BYTES,
  REWRITE_SOURCES_MAX,
  type RewrittenSize,
  recordBytesOf,
  type StreamSegment,
} from '../../machine/index.ts'
import type { StoredRange } from '../record.ts'
import { Bitmap } from './bitmap.ts'
import { KeptUsage } from './kept-usage.ts'
import { type KeyedMessage, keysOfRange } from './keys.ts'
import { OffsetMap } from './offset-map.ts'
import { messagesIn, recordsOf, remainderOf, type SegmentSource } from './rewrite-pages.ts'
import type { PassPlan } from './schedule.ts'

/** The most distinct keys that one pass collects from messages that are not cleaned yet. They take up to 215 MB. */
const KEYS_MAX = 4_000_000
/**
 * The size limit, in characters, of the encoded bitmaps in a command that merges several segments. The bitmaps mark the
 * messages to remove.
 */
const REMOVALS_CHARS_MAX = 512 * 1024

interface Examined extends RewrittenSize {
  readonly source: StreamSegment
  readonly removals: string
  readonly isChanged: boolean
  readonly completeFrom: number
}

export class Pass {
  readonly #from: SegmentSource
  readonly #view: CleaningView
  readonly #first: number
  readonly #dirtyFrom: number
  readonly #expiredTo: number
  readonly #lastOffsets: OffsetMap
  #end: number
  #tombstonesEnd = 0
  readonly #usage: KeptUsage
  /** The latest error that this cleaning pass got from reading lost messages, if any. */
  #loss: MeshError | undefined

  /** The segments below the offset `end` must have been closed, so that they no longer grow. */
  constructor(from: SegmentSource, view: CleaningView, { end, expiredTo }: PassPlan, keysMax = KEYS_MAX) {
    this.#from = from
    this.#view = view
    this.#first = view.partition.first
    this.#dirtyFrom = Math.max(this.#first, view.cleaning.cleanedTo)
    this.#end = Math.min(end, view.cleaning.closedTo)
    this.#expiredTo = expiredTo
    this.#usage = new KeptUsage(view)
    this.#lastOffsets = new OffsetMap(Math.min(keysMax, Math.max(0, this.#end - this.#dirtyFrom)))
  }

  /** Each command must be applied before the next is requested. */
  async *steps(): AsyncGenerator<CleanerStep> {
    const segments = [...this.#view.partition.segments]
    for (const segment of segments)
      if (segment.first < this.#end && this.#dirtyFrom < this.#end) await this.#unlessLost(this.#mapKeys(segment))
    const end = this.#end
    let group: Examined[] = []
    for (const segment of segments) {
      if (segment.first >= end || segment.next <= this.#view.partition.first) continue
      const examined = await this.#unlessLost(this.#examine(segment))
      if (examined === undefined || (group.length > 0 && !this.#mayJoin(group, examined))) {
        yield* this.#rewrite(group)
        group = []
      }
      if (examined === undefined) this.#usage.skip(segment)
      else group.push(examined)
    }
    yield* this.#rewrite(group)
    yield* this.#usage.steps(end)
    if (this.#loss !== undefined) throw this.#loss
    yield { type: 'finishCleaning', end, expiredTo: this.#expiredTo, tombstonesEnd: this.#tombstonesEnd }
  }

  /** Resolves with the result of `work`. If `work` meets lost messages, records that and resolves with undefined. */
  async #unlessLost<Result>(work: Promise<Result>): Promise<Result | undefined> {
    try {
      return await work
    } catch (error) {
      if (!(error instanceof MeshError) || error.code !== 'OffsetGone') throw error
      this.#loss = error
      return undefined
    }
  }

  async #mapKeys(segment: StreamSegment): Promise<void> {
    for await (const ranges of recordsOf(this.#from, segment, this.#dirtyFrom)) {
      if (!(await runInTimeSlices(this.#from.clock, this.#mapRanges(ranges)))) return
    }
  }

  /**
   * Records the newest offset of each key in these ranges. Returns false once the pass's end offset is reached. If the
   * map of keys is full, the end offset is lowered to the first message whose key does not fit.
   */
  *#mapRanges(ranges: readonly StoredRange[]): Generator<undefined, boolean> {
    const { partition } = this.#view
    for (const range of ranges) {
      for (const { offset, key } of keysOfRange(this.#view, range)) {
        if (offset >= this.#end) return false
        if (key === undefined || offset < this.#dirtyFrom || partition.isAborted(offset)) continue
        if (!this.#lastOffsets.set(key, offset)) this.#end = offset
      }
      yield
    }
    return true
  }

  async #examine(source: StreamSegment): Promise<Examined> {
    const removed = new Bitmap()
    const sums = { recordBytes: 0, bytes: 0, expansionBytes: 0, messages: 0, completeFrom: 0 }
    let number = 0
    function* examine(this: Pass, ranges: readonly StoredRange[]): Generator<undefined> {
      for (const range of ranges) {
        const first = number
        for (const message of keysOfRange(this.#view, range)) {
          const { offset, isTombstone } = message
          if (this.#isObsolete(message)) removed.add(number)
          else if (isTombstone && offset < this.#expiredTo) {
            removed.add(number)
            sums.completeFrom = offset + 1
          } else if (isTombstone && offset < this.#end) this.#tombstonesEnd = offset + 1
          number++
        }
        for (const kept of yield* remainderOf(range, removed, first)) this.#count(sums, kept)
        yield
      }
    }
    for await (const ranges of recordsOf(this.#from, source, this.#first))
      await runInTimeSlices(this.#from.clock, examine.call(this, ranges))
    return { ...sums, source, removals: removed.encode(), isChanged: removed.bytes > 0 }
  }

  #isObsolete({ offset, key }: KeyedMessage): boolean {
    if (offset >= this.#end) return false
    if (offset < this.#first || this.#view.partition.isAborted(offset)) return true
    return key !== undefined && (this.#lastOffsets.get(key) ?? offset) > offset
  }

  #count(sums: Record<keyof RewrittenSize, number>, kept: StoredRange): void {
    const { offset, count, envelope, batch, decodedBytes, previous } = kept
    let bytes = 0
    for (const [i, { length }] of (batch === undefined ? kept.messages! : [batch]).entries()) {
      bytes += length
      this.#usage.add(offset + i, kept.session, length + MESSAGE_OVERHEAD_BYTES)
    }
    sums.recordBytes += recordBytesOf(
      batch === undefined ? envelope : { ...envelope, decodedBytes },
      count,
      bytes,
      previous,
    )
    sums.bytes += bytes
    sums.expansionBytes += Math.max(0, (decodedBytes ?? 0) - bytes)
    sums.messages += messagesIn(kept)
  }

  #mayJoin(group: readonly Examined[], next: Examined): boolean {
    const all = [...group, next]
    const size = sizeOf(all)
    const pages = pagesFor(size.recordBytes)
    // Do not rewrite an unchanged segment only to merge it with a much smaller one after it.
    const isWasteful =
      group.length === 1 && !group[0]!.isChanged && pagesFor(group[0]!.recordBytes) > 2 * pagesFor(next.recordBytes)
    const characters = all.reduce((sum, { removals }) => sum + removals.length, 0)
    if (isWasteful || all.length > REWRITE_SOURCES_MAX || characters > REMOVALS_CHARS_MAX) return false
    return this.#view.fits({ ...group[0]!.source, ...size, pages, next: next.source.next, lastMs: next.source.lastMs })
  }

  *#rewrite(examined: readonly Examined[]): Generator<CleanerStep> {
    // Retention may have removed segments during the pass.
    const group = examined.filter(({ source }) => source.next > this.#view.partition.first)
    if (group.length < 2 && !group[0]?.isChanged) return
    yield {
      type: 'rewriteSegments',
      sources: group.map(({ source }) => source.name),
      removals: group.map(({ removals }) => removals),
      first: Math.max(this.#first, group[0]!.source.first),
      completeFrom: Math.max(...group.map(({ completeFrom }) => completeFrom)),
      ...sizeOf(group),
    }
  }
}

/** The size of the segment that merges the segments of `group`, including its empty final record. */
function sizeOf(group: readonly Examined[]): RewrittenSize {
  const sum = (field: keyof RewrittenSize) => group.reduce((total, each) => total + each[field], 0)
  return {
    recordBytes: sum('recordBytes') + RECORD_HEADER_BYTES,
    bytes: sum('bytes'),
    expansionBytes: sum('expansionBytes'),
    messages: sum('messages'),
  }
}
