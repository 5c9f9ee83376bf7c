/** Decides whether a series of values grows steadily or only fluctuates. */

export interface Trend {
  /** The mean of the second half. */
  readonly level: number
  /** How far a straight line through the second half rises from its first value to its last. */
  readonly growth: number
  /** The standard deviation of the values from that line. */
  readonly noise: number
  readonly grows: boolean
}

/** The minimum number of values for a trend. */
const VALUES_MIN = 12
const NOISE_TIMES = 2
const LEVEL_SHARE = 0.1

/**
 * Only the second half of the values counts, since caches and heaps fill up at first. The figure grows if it rises
 * there by more than twice its noise, and by more than a tenth of its level. Undefined if there are too few values.
 */
export function trendOf(values: readonly number[]): Trend | undefined {
  const half = values.slice(Math.floor(values.length / 2))
  if (half.length < VALUES_MIN) return undefined
  const level = mean(half)
  const middle = (half.length - 1) / 2
  let [products, squares] = [0, 0]
  for (const [i, value] of half.entries()) {
    products += (i - middle) * (value - level)
    squares += (i - middle) ** 2
  }
  const slope = products / squares
  const noise = Math.sqrt(mean(half.map((value, i) => (value - level - slope * (i - middle)) ** 2)))
  const growth = slope * (half.length - 1)
  return { level, growth, noise, grows: growth > NOISE_TIMES * noise && growth > LEVEL_SHARE * level }
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length
}
