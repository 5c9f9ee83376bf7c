/** Visits and sorts long lists in time slices. */
import { systemClock } from '../../base/clock.ts'
import { inSlices, nextTurn } from '../../base/time-slice.ts'

/** The maximum number of items that are sorted without yielding to the event loop. */
const RUN = 500

export function visitAll<T>(items: Iterable<T>, visit: (item: T) => void): Promise<void> {
  return inSlices(systemClock, items, visit)
}

/** Returns a sorted copy of the items. It is a merge sort in time slices, so a long list does not block the node. */
export async function sortAll<T>(items: readonly T[], compare: (a: T, b: T) => number): Promise<T[]> {
  const sorted: T[] = []
  await visitAll(items.length <= RUN ? items.toSorted(compare) : await mergedHalves(items, compare), (item) => {
    sorted.push(item)
  })
  return sorted
}

async function mergedHalves<T>(items: readonly T[], compare: (a: T, b: T) => number): Promise<Iterable<T>> {
  const middle = items.length >> 1
  const left = await sortAll(items.slice(0, middle), compare)
  await nextTurn(systemClock)
  return merge(left, await sortAll(items.slice(middle), compare), compare)
}

function* merge<T>(left: readonly T[], right: readonly T[], compare: (a: T, b: T) => number): Iterable<T> {
  for (let l = 0, r = 0; l < left.length || r < right.length;) {
    const isLeft = r === right.length || (l < left.length && compare(left[l]!, right[r]!) <= 0)
    yield isLeft ? left[l++]! : right[r++]!
  }
}
