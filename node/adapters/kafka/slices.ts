/** Divides requests that name very many topics or partitions, so that they block neither the node nor the log. */
import { limits } from '../../../wire/limits.ts'
import { systemClock } from '../../base/clock.ts'
import { nextTurn } from '../../base/time-slice.ts'

/** How many topics or partitions of a request are started in one turn of the event loop. */
const SLICE_ITEMS = 500

/** Maps the items concurrently within each slice, and yields to the event loop between the slices. */
export async function mapInSlices<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Result | Promise<Result>,
  weightOf: (item: Item) => number = () => 1,
): Promise<Result[]> {
  const results: Result[] = []
  while (results.length < items.length) {
    if (results.length > 0) await nextTurn(systemClock)
    let end = results.length
    for (let weight = 0; end < items.length && weight < SLICE_ITEMS; end++) weight += Math.max(1, weightOf(items[end]!))
    results.push(...(await Promise.all(items.slice(results.length, end).map((item) => map(item)))))
  }
  return results
}

/** Splits a list of partitions into parts that each fit into one command. Always returns at least one part. */
export function commandParts<Partition>(partitions: readonly Partition[]): Partition[][] {
  const size = limits.partitionsMax
  const length = Math.max(1, Math.ceil(partitions.length / size))
  return Array.from({ length }, (_, i) => partitions.slice(i * size, (i + 1) * size))
}
