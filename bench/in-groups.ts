/** Concurrent calls, in groups of a limited size. */

/** Calls `make` for each number below `count`, `concurrency` at a time. Returns the results in order. */
export async function inGroups<T>(count: number, make: (i: number) => Promise<T>, concurrency = 100): Promise<T[]> {
  const made: T[] = []
  while (made.length < count) {
    const group = Math.min(concurrency, count - made.length)
    made.push(...(await Promise.all(Array.from({ length: group }, (_, k) => make(made.length + k)))))
  }
  return made
}
