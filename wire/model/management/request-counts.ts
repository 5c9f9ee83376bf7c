/** Counts ended requests by their outcome, with a histogram of their latencies. Members add up each other's counts. */

/** How a request can end, once a responder was picked for it. */
export const Outcome = { answered: 0, failed: 1, timeout: 2, overloaded: 3, lost: 4, cancelled: 5 } as const
export type Outcome = (typeof Outcome)[keyof typeof Outcome]

/** The outcomes that count as errors of a service. A cancellation is the caller's choice, or its node's fault. */
export const errorOutcomes = ['failed', 'timeout', 'overloaded', 'lost'] as const

export function errorsOf(figures: Readonly<Record<(typeof errorOutcomes)[number], number>>): number {
  return sumOf(errorOutcomes.map((name) => figures[name]))
}

const FIRST_BOUND_MS = 0.25
/** The upper bounds of the latency buckets, each twice the last. One more bucket has all longer latencies. */
export const LATENCY_BOUNDS_MS: readonly number[] = Array.from({ length: 18 }, (_, i) => FIRST_BOUND_MS * 2 ** i)

export interface RequestCounts {
  /** By `Outcome`. */
  readonly outcomes: number[]
  readonly buckets: number[]
  sumMs: number
  /** The answered requests whose answer was an error with a `code` and `data`. The previous release reports none. */
  errorAnswers?: number
}

/** The requests of one node's clients since its start, and the responders that are connected to it. */
export interface RequestMetrics {
  /** The number of patterns is bounded. The row without a pattern has the sums of the others. */
  readonly patterns: readonly {
    readonly pattern: string | undefined
    readonly counts: RequestCounts
    readonly inFlight: number
    readonly responders: number
  }[]
  readonly withoutResponder: number
  /** The topics with the most such requests in about the last minute. */
  readonly topicsWithoutResponder: readonly (readonly [topic: string, requests: number])[]
}

export function noRequests(): RequestCounts {
  const buckets = new Array<number>(LATENCY_BOUNDS_MS.length + 1).fill(0)
  return { outcomes: Object.values(Outcome).map(() => 0), buckets, sumMs: 0, errorAnswers: 0 }
}

export function addLatency(counts: RequestCounts, ms: number): void {
  const steps = Math.max(0, Math.ceil(ms / FIRST_BOUND_MS) - 1)
  counts.buckets[Math.min(32 - Math.clz32(steps), LATENCY_BOUNDS_MS.length)]!++
  counts.sumMs += ms
}

export function addCounts(sum: RequestCounts, more: RequestCounts): RequestCounts {
  for (const [i, count] of more.outcomes.entries()) sum.outcomes[i]! += count
  for (const [i, count] of more.buckets.entries()) sum.buckets[i]! += count
  sum.sumMs += more.sumMs
  sum.errorAnswers = (sum.errorAnswers ?? 0) + (more.errorAnswers ?? 0)
  return sum
}

export function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, each) => sum + each, 0)
}
