/** The maximum number of concurrent calls. */
const CONCURRENCY = 100

/** Calls `make` for each number below `count`, in concurrent batches. Returns the results in order. */
export async function inGroups<T>(count: number, make: (i: number) => Promise<T>): Promise<T[]> {
  const made: T[] = []
  while (made.length < count) {
    const group = Math.min(CONCURRENCY, count - made.length)
    made.push(...(await Promise.all(Array.from({ length: group }, (_, k) => make(made.length + k)))))
  }
  return made
}
