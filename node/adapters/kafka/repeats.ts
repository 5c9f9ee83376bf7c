/** A request may name a topic or partition several times. Each is served once, so repeats cannot multiply the work. */

/** Returns the last item for each key, together with whether the key occurs more than once. */
export function withRepeats<Item>(items: readonly Item[], keyOf: (item: Item) => string): (readonly [Item, boolean])[] {
  const byKey = new Map<string, readonly [Item, boolean]>()
  for (const item of items) byKey.set(keyOf(item), [item, byKey.has(keyOf(item))])
  return [...byKey.values()]
}

/** Removes repeated topics and partitions. As in Kafka, the last occurrence of a partition wins. */
export function distinctPartitions<Partition>(
  topics: readonly (readonly [name: string, partitions: readonly Partition[]])[],
  numberOf: (partition: Partition) => number,
): (readonly [name: string, partitions: Partition[]])[] {
  const byName = new Map<string, Map<number, Partition>>()
  for (const [name, partitions] of topics) {
    const byNumber = byName.getOrInsertComputed(name, () => new Map())
    for (const partition of partitions) byNumber.set(numberOf(partition), partition)
  }
  return [...byName].map(([name, byNumber]) => [name, [...byNumber.values()]])
}
