/** Requests may name something several times. Each is served once, so the work is bounded by what the cluster has. */

/** The last item for each key, and whether the key comes more than once. */
export function withRepeats<Item>(items: readonly Item[], keyOf: (item: Item) => string): (readonly [Item, boolean])[] {
  const byKey = new Map<string, readonly [Item, boolean]>()
  for (const item of items) byKey.set(keyOf(item), [item, byKey.has(keyOf(item))])
  return [...byKey.values()]
}

/** Each topic once, with each of its partitions once. As in Kafka, the last mention counts. */
export function distinctPartitions<Partition>(
  topics: readonly (readonly [name: string, partitions: readonly Partition[]])[],
  numberOf: (partition: Partition) => number,
): (readonly [name: string, partitions: Partition[]])[] {
  const byName = new Map<string, Map<number, Partition>>()
  for (const [name, partitions] of topics) {
    const byNumber = byName.get(name) ?? new Map<number, Partition>()
    for (const partition of partitions) byNumber.set(numberOf(partition), partition)
    byName.set(name, byNumber)
  }
  return [...byName].map(([name, byNumber]) => [name, [...byNumber.values()]])
}
