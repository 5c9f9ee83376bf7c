/** Describes individual messages of a queue, and finds messages by log position or, in a stream group, by offset. */
import type { QueuedMessage, UnreadHandle, UnreadPosition } from '../../../wire/model/queued-message.ts'
import type { DelayedSnapshot } from '../backlog/backlog-snapshot.ts'
import { handleOf } from '../backlog/message-handle.ts'
import type { DeadLetterRecord, ErrorLocation } from '../backlog/message-metadata.ts'
import { type MessageRange, partOf } from '../backlog/order-key.ts'
import type { SortedMessages } from '../backlog/sorted-messages.ts'
import type { UnackedDeliveries } from '../backlog/unacked.ts'
import { isUnread } from '../lifecycle/unread-messages.ts'
import {
  type Consumer,
  currentAttachment,
  type Queue,
  type State,
  type Stream,
  type StreamGroup,
} from '../state/state.ts'
import { matchesAny } from '../stream/cursor.ts'
import type { DelayedRange } from '../stream/delayed-ranges.ts'
import { type DeadLetterFilter, fits } from './peek.ts'
import { holdersOf, isHeld, searchDeliveries, searchOfEntry } from './search/entries.ts'
import { wallOf } from './stats.ts'

/** How many rows a query scans before it yields to the event loop. They take one or two milliseconds. */
export const ROWS_PER_SLICE = 16 * 1024

type StateFields = 'state' | 'untilMs' | 'sinceMs' | 'consumer' | 'client' | 'node'

/** Describes a message in a queue by what the state knows. Its id, topic and body must be read from the log. */
export interface QueuedCopy extends Pick<QueuedMessage, StateFields | 'handle' | 'attempt' | 'isDead' | 'failures'> {
  readonly deaths: readonly DeadLetterRecord[]
  readonly lastError: ErrorLocation | undefined
}

/** Describes the first message of a range of ready messages, for listings and lookups. */
export function readyCopy(range: MessageRange): QueuedCopy {
  const { attempts, metadata } = range
  const { isDead = false, failures = 0, deaths = [], lastError } = metadata ?? {}
  return { state: 'ready', handle: handleOf(range), attempt: attempts + 1, isDead, failures, deaths, lastError }
}

/** `dueMs` is the due time as the backlog stores it, and `untilMs` is the same moment as a wall-clock time. */
export function delayedCopy(range: MessageRange, dueMs: number, untilMs: number): QueuedCopy {
  const copy = readyCopy(range)
  return { ...copy, state: 'delayed', handle: { ...copy.handle, dueMs }, untilMs: Math.round(untilMs) }
}

export function blockedCopy(range: MessageRange): QueuedCopy {
  return { ...readyCopy(range), state: 'blocked' }
}

/** Describes a message in flight. `open` has the consumer's deliveries, or is a snapshot of them. */
export function heldCopy(state: State, { id, session }: Consumer, open: UnackedDeliveries, row: number): QueuedCopy {
  const copy = readyCopy(open.rangeAt(row, row + 1))
  const node = currentAttachment(session)?.node
  const startMs = open.startAt(row)
  return {
    ...copy,
    state: 'in-flight',
    handle: { ...copy.handle, consumer: id },
    attempt: open.attemptAt(row),
    consumer: id,
    client: session.name,
    ...(node !== undefined && { node }),
    ...(startMs > 0 && { sinceMs: Math.round(wallOf(state, startMs)) }),
    untilMs: Math.round(wallOf(state, open.deadlineAt(row))),
  }
}

/** One of a queue's three lists of delayed messages: those awaiting a retry, published with a delay, or scheduled. */
export interface DelayedList {
  readonly messages: SortedMessages
  /** True if the list's due times are wall-clock times, and false if they are machine times. */
  readonly isByClock: boolean
  /** False for dead letters that only wait in the list until they are routed to other queues. */
  readonly isOwn: (range: MessageRange) => boolean
}

export function delayedLists({ delayed, pending, scheduled }: DelayedSnapshot): DelayedList[] {
  const lists: DelayedList[] = []
  if (delayed !== undefined) lists.push({ messages: delayed, isByClock: false, isOwn: () => true })
  if (pending !== undefined)
    lists.push({ messages: pending, isByClock: false, isOwn: (range) => !range.metadata?.isDead })
  if (scheduled !== undefined) lists.push({ messages: scheduled, isByClock: true, isOwn: () => true })
  return lists
}

/** Positions of messages, by the index of their entry. */
export type LogPositions = ReadonlyMap<number, readonly number[]>

/**
 * Finds the copies of these messages in the queue. It yields only between log entries, so it cannot miss a message that
 * moves within the queue.
 */
export function* locateCopies(
  state: State,
  queue: Queue,
  wanted: LogPositions,
  filter: DeadLetterFilter = {},
): Generator<undefined, QueuedCopy[]> {
  const copies: QueuedCopy[] = []
  let left = wanted.size
  for (const [index, positions] of wanted) {
    const addCopies = (range: MessageRange, describe: (message: MessageRange) => QueuedCopy) => {
      if (fits(range, filter)) copies.push(...messagesAt(range, positions).map(describe))
    }
    const search = searchOfEntry(index, positions)
    queue.backlog.search(search, (range, part, dueMs) => {
      if (part === 'ready' || part === 'blocked') return addCopies(range, part === 'ready' ? readyCopy : blockedCopy)
      // Skip dead letters that are only parked here until they are routed to other queues.
      if (part === 'pending' && range.metadata?.isDead) return
      addCopies(range, (message) => delayedCopy(message, dueMs, part === 'scheduled' ? dueMs : wallOf(state, dueMs)))
    })
    searchDeliveries(holdersOf(state, queue), search, (range, consumer, row) =>
      addCopies(range, isHeld(consumer, row) ? () => heldCopy(state, consumer, consumer.open, row) : readyCopy),
    )
    if (--left > 0) yield
  }
  return copies
}

export function messagesAt(range: MessageRange, positions: readonly number[]): MessageRange[] {
  const offsets = positions.map((position) => position - range.position)
  return offsets.filter((from) => from >= 0 && from < range.count).map((from) => partOf(range, from, 1))
}

/** A message that one stream group has not read yet. */
export interface UnreadCopy {
  readonly queue: string
  readonly handle: UnreadHandle
  /** When a delayed message is due, by the wall clock. */
  readonly untilMs?: number
}

/** The delayed messages of a stream, by the log index of their publish. */
export type DelayedByIndex = Map<number, { readonly range: DelayedRange; readonly isByClock: boolean }[]>

export function unreadViewOf(state: State, kind: 'group' | 'stream', name: string): UnreadView | undefined {
  const groups =
    kind === 'group' ? [state.queues.get(name)?.group ?? []].flat() : [...(state.streams.get(name)?.groups ?? [])]
  return groups.length === 0 ? undefined : new UnreadView(state, groups)
}

/** A live view of the messages that some groups of one stream have not read yet. */
export class UnreadView {
  readonly #state: State
  readonly #stream: Stream
  readonly #groups: readonly StreamGroup[]

  constructor(state: State, groups: readonly StreamGroup[]) {
    this.#state = state
    this.#stream = groups[0]!.stream
    this.#groups = groups
  }

  get source(): { readonly stream: string; readonly streamId: number } {
    return { stream: this.#stream.name, streamId: this.#stream.id }
  }

  /**
   * Returns the offsets of a partition that the slowest group has not read yet, or undefined if the partition does not
   * exist. Segments that were sealed before the log index `sinceIndex` are left out.
   */
  range(number: number, sinceIndex: number): { readonly first: number; readonly end: number } | undefined {
    const partition = this.#stream.partitions[number]
    if (partition === undefined) return undefined
    const recent = partition.segments.find(({ index }) => index >= sinceIndex)?.first ?? partition.tail.first
    const slowest = Math.min(...this.#groups.map(({ cursor }) => cursor.offsetOf(number)))
    return { first: Math.max(partition.first, recent, slowest), end: partition.next }
  }

  /** Collects the delayed messages that were published from this log index on. Yields after each time slice. */
  *delayed(sinceIndex: number): Generator<undefined, DelayedByIndex> {
    const byIndex: DelayedByIndex = new Map()
    for (const [clock, { ranges }] of Object.entries(this.#stream.delays)) {
      for (const [i, range] of ranges.toArray().entries()) {
        if (i % ROWS_PER_SLICE === 0) yield
        if (range.index < sinceIndex) continue
        byIndex.getOrInsert(range.index, []).push({ range, isByClock: clock === 'wall' })
      }
    }
    return byIndex
  }

  /** Returns one description of the stream message for each group that matches its topic and has not read it yet. */
  copiesAt(position: UnreadPosition, topic: string): UnreadCopy[] {
    const due = 'dueMs' in position && {
      untilMs: Math.round(position.isByClock ? position.dueMs : wallOf(this.#state, position.dueMs)),
    }
    return this.#groups
      .filter((group) => isUnread(group, position) && matchesAny(group.cursor.match, topic))
      .map(({ queue }) => ({ queue: queue.name, handle: { ...position, queue: queue.id }, ...due }))
  }
}
