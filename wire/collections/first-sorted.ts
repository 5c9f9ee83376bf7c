/** Selects the smallest items of a long list in sorted order, without sorting the whole list. */

/**
 * Returns the `most` smallest items that pass the test, sorted. It avoids sorting all items: most of them take a single
 * comparison.
 */
export function firstSorted<T>(
  items: Iterable<T>,
  most: number,
  compare: (a: T, b: T) => number,
  test: (item: T) => boolean,
): T[] {
  let first: T[] = []
  let last: T | undefined
  for (const item of items) {
    if (!test(item) || (last !== undefined && compare(item, last) >= 0) || first.push(item) < 2 * most) continue
    first = first.sort(compare).slice(0, most)
    last = first.at(-1)
  }
  return first.sort(compare).slice(0, most)
}

/** Returns one page of a listing: the first `most` names that sort after `after`, in order. */
export function namesAfter(names: Iterable<string>, after: string, most: number): string[] {
  return firstSorted(
    names,
    most,
    (a, b) => (a < b ? -1 : Number(a > b)),
    (name) => name > after,
  )
}
