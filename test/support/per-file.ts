/**
 * Resources that the tests of one file share. Most test files share a process (vitest.config.ts), where a helper module
 * is evaluated only once. So a helper cannot register `beforeAll` or `afterAll` at its top level, and uses this instead.
 */

const closers: (() => unknown)[] = []

/** Returns a getter. Its first call in a test file opens the resource, and the end of that file closes it. */
export function perFile<T>(open: () => T, close: (resource: T) => unknown): () => T {
  let current: { readonly resource: T } | undefined
  return () => {
    if (current === undefined) {
      const resource = open()
      current = { resource }
      closers.push(() => {
        current = undefined
        return close(resource)
      })
    }
    return current.resource
  }
}

/** Closes the resources of the file that has ended. setup.ts calls this. */
export async function closeFileResources(): Promise<void> {
  await Promise.all(closers.splice(0).map(async (close) => close()))
}

const counter = perFile(
  () => ({ last: 0 }),
  () => {},
)

/** Counts from 1 in each test file, so that generated names do not depend on the files that ran before. */
export function nextNumber(): number {
  return ++counter().last
}
