/** Counts the consumers that a queue's or stream's own statistics lack. */
import { visitAll } from './slices.ts'
import type { Call } from './source.ts'
import type { QueueCounts } from './stats.ts'

/** Returns the number of a stream's readers in all protocols, or of the Redis clients that are blocked on a queue. */
export type ReaderCount = (queue: QueueCounts) => number

/** Makes one pass over the groups and sessions for a whole list. With `only`, the result holds for that one alone. */
export async function countReaders({ source }: Call, only?: QueueCounts): Promise<ReaderCount> {
  const { health, queues, streams } = source.replica.machine
  const counts = new Map<number | undefined, number>()
  if (only?.id === undefined && streams.count > 0) {
    await visitAll(health.streamReaders(only && streams.idOf(only.name)), (each) => {
      if (each !== undefined) counts.set(each.stream, (counts.get(each.stream) ?? 0) + each.count)
    })
  }
  return ({ id, name }) => (id === undefined ? (counts.get(streams.idOf(name)) ?? 0) : queues.blockedPopsOn(name))
}
