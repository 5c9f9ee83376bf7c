/**
 * Counts the requests of this node's clients: for each responder those of the last minute, and for each pattern all
 * since the start. It also keeps each responder's load, until the responder has had no request for that minute.
 */
import type { Clock } from '../../raft/index.ts'
import {
  addCounts,
  addLatency,
  noRequests,
  type Outcome,
  type RequestCounts,
  type RequestMetrics,
} from '../../wire/model/management/request-counts.ts'
import type { MemberRequests } from '../../wire/model/management/services.ts'
import { inSlices } from '../base/time-slice.ts'
import { searching } from '../gateway/queries/listings.ts'
import type { Listener } from '../machine/index.ts'
import { ResponderLoad } from './responder-load.ts'

/** Recent requests are counted in intervals of this length. */
const INTERVAL_MS = 10_000
const INTERVALS = 6
/** The most patterns with metrics of their own. */
const PATTERNS_MAX = 200
/** The most listeners in the answer to another member. */
const REPORTED_MAX = 5_000

/** One responder, as this node knows it. */
export class ResponderRecord {
  readonly listener: number
  readonly pattern: string
  readonly load: ResponderLoad
  /** The counts of the recent intervals, the current one first. An interval without requests has none. */
  readonly intervals: (RequestCounts | undefined)[] = [undefined]
  readonly #stats: RequestStats
  #total: RequestCounts | undefined

  constructor({ listener, pattern }: Listener, stats: RequestStats, nowMs: number) {
    this.listener = listener
    this.pattern = pattern
    this.load = new ResponderLoad(nowMs)
    this.#stats = stats
  }

  count(outcome: Outcome): void {
    this.#current.outcomes[outcome]!++
    this.total.outcomes[outcome]!++
  }

  time(ms: number): void {
    addLatency(this.#current, ms)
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

  get #current(): RequestCounts {
    this.intervals[0] ??= noRequests()
    return this.intervals[0]
  }

  get isIdle(): boolean {
    return this.load.inFlight === 0 && this.intervals.every((counts) => counts === undefined)
  }
}

export class RequestStats {
  /** The number of requests that failed with `NoResponders`. */
  withoutResponder = 0
  readonly #clock: Clock
  /** By listener. */
  readonly #records = new Map<number, ResponderRecord>()
  readonly #totals = new Map<string, RequestCounts>()
  readonly #others = noRequests()
  /** When each recent interval began, and `withoutResponder` at that time. The current interval comes first. */
  readonly #starts: { readonly atMs: number; readonly withoutResponder: number }[]

  constructor(clock: Clock) {
    this.#clock = clock
    this.#starts = [{ atMs: clock.now(), withoutResponder: 0 }]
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
    const passed = Math.min(Math.floor((nowMs - this.#starts[0]!.atMs) / INTERVAL_MS), INTERVALS)
    if (passed === 0) return false
    const { withoutResponder } = this
    this.#starts.unshift(
      ...Array.from({ length: passed }, (_, i) => ({ atMs: nowMs - i * INTERVAL_MS, withoutResponder })),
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

  /** The requests of about the last minute, to the patterns that contain the text. */
  async recent(text: string): Promise<MemberRequests> {
    const fits = searching(text)
    const listeners: MemberRequests['listeners'][number][] = []
    let isComplete = true
    await inSlices(this.#clock, this.#records.values(), ({ listener, pattern, load, intervals, isIdle }) => {
      if (isIdle || !fits(pattern)) return
      isComplete &&= listeners.length < REPORTED_MAX
      if (!isComplete) return
      const counts = intervals.filter((each) => each !== undefined).reduce(addCounts, noRequests())
      listeners.push({ listener, pattern, inFlight: load.inFlight, counts })
    })
    const first = this.#starts.at(-1)!
    const seconds = Math.max(1, (this.#clock.now() - first.atMs) / 1_000)
    return { seconds, withoutResponder: this.withoutResponder - first.withoutResponder, isComplete, listeners }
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
    return { patterns, withoutResponder: this.withoutResponder }
  }
}
