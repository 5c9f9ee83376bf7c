/** Returns the first ready messages of a queue without removing them. */
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { DeadLetterRecord } from '../backlog/message-metadata.ts'
import { byOrder, type MessageRange } from '../backlog/order-key.ts'
import type { Queue } from '../state/state.ts'

/** Parallel arrays with one element for each message, as in a `deliver` effect. */
export interface PeekedMessages {
  readonly indexes: readonly number[]
  readonly positions: readonly number[]
  /** How often each message was delivered so far. */
  readonly attempts: readonly number[]
  readonly deaths: readonly (readonly DeadLetterRecord[] | undefined)[]
}

/** Restricts a peek or listing to certain dead letters. If no field is set, all messages match. */
export interface DeadLetterFilter {
  /** The queue that the dead letters came from. */
  readonly origin?: string | undefined
  readonly reason?: DeathReason | undefined
  /** If set, only dead letters match, and only those whose latest dead-letter record passes this test. */
  readonly isVisible?: ((record: DeadLetterRecord) => boolean) | undefined
}

/** Returns the `most` oldest ready messages that match the filter. Messages whose delay is not over are left out. */
export function peek(queue: Queue, most: number, filter: DeadLetterFilter = {}): PeekedMessages {
  return rowsOf(oldestRanges(queue, most, filter), most)
}

/**
 * Returns the oldest ready messages that match `filter`, oldest first. The caller must use only the first `most`
 * messages of the result, because the rest may have gaps.
 */
export function oldestRanges({ backlog }: Queue, most: number, filter: DeadLetterFilter = {}): MessageRange[] {
  const { lists, possiblePoison } = backlog.snapshotUnkeyed()
  const ranges: MessageRange[] = []
  const keyedDeadLetters = backlog.sqsDeadLetters?.keyed.snapshot() ?? []
  const heaps = [...[...lists, ...keyedDeadLetters].map(({ returned }) => returned), ...possiblePoison]
  for (const heap of heaps) {
    for (let left = most; heap !== undefined && heap.length > 0 && left > 0;) {
      const range = heap.take()
      // All messages of a list have the same source queue and reason, so skip the list at the first mismatch with the
      // filter.
      if (!fitsList(range, filter)) break
      if (!fits(range, filter)) continue
      ranges.push(range)
      left--
    }
  }
  for (const { ready } of lists) {
    for (let left = most; ready !== undefined && ready.left > 0 && left > 0;) {
      const range = ready.next()
      // All dead letters in one list have the same source queue and reason. If one fails the filter, all do.
      if (!fits(range, filter)) break
      ranges.push(range)
      left -= range.count
    }
  }
  // Add the messages with ordering keys. Dead letters were collected above, and a filter matches only dead letters.
  for (const level of isFiltered(filter) ? [] : (backlog.keyed?.rangesAfter(() => false) ?? [])) {
    let left = most
    for (const range of level) {
      if (!range.metadata!.isDead) ranges.push(range)
      left -= range.count
      if (left <= 0) break
    }
  }
  return ranges.sort(byOrder)
}

export function isFiltered({ origin, reason, isVisible }: DeadLetterFilter): boolean {
  return (origin ?? reason ?? isVisible) !== undefined
}

export function fits({ metadata }: MessageRange, { origin, reason, isVisible }: DeadLetterFilter): boolean {
  const record = metadata?.isDead ? metadata.deaths[0] : undefined
  if (isVisible !== undefined && (record === undefined || !isVisible(record))) return false
  return (origin === undefined || record?.queue === origin) && (reason === undefined || record?.reason === reason)
}

/** Checks only one message, since all messages of a ready list have the same source queue and reason. */
export function fitsList(range: MessageRange, filter: DeadLetterFilter): boolean {
  return range.metadata?.isDead ? fits(range, { origin: filter.origin, reason: filter.reason }) : !isFiltered(filter)
}

function rowsOf(ranges: readonly MessageRange[], most: number): PeekedMessages {
  const rows = { indexes: [] as number[], positions: [] as number[], attempts: [] as number[] }
  const deaths: (readonly DeadLetterRecord[] | undefined)[] = []
  for (const { index, position, count, attempts, metadata } of ranges) {
    for (let i = 0; i < count && deaths.length < most; i++) {
      rows.indexes.push(index)
      rows.positions.push(position + i)
      rows.attempts.push(attempts)
      deaths.push(metadata?.deaths)
    }
  }
  return { ...rows, deaths }
}
