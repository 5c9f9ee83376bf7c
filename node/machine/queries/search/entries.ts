/** Finds the log entries that queued messages refer to, and the unacked deliveries that refer to given entries. */
import { type EntrySearch, isWanted } from '../../backlog/entry-search.ts'
import type { MessageRange } from '../../backlog/order-key.ts'
import { partitionPoint } from '../../base/binary-search.ts'
import { holdsRange } from '../../base/ranges.ts'
import type { Consumer, Queue, State } from '../../state/state.ts'

const NEXT_ENTRIES_MAX = 128

export function searchOfEntry(index: number, positions: readonly number[]): EntrySearch {
  return { first: index, last: index, needsOrderKey: false, positions }
}

/**
 * Returns the next few log indexes, from `first` to `last`, whose entries hold messages of the queue. With
 * `onlyBackfilled`, only messages with an explicit order key count, since every backfilled message has one.
 */
export function nextEntriesOf(
  state: State,
  queue: Queue,
  first: number,
  onlyBackfilled: boolean,
  last?: number,
): number[] {
  return nextEntries([queue], holdersOf(state, queue), first, onlyBackfilled, last)
}

/** Returns the next log indexes, from `first` on, whose entries may hold backfilled messages of any queue. */
export function nextBackfilledEntries(state: State, first: number): number[] {
  return nextEntries(state.queues.values(), holdersOf(state), first, true)
}

function nextEntries(
  queues: Iterable<Queue>,
  holders: Iterable<Consumer>,
  first: number,
  needsOrderKey: boolean,
  last = Number.POSITIVE_INFINITY,
) {
  const indexes: number[] = []
  let previous = 0
  const add = (index: number) => {
    const at = partitionPoint(indexes.length, (i) => indexes[i]! < index)
    if (indexes[at] === index) return
    indexes.splice(at, 0, index)
    if (indexes.length > NEXT_ENTRIES_MAX) indexes.pop()
    if (indexes.length === NEXT_ENTRIES_MAX) search.last = indexes.at(-1)! - 1
  }
  // This filter only collects the log indexes that the search visits. It accepts no messages, since none are needed.
  const accepts = (index: number) => {
    if (index !== previous) add(index)
    previous = index
    return false
  }
  const search = { first, last, needsOrderKey, accepts }
  for (const { backlog } of queues) if (backlog.length > 0) backlog.search(search, () => {})
  searchDeliveries(holders, search, () => {})
  return indexes
}

/** Returns the consumers of one queue or of all, including ended ones whose deliveries are not requeued yet. */
export function* holdersOf({ consumers, work }: State, queue?: Queue): Generator<Consumer> {
  for (const consumer of (queue?.consumers ?? consumers).values()) if (!consumer.queue.deleted) yield consumer
  for (const { type, about } of work) {
    if (type === 'return' && about.ended && !about.queue.deleted && (queue ?? about.queue) === about.queue) yield about
  }
}

export function searchDeliveries(
  holders: Iterable<Consumer>,
  search: EntrySearch,
  visit: (range: MessageRange, consumer: Consumer, row: number) => void,
): void {
  for (const consumer of holders) {
    const { open } = consumer
    for (let row = open.startRow, end = open.endRow; row < end; row++) {
      const index = open.indexAt(row)
      if (index < search.first || index > search.last || !open.isOpen(row)) continue
      const orderIndex = search.needsOrderKey ? open.rangeAt(row, row + 1).orderIndex : 0
      if (isWanted(search, index, orderIndex)) visit(open.rangeAt(row, row + 1), consumer, row)
    }
  }
}

/** Whether the consumer still holds the unacked delivery in this row. False if the delivery is being requeued. */
export function isHeld({ held, open }: Consumer, row: number): boolean {
  return held === undefined || holdsRange(held, open.deliveryAt(row))
}
