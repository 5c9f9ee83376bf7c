/**
 * Finds one message in all queues, by its positions in the log. The lists are captured at once and scanned in time
 * slices, so the result is consistent, and long queues do not block the event loop.
 */
import type { FoundCopy } from '../../../wire/frames/session.ts'
import type { CapturedBacklog } from '../backlog/backlog.ts'
import type { DeadLetterRecord } from '../backlog/message-metadata.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import type { UnackedDeliveries } from '../backlog/unacked.ts'
import { holdsRange, type Ranges } from '../base/ranges.ts'
import { type Consumer, currentAttachment, type Queue, type State } from '../state/state.ts'
import { type LogPositions, ROWS_PER_SLICE } from './queued-messages.ts'
import { wallOf } from './stats.ts'

/** A message in one queue. */
export interface MessageCopy extends Omit<FoundCopy, 'deaths'> {
  readonly deaths: readonly DeadLetterRecord[]
  /** The position of the message in the log. */
  readonly index: number
  readonly position: number
}

/**
 * A range of messages of one queue. `describe` returns their state, and is called only if the range has a wanted
 * message.
 */
interface Row {
  readonly range: MessageRange
  readonly describe: () => Pick<MessageCopy, 'state'> & Partial<MessageCopy>
}

const waiting = () => ({ state: 'waiting' }) as const

/** Finds the copies of the wanted messages in all queues. Yields after each time slice. */
export function* findCopies(state: State, wanted: LogPositions): Generator<undefined, MessageCopy[]> {
  const copies: MessageCopy[] = []
  yield* visitRows(state, (queue, { range, describe }) => {
    const positions = wanted.get(range.index)
    if (positions === undefined) return
    for (const position of positions) {
      if (position < range.position || position >= range.position + range.count) continue
      const { attempts, metadata } = range
      const about = { isDead: metadata?.isDead ?? false, deaths: metadata?.deaths ?? [] }
      copies.push({ queue: queue.name, index: range.index, position, attempt: attempts + 1, ...about, ...describe() })
    }
  })
  return copies
}

/**
 * Returns the indexes of the log entries that may have backfilled messages which are still in a queue, ascending. Such
 * messages have explicit order keys, unlike those that a publish has enqueued.
 */
export function* findBackfilledEntries(state: State): Generator<undefined, Float64Array> {
  const indexes = new Set<number>()
  yield* visitRows(state, (_, { range }) => range.orderIndex > 0 && indexes.add(range.index))
  return Float64Array.from(indexes).sort()
}

function* visitRows(state: State, visit: (queue: Queue, row: Row) => void): Generator<undefined> {
  const sources: { readonly queue: Queue; readonly rows: Iterable<Row> }[] = []
  for (const queue of state.queues.values()) {
    if (queue.backlog.length > 0) sources.push({ queue, rows: waitingRows(state, queue.backlog.capture()) })
  }
  for (const consumer of holders(state)) {
    const { queue, open, held } = consumer
    if (!queue.deleted) sources.push({ queue, rows: heldRows(state, consumer, open.capture()!, held) })
  }
  let scanned = 0
  for (const { queue, rows } of sources) {
    for (const row of rows) {
      visit(queue, row)
      if (++scanned % ROWS_PER_SLICE === 0) yield
    }
  }
}

/** Consumers with unacked deliveries, including ended ones whose deliveries are not requeued yet. */
function holders({ consumers, work }: State): Consumer[] {
  const all = new Set(consumers.values())
  for (const { type, about } of work) if (type === 'return') all.add(about)
  return [...all].filter(({ open }) => open.size > 0)
}

function* waitingRows(state: State, backlog: CapturedBacklog): Generator<Row> {
  const { lists, possiblePoison, keyed, delayed, pending, scheduled } = backlog
  for (const list of [...lists.map(({ ready }) => ready), keyed]) {
    while (list !== undefined && list.left > 0) yield { range: list.next(), describe: waiting }
  }
  for (const heap of [...lists.map(({ returned }) => returned), ...possiblePoison]) {
    for (const { range } of heap?.rows() ?? []) yield { range, describe: waiting }
  }
  for (const { range } of backlog.blocked?.rows() ?? []) yield { range, describe: () => ({ state: 'blocked' }) }
  const until = (untilMs: number) => () => ({ state: 'delayed', untilMs }) as const
  for (const heap of [delayed, pending]) {
    for (const { range, dueMs } of heap?.rows() ?? []) yield { range, describe: until(wallOf(state, dueMs)) }
  }
  for (const { range, dueMs } of scheduled?.rows() ?? []) yield { range, describe: until(dueMs) }
}

function* heldRows(
  state: State,
  consumer: Consumer,
  open: UnackedDeliveries,
  held: Ranges | undefined,
): Generator<Row> {
  for (let row = open.startRow; row < open.endRow; row++) {
    if (!open.isOpen(row)) continue
    const range = open.rangeAt(row, row + 1)
    const isHeld = held === undefined || holdsRange(held, open.deliveryAt(row))
    yield { range, describe: isHeld ? () => holdingAt(state, consumer, open, row) : waiting }
  }
}

function holdingAt(state: State, { id, session }: Consumer, open: UnackedDeliveries, row: number) {
  const node = currentAttachment(session)?.node
  const startMs = open.startAt(row)
  return {
    state: 'held',
    attempt: open.rangeAt(row, row + 1).attempts,
    consumer: id,
    client: session.name,
    ...(node !== undefined && { node }),
    ...(startMs > 0 && { sinceMs: wallOf(state, startMs) }),
    untilMs: wallOf(state, open.deadlineAt(row)),
  } as const
}
