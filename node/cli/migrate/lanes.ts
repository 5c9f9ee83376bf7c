/**
 * Works on two pages of a scan at a time, so that the servers and this program do not wait for each other. Each page
 * gets connections of its own, since a `Pager` measures all that its connection receives.
 */
import { allOf } from './connection.ts'
import type { Bytes } from './resp.ts'
import type { KeyPage, Pair } from './server.ts'

/** Calls `onDone` in the order of the pages. If `work` fails, this rejects once no page is in progress any more. */
export async function forEachPage(
  { from, to }: Pair,
  pages: AsyncIterable<KeyPage>,
  work: (pair: Pair, keys: readonly Bytes[]) => Promise<void>,
  onDone: (page: KeyPage) => unknown,
): Promise<void> {
  let [lane, previousKeys] = [0, new Set<string>()]
  let [previous, current]: Promise<unknown>[] = []
  try {
    for await (const page of pages) {
      // SCAN may repeat a key, and two concurrent copies of a list would mix their elements.
      const keys = page.keys.filter((key) => !previousKeys.has(key))
      previousKeys = new Set(keys)
      lane = 1 + (lane % 2)
      const pair = { from: from.server.database(from.number, lane), to: to.server.database(to.number, lane) }
      previous = current
      current = allOf([Promise.resolve(previous), work(pair, keys)]).then(() => onDone({ ...page, keys }))
      current.catch(() => {})
      await previous
    }
    await current
  } finally {
    await Promise.allSettled([current])
  }
}
