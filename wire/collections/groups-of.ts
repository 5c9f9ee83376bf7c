/** Returns the items with equal keys together, in the order in which the keys first occur. */
export function groupsOf<T>(items: readonly T[], keyOf: (item: T, i: number) => unknown): T[][] {
  const groups = new Map<unknown, T[]>()
  for (const [i, item] of items.entries()) {
    const key = keyOf(item, i)
    groups.get(key)?.push(item) ?? groups.set(key, [item])
  }
  return [...groups.values()]
}
