/** A sparse histogram of latencies. Each bucket is 9 % wider than the last, so a quantile is wrong by less than 5 %. */
import { LATENCY_BOUNDS_MS, sumOf } from './request-counts.ts'

const BUCKETS_PER_DOUBLING = 8
/** The upper bound of bucket 0. */
const SHORTEST_MS = 1 / 64

export type LatencyRows = readonly (readonly [bucket: number, count: number])[]

export class Latencies {
  readonly #counts = new Map<number, number>()

  add(ms: number): void {
    this.#add(bucketOf(ms), 1)
  }

  addRows(rows: LatencyRows): void {
    for (const [bucket, count] of rows) this.#add(bucket, count)
  }

  #add(bucket: number, count: number): void {
    this.#counts.set(bucket, (this.#counts.get(bucket) ?? 0) + count)
  }

  get rows(): LatencyRows {
    return [...this.#counts].sort(([a], [b]) => a - b)
  }

  /** The middle of the quantile's bucket. Undefined if there are no latencies. */
  quantileMs(quantile: number): number | undefined {
    let rank = quantile * sumOf([...this.#counts.values()])
    for (const [bucket, count] of this.rows) {
      rank -= count
      if (rank <= 0) return SHORTEST_MS * 2 ** ((bucket - 0.5) / BUCKETS_PER_DOUBLING)
    }
    return undefined
  }
}

/** Converts the wide buckets of `RequestCounts`, which are all that a member of the previous release reports. */
export function rowsOfWideBuckets(buckets: readonly number[]): LatencyRows {
  return buckets.flatMap((count, i) => (count > 0 ? [[bucketOf(0.75 * LATENCY_BOUNDS_MS[0]! * 2 ** i), count]] : []))
}

function bucketOf(ms: number): number {
  return ms > SHORTEST_MS ? Math.ceil(BUCKETS_PER_DOUBLING * Math.log2(ms / SHORTEST_MS)) : 0
}
