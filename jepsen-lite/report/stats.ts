/**
 * The statistics of a run, by operation: counts, latencies, and periods of unavailability. results.json and the tables
 * of the report use the same numbers.
 */
import { type Event, NEMESIS } from '../history.ts'
import type { Operations } from './operations.ts'

export interface OperationStats {
  readonly f: string
  readonly ok: number
  readonly fail: number
  readonly info: number
  /** The number of consumer events with this name. A key of results.json. */
  readonly told: number
  /** Latencies of the ok operations in milliseconds; undefined if there are none. */
  readonly latencyMs: Quantiles | undefined
  readonly gaps: Gaps
}

export interface Quantiles {
  readonly p50: number
  readonly p90: number
  readonly p99: number
  readonly max: number
}

/** Times in which clients tried an operation and none succeeded. */
export interface Gaps {
  /** The longest gap, and its start in nanoseconds since the run began. */
  readonly longestMs: number
  readonly longestFrom: number
  /** The number of outages that lasted at least GAP_MS. */
  readonly count: number
  readonly totalMs: number
}

/** The shortest time without a successful operation that counts as an outage, in milliseconds. */
export const GAP_MS = 100

/**
 * Computes the statistics of each kind of operation. Outages count only before `until` (nanoseconds), while faults and
 * clients were active.
 */
export function statsOf(history: readonly Event[], operations: Operations, until: number): OperationStats[] {
  const gaps = gapsOf(history, until)
  const counts = new Map(operations.names.map((f) => [f, { ok: 0, fail: 0, info: 0, told: 0 }]))
  const latencies = new Map<string, number[]>(operations.names.map((f) => [f, []]))
  for (const span of operations.spans) {
    counts.get(span.f)![span.type]++
    if (span.type === 'ok') latencies.get(span.f)!.push((span.to - span.from) / 1e6)
  }
  for (const { f } of operations.emitted) counts.get(f)!.told++
  return operations.names.map((f) => ({
    f,
    ...counts.get(f)!,
    latencyMs: quantilesOf(latencies.get(f)!),
    gaps: gaps.get(f) ?? { longestMs: 0, longestFrom: 0, count: 0, totalMs: 0 },
  }))
}

export function quantilesOf(values: readonly number[]): Quantiles | undefined {
  if (values.length === 0) return undefined
  const sorted = Float64Array.from(values).sort()
  return { p50: quantile(sorted, 0.5), p90: quantile(sorted, 0.9), p99: quantile(sorted, 0.99), max: sorted.at(-1)! }
}

/**
 * The smallest value that is not less than the fraction `q` of the values. `sorted` must be ascending and not empty.
 */
export function quantile(sorted: ArrayLike<number>, q: number): number {
  return sorted[Math.max(0, Math.ceil(q * sorted.length) - 1)]!
}

interface Waiting {
  open: number
  /** Since when clients have tried the operation without success; undefined while no client tries. */
  since: number | undefined
  last: number
  gaps: Gaps
}

/**
 * For each operation, the times without an ok. Such a gap begins at the last ok, or at the next invocation if no
 * operation was open then. It ends at the next ok, so it includes the pauses between failed attempts. If no ok follows,
 * it ends at the last completion. Only gaps that begin before `until` count.
 */
export function gapsOf(history: readonly Event[], until: number): Map<string, Gaps> {
  const all = new Map<string, Waiting>()
  const openBy = new Map<number | string, string>()
  for (const { process, type, f, time } of history) {
    if (process === NEMESIS) continue
    if (type === 'invoke') {
      const waiting = all.get(f) ?? { open: 0, since: undefined, last: time, gaps: NO_GAPS }
      waiting.open++
      waiting.since ??= time
      all.set(f, waiting)
      openBy.set(process, f)
      continue
    }
    const invoked = openBy.get(process)
    if (invoked === undefined) continue
    openBy.delete(process)
    const waiting = all.get(invoked)!
    waiting.open--
    waiting.last = time
    if (type !== 'ok') continue
    waiting.gaps = withGap(waiting.gaps, waiting.since ?? time, time, until)
    waiting.since = waiting.open > 0 ? time : undefined
  }
  const end = history.at(-1)?.time ?? 0
  const finished = [...all].map(([f, { open, since, last, gaps }]): [string, Gaps] => [
    f,
    since === undefined ? gaps : withGap(gaps, since, open > 0 ? end : last, until),
  ])
  return new Map(finished)
}

const NO_GAPS: Gaps = { longestMs: 0, longestFrom: 0, count: 0, totalMs: 0 }

function withGap(gaps: Gaps, from: number, to: number, until: number): Gaps {
  if (from >= until) return gaps
  const ms = (to - from) / 1e6
  const long = ms >= GAP_MS
  return {
    longestMs: Math.max(gaps.longestMs, ms),
    longestFrom: ms > gaps.longestMs ? from : gaps.longestFrom,
    count: gaps.count + (long ? 1 : 0),
    totalMs: gaps.totalMs + (long ? ms : 0),
  }
}
