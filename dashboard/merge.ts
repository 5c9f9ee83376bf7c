/** Merges sorted lists that are fetched piece by piece, such as the partitions of a stream. */

/** The most lists whose first items are requested at the same time. */
const CONCURRENCY = 16

/** Yields the items in the order of `compare`. Each list keeps its own order, and is read only as far as needed. */
export async function* merge<T>(
  lists: readonly AsyncIterator<T>[],
  compare: (a: T, b: T) => number,
): AsyncGenerator<T, void> {
  const heads: { readonly list: AsyncIterator<T>; item: T }[] = []
  for (let at = 0; at < lists.length; at += CONCURRENCY) {
    const results = await Promise.all(lists.slice(at, at + CONCURRENCY).map((list) => list.next()))
    for (const [i, { done, value }] of results.entries()) if (!done) heads.push({ list: lists[at + i]!, item: value })
  }
  while (heads.length > 0) {
    const head = heads.reduce((first, each) => (compare(each.item, first.item) < 0 ? each : first))
    yield head.item
    const { done, value } = await head.list.next()
    if (done) heads.splice(heads.indexOf(head), 1)
    else head.item = value
  }
}
