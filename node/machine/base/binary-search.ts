/**
 * Binary search over anything with numbered, sorted items. The searches that run for each message have their own loops,
 * which need no callback.
 */

/** Returns the first index below `length` for which `isBefore` is false, or `length` if there is none. */
export function partitionPoint(length: number, isBefore: (index: number) => boolean): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBefore(middle)) low = middle + 1
    else high = middle
  }
  return low
}
