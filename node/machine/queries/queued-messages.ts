/** Describes single messages of a queue, and finds those at given positions of the log or of a group's stream. */
import type { QueuedMessage, UnreadHandle, UnreadPosition } from '../../../wire/model/queued-message.ts'
import { type CapturedBacklog, type CapturedDelayed, handleOf } from '../backlog/backlog.ts'
import type { DeadLetterRecord, ErrorLocation } from '../backlog/message-metadata.ts'
import { type MessageRange, partOf } from '../backlog/order-key.ts'
import type { SortedMessages } from '../backlog/sorted-messages.ts'
import type { UnackedDeliveries } from '../backlog/unacked.ts'
import { holdsRange } from '../base/ranges.ts'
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

/**
 * Describes a delayed message. `dueMs` is the due time by which its list is sorted, and `untilMs` is that time by the
 * wall clock.
 */
export function delayedCopy(range: MessageRange, dueMs: number, untilMs: number): QueuedCopy {
  const copy = readyCopy(range)
  return { ...copy, state: 'delayed', handle: { ...copy.handle, dueMs }, untilMs: Math.round(untilMs) }
}

/** Describes a parent in a flow that waits for its children. */
export function blockedCopy(range: MessageRange): QueuedCopy {
  return { ...readyCopy(range), state: 'blocked' }
}

/** Describes a message in flight. `open` has the consumer's deliveries, or is a capture of them. */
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
  /**
   * Whether the range's messages belong to this queue. It is false for dead letters that only wait in the list until
   * they are routed to other queues.
   */
  readonly isOwn: (range: MessageRange) => boolean
}

export function delayedLists({ delayed, pending, scheduled }: CapturedDelayed): DelayedList[] {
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
 * A callback that a scan of a queue calls for each range. It calls `describe` for those messages of the range that it
 * wants.
 */
type Visitor = (range: MessageRange, describe: (message: MessageRange) => QueuedCopy) => void

/** Finds the copies of these messages in the queue, as of the first call of `next`. Yields after each time slice. */
export function* locateCopies(
  state: State,
  queue: Queue,
  wanted: LogPositions,
  filter: DeadLetterFilter = {},
): Generator<undefined, QueuedCopy[]> {
  const copies: QueuedCopy[] = []
  const visit: Visitor = (range, describe) => {
    const positions = wanted.get(range.index)
    if (positions === undefined) return
    for (const position of positions) {
      const from = position - range.position
      if (from >= 0 && from < range.count && fits(range, filter)) copies.push(describe(partOf(range, from, 1)))
    }
  }
  yield* visitQueue(state, queue, (index) => wanted.has(index), visit)
  return copies
}

/**
 * Returns the indexes of the entries that have the queue's messages, ascending. An index may repeat. `onlyBackfilled`
 * leaves out the messages without explicit order keys, which cannot be from a backfill.
 */
export function* entriesOf(state: State, queue: Queue, onlyBackfilled = false): Generator<undefined, Float64Array> {
  const indexes: number[] = []
  const note = (index: number) => {
    if (index !== indexes.at(-1)) indexes.push(index)
    return false
  }
  yield* visitQueue(
    state,
    queue,
    (index) => onlyBackfilled || note(index),
    (range) => (!onlyBackfilled || range.orderIndex > 0) && note(range.index),
  )
  return Float64Array.from(indexes).sort()
}

/**
 * Calls `visit` for the queue's ranges of ready, delayed and in-flight messages. `test` is only a shortcut: ranges for
 * whose log index it returns false may be skipped.
 */
function* visitQueue(
  state: State,
  queue: Queue,
  test: (index: number) => boolean,
  visit: Visitor,
): Generator<undefined> {
  const ended = [...state.work].flatMap((work) => (work.type === 'return' && work.about.ended ? [work.about] : []))
  const holders = [...queue.consumers.values(), ...ended.filter((consumer) => consumer.queue === queue)].flatMap(
    (consumer) => (consumer.open.size === 0 ? [] : [{ consumer, open: consumer.open.capture()!, held: consumer.held }]),
  )
  yield* visitWaiting(state, queue.backlog.capture(), test, visit)
  let scanned = 0
  for (const { consumer, open, held } of holders) {
    for (let row = open.startRow; row < open.endRow; row++) {
      if (!open.isOpen(row)) continue
      const isHeld = held === undefined || holdsRange(held, open.deliveryAt(row))
      visit(open.rangeAt(row, row + 1), isHeld ? () => heldCopy(state, consumer, open, row) : readyCopy)
      if (++scanned % ROWS_PER_SLICE === 0) yield
    }
  }
}

function* visitWaiting(
  state: State,
  backlog: CapturedBacklog,
  test: (index: number) => boolean,
  visit: Visitor,
): Generator<undefined> {
  const { lists, possiblePoison, keyed } = backlog
  const offsetMs = wallOf(state, 0)
  let scanned = 0
  for (const { ready } of lists) {
    while (ready !== undefined && ready.left > 0) {
      visit(ready.next(), readyCopy)
      if (++scanned % ROWS_PER_SLICE === 0) yield
    }
  }
  if (keyed !== undefined) yield* keyed.visitAll(test, (range) => visit(range, readyCopy), ROWS_PER_SLICE)
  for (const messages of [...lists.map(({ returned }) => returned), ...possiblePoison]) {
    for (const { range } of messages?.rows() ?? []) {
      visit(range, readyCopy)
      if (++scanned % ROWS_PER_SLICE === 0) yield
    }
  }
  for (const { range } of backlog.blocked?.rows() ?? []) {
    visit(range, blockedCopy)
    if (++scanned % ROWS_PER_SLICE === 0) yield
  }
  for (const { messages, isByClock, isOwn } of delayedLists(backlog)) {
    for (const { range, dueMs } of messages.rows()) {
      if (isOwn(range)) visit(range, (message) => delayedCopy(message, dueMs, isByClock ? dueMs : dueMs + offsetMs))
      if (++scanned % ROWS_PER_SLICE === 0) yield
    }
  }
}

/** A message that one stream group has not read yet. */
export interface UnreadCopy {
  readonly queue: string
  readonly handle: UnreadHandle
  /** When a delayed message is due, by the wall clock. */
  readonly untilMs?: number
}

/** The delayed ranges of a stream, by their log indexes. */
export type DelayedByIndex = Map<number, { readonly range: DelayedRange; readonly isByClock: boolean }[]>

/** Returns the view for the group with this name, or for all groups of the stream with this name. */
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
   * Returns the range of offsets in this partition that at least one of the groups has not read yet, without the
   * segments that were sealed before the log index `sinceIndex`. Returns undefined if there is no such partition.
   */
  range(number: number, sinceIndex: number): { readonly first: number; readonly end: number } | undefined {
    const partition = this.#stream.partitions[number]
    if (partition === undefined) return undefined
    const recent = partition.segments.find(({ index }) => index >= sinceIndex)?.first ?? partition.tail.first
    const slowest = Math.min(...this.#groups.map(({ cursor }) => cursor.offsetOf(number)))
    return { first: Math.max(partition.first, recent, slowest), end: partition.next }
  }

  /** Collects the delayed ranges from this log index on. Yields after each time slice. */
  *delayed(sinceIndex: number): Generator<undefined, DelayedByIndex> {
    const byIndex: DelayedByIndex = new Map()
    for (const [clock, { ranges }] of Object.entries(this.#stream.delays)) {
      for (const [i, range] of ranges.toArray().entries()) {
        if (i % ROWS_PER_SLICE === 0) yield
        if (range.index < sinceIndex) continue
        if (!byIndex.has(range.index)) byIndex.set(range.index, [])
        byIndex.get(range.index)!.push({ range, isByClock: clock === 'wall' })
      }
    }
    return byIndex
  }

  /**
   * Describes the message at this stream position once for each group that has yet to read it and matches its topic.
   */
  copiesAt(position: UnreadPosition, topic: string): UnreadCopy[] {
    const due = 'dueMs' in position && {
      untilMs: Math.round(position.isByClock ? position.dueMs : wallOf(this.#state, position.dueMs)),
    }
    return this.#groups
      .filter((group) => isUnread(group, position) && matchesAny(group.cursor.match, topic))
      .map(({ queue }) => ({ queue: queue.name, handle: { ...position, queue: queue.id }, ...due }))
  }
}
