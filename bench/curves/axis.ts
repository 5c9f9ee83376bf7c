/** The axes of a diagram. An axis is logarithmic if its values differ by more than `LINEAR_RATIO_MAX`. */

export interface Axis {
  readonly ticks: readonly number[]
  /** The position of a value, in whole pixels. */
  readonly position: (value: number) => number
}

const LINEAR_RATIO_MAX = 20
const LINEAR_TICKS = 4
/** More decades than this get a tick at every second one. */
const DECADES_MAX = 5

/**
 * An axis from pixel `from` to pixel `to` that covers all values. A `tight` axis ends at the last value, and not at the
 * next tick.
 */
export function axisFor(values: readonly number[], from: number, to: number, tight = false): Axis {
  const positive = values.filter((value) => value > 0)
  const [least, most] = [Math.min(...positive), Math.max(...positive)]
  if (most / least <= LINEAR_RATIO_MAX) return linear(most, from, to)
  const first = tight ? Math.log10(least) : Math.floor(Math.log10(least))
  const last = tight ? Math.log10(most) : Math.ceil(Math.log10(most))
  // A logarithmic axis has no 0, so 0 is drawn one decade before the other values.
  const start = values.includes(0) ? first - 1 : first
  const every = last - first > DECADES_MAX ? 2 : 1
  const ticks: number[] = []
  for (let decade = first; decade <= last; decade += every) ticks.push(10 ** decade)
  const position = (value: number) => {
    const decade = value === 0 ? start : Math.log10(value)
    return Math.round(from + ((decade - start) / (last - start)) * (to - from))
  }
  return { ticks, position }
}

/** From 0 to a round number. */
function linear(most: number, from: number, to: number): Axis {
  const rough = most / LINEAR_TICKS
  const magnitude = 10 ** Math.floor(Math.log10(rough))
  const step = [1, 2, 2.5, 5, 10].map((factor) => factor * magnitude).find((each) => each >= rough)!
  const count = Math.ceil(most / step)
  const ticks = Array.from({ length: count + 1 }, (_, i) => i * step)
  return { ticks, position: (value) => Math.round(from + (value / (count * step)) * (to - from)) }
}
