/**
 * Sets of delivery numbers, as sorted ranges [first, count] that do not overlap. They name the deliveries that a client
 * still holds when it reconnects.
 */
import { partitionPoint } from './binary-search.ts'
export type Range = readonly [first: number, count: number]
export type Ranges = readonly Range[]

export function isRange(value: unknown): value is Range {
  return Array.isArray(value) && value.length === 2 && isWhole(value[0], 1) && isWhole(value[1], 0)
}

function isWhole(value: unknown, min: number): boolean {
  return Number.isSafeInteger(value) && (value as number) >= min
}

/** Sorts and merges ranges of positive integers. The ranges may overlap, and may be empty. */
export function normalizeRanges(ranges: Ranges): Ranges {
  const joined: [number, number][] = []
  for (const [first, count] of [...ranges].sort((a, b) => a[0] - b[0])) {
    const last = joined.at(-1)
    if (count === 0) continue
    if (last === undefined || first > last[0] + last[1]) joined.push([first, count])
    else last[1] = Math.max(last[1], first + count - last[0])
  }
  return joined
}

/** Returns the numbers that are in both sets, which must be normalized. */
export function intersectRanges(a: Ranges, b: Ranges): Ranges {
  const both: Range[] = []
  for (let i = 0, j = 0; i < a.length && j < b.length;) {
    const endA = a[i]![0] + a[i]![1]
    const endB = b[j]![0] + b[j]![1]
    const first = Math.max(a[i]![0], b[j]![0])
    const count = Math.min(endA, endB) - first
    if (count > 0) both.push([first, count])
    if (endA < endB) i++
    else j++
  }
  return both
}

/** Whether one of the ranges contains the number. The ranges must be sorted and must not overlap. */
export function holdsRange(ranges: Ranges, number: number): boolean {
  const range = ranges[partitionPoint(ranges.length, (i) => ranges[i]![0] + ranges[i]![1] <= number)]
  return range !== undefined && range[0] <= number
}
