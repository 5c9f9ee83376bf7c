/**
 * Counts the requests of this node's clients: for each responder those of the last minute, and for each pattern all
 * since the start. It also keeps each responder's load, until the responder has had no request for that minute.
 */

import type { Clock } from '../../raft/index.ts'
import type { ErrorDetails } from '../../wire/frames/requests.ts'
import { Latencies } from '../../wire/model/management/latencies.ts'
import {
  addCounts,
  addLatency,
  noRequests,
  type Outcome,
  type RequestCounts,
  type RequestMetrics,
} from '../../wire/model/management/request-counts.ts'
import { searching } from '../../wire/model/management/search.ts'
import type { MemberRequests, ResponderError } from '../../wire/model/management/services.ts'
import { truncate } from '../../wire/values/truncate.ts'
import { inSlices } from '../base/time-slice.ts'
import type { Listener } from '../machine/index.ts'
import type { CutOffs } from './cut-offs.ts'
import { OwnStalls } from './own-stalls.ts'
import { ResponderLoad } from './responder-load.ts'

/** Recent requests are counted in intervals of this length. */
const INTERVAL_MS = 10_000
const INTERVALS = 6
/** The most patterns with metrics of their own. */
const PATTERNS_MAX = 200
/** The most listeners in the answer to another member. */
const REPORTED_MAX = 5_000
/** The most topics without a responder that an interval counts, and the most that a report or the metrics name. */
const TOPICS_COUNTED_MAX = 1_000
export const TOPICS_REPORTED_MAX = 100
const TOPICS_IN_METRICS_MAX = 10
const ERROR_CHARS_MAX = 500

/** The requests that one responder has ended in one interval. */
class Interval {
  readonly counts = noRequests()
  readonly latencies = new Latencies()
}

interface Start {
  readonly atMs: number
  /** The node's count at that time. */
  readonly withoutResponder: number
  /** The interval's requests without a responder, by topic. */
  readonly topics: Map<string, number>
}

/** One responder, as this node knows it. */
export class ResponderRecord {
  readonly listener: number
  readonly pattern: string
  readonly load: ResponderLoad
  /** The counts of the recent intervals, the current one first. An interval without requests has none. */
  readonly intervals: (Interval | undefined)[] = [undefined]
  readonly stalls: OwnStalls
  readonly #stats: RequestStats
  #total: RequestCounts | undefined
  #lastError: (Omit<ResponderError, 'ageMs'> & { readonly atMs: number }) | undefined

  constructor({ listener, pattern }: Listener, stats: RequestStats, nowMs: number) {
    this.listener = listener
    this.pattern = pattern
    this.load = new ResponderLoad(nowMs)
    this.stalls = stats.stalls
    this.#stats = stats
  }

  /** Counts the outcome of a request that has waited since `sinceMs`, or a cancellation if this node was cut off. */
  count(outcome: Outcome, sinceMs: number, nowMs: number): void {
    const { counts } = this.#current
    const counted = this.#stats.cutOffs.judge(outcome, counts, sinceMs, nowMs)
    counts.outcomes[counted]!++
    this.total.outcomes[counted]!++
  }

  countErrorAnswer(): void {
    this.#current.counts.errorAnswers!++
    this.total.errorAnswers!++
  }

  threw(topic: string, text: string, { name }: ErrorDetails, nowMs: number): void {
    // A slice would keep the whole text in memory.
    const message = text.length > ERROR_CHARS_MAX ? structuredClone(truncate(text, ERROR_CHARS_MAX)) : text
    this.#lastError = { topic, ...(name !== undefined && { name }), message, atMs: nowMs }
  }

  /** The requests of the recent intervals, which began at `sinceMs`. */
  report(sinceMs: number, nowMs: number): MemberRequests['listeners'][number] {
    const [counts, latencies] = [noRequests(), new Latencies()]
    for (const interval of this.intervals.filter((each) => each !== undefined)) {
      addCounts(counts, interval.counts)
      latencies.addRows(interval.latencies.rows)
    }
    const { listener, pattern, load } = this
    const row = { listener, pattern, inFlight: load.inFlight, counts, latencies: latencies.rows }
    if (this.#lastError === undefined || this.#lastError.atMs < sinceMs) return row
    const { atMs, ...error } = this.#lastError
    return { ...row, lastError: { ...error, ageMs: Math.round(nowMs - atMs) } }
  }

  time(sentMs: number, nowMs: number): void {
    if (this.#stats.cutOffs.wasCutOffSince(sentMs)) return
    const ms = nowMs - sentMs
    this.#current.latencies.add(ms)
    addLatency(this.#current.counts, ms)
    addLatency(this.total, ms)
  }

  /** The counts of the pattern, or those of all patterns that have none of their own. */
  get total(): RequestCounts {
    this.#total ??= this.#stats.totalOf(this.pattern)
    return this.#total
  }

  /** Lets a pattern that is counted among the others get counts of its own, once there is room. */
  forgetTotal(): void {
    this.#total = undefined
  }

  get #current(): Interval {
    this.intervals[0] ??= new Interval()
    return this.intervals[0]
  }

  get isIdle(): boolean {
    return this.load.inFlight === 0 && this.intervals.every((counts) => counts === undefined)
  }
}

export class RequestStats {
  readonly stalls: OwnStalls
  readonly cutOffs: CutOffs
  /** The number of requests that failed with `NoResponders`. */
  #withoutResponder = 0
  readonly #clock: Clock
  /** By listener. */
  readonly #records = new Map<number, ResponderRecord>()
  readonly #totals = new Map<string, RequestCounts>()
  readonly #others = noRequests()
  /** The recent intervals, the current one first. */
  readonly #starts: Start[]

  constructor(clock: Clock, cutOffs: CutOffs) {
    this.cutOffs = cutOffs
    this.#clock = clock
    this.#starts = [{ atMs: clock.now(), withoutResponder: 0, topics: new Map() }]
    this.stalls = new OwnStalls(clock)
  }

  /** Counts a request that failed with `NoResponders`. It has no topic here if it was for one responder, which is gone. */
  countWithoutResponder(topic: string | undefined): void {
    this.#withoutResponder++
    if (topic === undefined) return
    const { topics } = this.#starts[0]!
    if (topics.size === TOPICS_COUNTED_MAX && !topics.has(topic)) {
      // Forget the rarer half, so that topics with an id in them do not crowd out a service that is down.
      for (const [rare] of mostRequested(topics).slice(TOPICS_COUNTED_MAX / 2)) topics.delete(rare)
    }
    topics.set(topic, (topics.get(topic) ?? 0) + 1)
  }

  #topicsWithoutResponder(text: string, max: number): [string, number][] {
    const fits = searching(text)
    return mostRequested(this.#starts.flatMap(({ topics }) => [...topics].filter(([topic]) => fits(topic)))).slice(
      0,
      max,
    )
  }

  /** The load of all responders. */
  get inFlight(): number {
    return [...this.#records.values()].reduce((sum, { load }) => sum + load.inFlight, 0)
  }

  recordOf(listener: Listener, nowMs: number): ResponderRecord {
    let record = this.#records.get(listener.listener)
    if (record === undefined) {
      record = new ResponderRecord(listener, this, nowMs)
      this.#records.set(listener.listener, record)
    }
    return record
  }

  totalOf(pattern: string): RequestCounts {
    if (!this.#totals.has(pattern) && this.#totals.size < PATTERNS_MAX) this.#totals.set(pattern, noRequests())
    return this.#totals.get(pattern) ?? this.#others
  }

  /** Begins the next interval if it is due. Returns true if any record was forgotten. */
  sweep(nowMs: number): boolean {
    this.stalls.observe(nowMs)
    this.cutOffs.observe(nowMs)
    const passed = Math.min(Math.floor((nowMs - this.#starts[0]!.atMs) / INTERVAL_MS), INTERVALS)
    if (passed === 0) return false
    const withoutResponder = this.#withoutResponder
    this.#starts.unshift(
      ...Array.from({ length: passed }, (_, i) => ({
        atMs: nowMs - i * INTERVAL_MS,
        withoutResponder,
        topics: new Map(),
      })),
    )
    this.#starts.splice(INTERVALS)
    const { size } = this.#records
    // Counters that start again lose increases in Prometheus, so those of idle patterns go only when room is needed.
    const unused = new Set(this.#totals.size < PATTERNS_MAX ? [] : this.#totals.keys())
    for (const record of this.#records.values()) {
      record.intervals.unshift(...new Array<undefined>(passed))
      record.intervals.splice(INTERVALS)
      record.forgetTotal()
      if (record.isIdle) this.#records.delete(record.listener)
      else unused.delete(record.pattern)
    }
    for (const pattern of unused) this.#totals.delete(pattern)
    return this.#records.size < size
  }

  /** The requests of about the last minute, to the patterns and topics that contain the text. */
  async recent(text: string, withoutListeners = false): Promise<MemberRequests> {
    const fits = searching(text)
    const listeners: MemberRequests['listeners'][number][] = []
    let isComplete = true
    await inSlices(this.#clock, withoutListeners ? [] : this.#records.values(), (record) => {
      if (record.isIdle || !fits(record.pattern)) return
      isComplete &&= listeners.length < REPORTED_MAX
      if (isComplete) listeners.push(record.report(this.#starts.at(-1)!.atMs, this.#clock.now()))
    })
    const first = this.#starts.at(-1)!
    return {
      seconds: Math.max(1, (this.#clock.now() - first.atMs) / 1_000),
      withoutResponder: this.#withoutResponder - first.withoutResponder,
      topics: this.#topicsWithoutResponder(text, TOPICS_REPORTED_MAX),
      isComplete,
      listeners,
    }
  }

  /**
   * `listeners` are those of the whole cluster. Their patterns get series before their first request, as far as the
   * patterns with requests leave room.
   */
  async metrics(listeners: Iterable<Listener>, node: string): Promise<RequestMetrics> {
    const rows = new Map<RequestCounts, { inFlight: number; responders: number }>()
    const rowOf = (counts: RequestCounts) => rows.getOrInsertComputed(counts, () => ({ inFlight: 0, responders: 0 }))
    await inSlices(this.#clock, this.#records.values(), (record) => {
      if (record.load.inFlight > 0) rowOf(record.total).inFlight += record.load.inFlight
    })
    const totals = new Map<string | undefined, RequestCounts>(this.#totals)
    await inSlices(this.#clock, listeners, ({ pattern, to }) => {
      if (!totals.has(pattern) && totals.size < PATTERNS_MAX) totals.set(pattern, noRequests())
      rowOf(totals.get(pattern) ?? this.#others).responders += Number(to.node === node)
    })
    if (rows.has(this.#others) || this.#others.outcomes.some((count) => count > 0)) totals.set(undefined, this.#others)
    const patterns = [...totals].map(([pattern, counts]) => ({ pattern, counts, ...rowOf(counts) }))
    const topicsWithoutResponder = this.#topicsWithoutResponder('', TOPICS_IN_METRICS_MAX)
    return { patterns, withoutResponder: this.#withoutResponder, topicsWithoutResponder }
  }
}

/** Adds up the counts of each topic, and sorts the topics by them. */
export function mostRequested(counts: Iterable<readonly [topic: string, requests: number]>): [string, number][] {
  const sums = new Map<string, number>()
  for (const [topic, requests] of counts) sums.set(topic, (sums.get(topic) ?? 0) + requests)
  return [...sums].sort(([, a], [, b]) => b - a)
}
