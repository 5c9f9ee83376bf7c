/**
 * The messages of queues in a checkpoint. There may be millions of rows, so they are written straight from the
 * backlog's lists, without the generic `table` codec. Each series of rows begins with the id of its queue.
 */
import type { UnkeyedSnapshot } from '../../backlog/backlog-snapshot.ts'
import { hasKey } from '../../backlog/keyed-messages.ts'
import type { KeyedSnapshot } from '../../backlog/keys/key-snapshots.ts'
import type { MessagesSnapshot } from '../../backlog/message-fifo.ts'
import { isBehind, type MessageRange } from '../../backlog/order-key.ts'
import type { SortedMessages } from '../../backlog/sorted-messages.ts'
import type { UnackedDeliveries } from '../../backlog/unacked.ts'
import { ATTEMPTS_MAX } from '../../base/constants.ts'
import { indexDelivery } from '../../delivery/detached.ts'
import { consumerById, queueById, streamById } from '../columns.ts'
import type { ChunkReader } from '../format/chunk-reader.ts'
import type { ChunkWriter } from '../format/chunk-writer.ts'
import { CheckpointFormatError, ensure } from '../format/errors.ts'
import type { Restoration } from '../restore.ts'
import type { Rows } from '../rows.ts'
import type { Snapshot } from '../snapshot.ts'
import { flatMap, map } from '../snapshot-steps.ts'
import type { SectionCodec, Sections } from '../table.ts'
import { MessageColumnReader, type MessageColumns, MessageColumnWriter } from './message-columns.ts'

/** The measured relative costs of encoding one row. `OPEN_WORK` is for a row of unacked deliveries. */
const OPEN_WORK = 4
const HEAP_WORK = 12
const READY_WORK = 1

export const messageSections = {
  open: {
    snapshot: (snapshot) =>
      map(snapshot.consumers, ({ id, open }) => {
        const deliveries = open.snapshot()
        return deliveries && new OpenRows(id, deliveries, writerOf(snapshot), snapshot.state.rules.storesDeliveryTimes)
      }),
    restore: restoreOpen,
  },
  returned: {
    snapshot: snapshotHeaps(({ lists, possiblePoison }) => [
      ...lists.map(({ returned }) => returned),
      ...possiblePoison,
    ]),
    restore: restoreRequeued({ isDelayed: false }),
  },
  delayed: { snapshot: snapshotHeaps(({ delayed }) => [delayed]), restore: restoreRequeued({ isDelayed: true }) },
  pending: { snapshot: snapshotHeaps(({ pending }) => [pending]), restore: restoreNotEnqueued('postpone') },
  scheduled: { snapshot: snapshotHeaps(({ scheduled }) => [scheduled]), restore: restoreNotEnqueued('schedule') },
  blocked: { snapshot: snapshotHeaps(({ blocked }) => [blocked]), restore: restoreNotEnqueued('block') },
  ready: {
    snapshot: (snapshot) =>
      flatMap(snapshot.backlogs, ([id, { lists }]) =>
        lists.map(({ ready }) => ready && new RangeRows(id, ready, writerOf(snapshot, true), false)),
      ),
    restore(from, rows, into) {
      const [{ backlog }, messageColumns] = [queueById.read(from, into), readerOf(into, true)]
      let before: MessageRange | undefined
      for (let row = 0; row < rows; row++) {
        const range = rangeOf(messageColumns.read(from), from.uint32(), 0)
        const isInOrder = before === undefined || isBehind(range, before) || followsRefused(range, before)
        ensure(range.count > 0 && isInOrder, 'a range of messages is empty or out of order')
        before = range
        backlog.append(range)
        into.copies += range.count
      }
    },
  },
  keyed: {
    snapshot: (snapshot) =>
      map(snapshot.queues, ({ id, backlog }) => {
        const keyed = backlog.snapshotKeyed()
        return keyed && new RangeRows(id, keyed, writerOf(snapshot), true)
      }),
    restore(from, rows, into) {
      const [{ backlog }, messageColumns] = [queueById.read(from, into), readerOf(into)]
      for (let row = 0; row < rows; row++) {
        const range = rangeOf(messageColumns.read(from), from.uint32(), from.integer())
        ensure(range.count > 0 && hasKey(range.metadata), 'a message has no key')
        backlog.restoreKeyed(range)
        into.copies += range.count
      }
    },
  },
  streamDeadLetters: {
    snapshot(snapshot) {
      const letters = snapshot.state.streamDeadLetters
      return map(letters.streamIds, (id) => new HeapRows(id, letters.of(id)!.messages.snapshot()!, writerOf(snapshot)))
    },
    restore(from, rows, into) {
      const [stream, messageColumns] = [streamById.read(from, into), readerOf(into)]
      for (let row = 0; row < rows; row++) {
        const [dueMs, range] = [from.number(), rangeOf(messageColumns.read(from), 1, from.integer())]
        ensure(dueMs === 0 && range.metadata?.isDead === true, 'a dead letter for a stream is delayed or has no record')
        into.state.streamDeadLetters.add(stream, range)
      }
    },
  },
} satisfies Sections

function writerOf({ state, references }: Snapshot, isReady = false): MessageColumnWriter {
  return new MessageColumnWriter({ machineVersion: state.machineVersion, isReady }, references)
}

function readerOf({ state, references }: Restoration, isReady = false): MessageColumnReader {
  return new MessageColumnReader({ machineVersion: state.machineVersion, isReady }, references, state.usage)
}

function snapshotHeaps(
  heapsOf: (backlog: UnkeyedSnapshot) => (SortedMessages | undefined)[],
): SectionCodec['snapshot'] {
  return (snapshot) =>
    flatMap(snapshot.backlogs, ([id, backlog]) =>
      heapsOf(backlog).map((messages) => messages && new HeapRows(id, messages, writerOf(snapshot))),
    )
}

function restoreRequeued({ isDelayed }: { readonly isDelayed: boolean }): SectionCodec['restore'] {
  return (from, rows, into) => {
    const [{ backlog }, messageColumns] = [queueById.read(from, into), readerOf(into)]
    for (let row = 0; row < rows; row++) {
      const dueMs = from.number()
      ensure(dueMs > 0 === isDelayed, 'the due time of a message does not match its section')
      const columns = messageColumns.read(from)
      const attempts = from.integer()
      // A delivery that reached no handler is not an attempt, so a requeued message may have 0 attempts.
      const isUnattempted = attempts === 0 && into.state.rules.countsFailures
      const range = rangeOf(columns, 1, isUnattempted ? 0 : attemptsOf(attempts))
      backlog.hold(range)
      backlog.requeue(range, dueMs)
    }
    into.copies += rows
  }
}

/** Restores messages that were published with a delay, for a time of the wall clock, or as parents in flows. */
function restoreNotEnqueued(add: 'postpone' | 'schedule' | 'block'): SectionCodec['restore'] {
  return (from, rows, into) => {
    const [{ backlog }, messageColumns] = [queueById.read(from, into), readerOf(into)]
    for (let row = 0; row < rows; row++) {
      const dueMs = from.number()
      backlog[add](rangeOf(messageColumns.read(from), 1, 0), dueMs)
      ensure(from.integer() === 0, 'a message was delivered before it was enqueued')
    }
    into.copies += rows
  }
}

function restoreOpen(from: ChunkReader, rows: number, into: Restoration): void {
  const consumer = consumerById.read(from, into)
  const { open, session, queue, channel } = consumer
  const messageColumns = readerOf(into)
  let delivery = 0
  let deadlineMs = 0
  let startMs = 0
  const hasStarts = into.state.rules.storesDeliveryTimes
  for (let row = 0; row < rows; row++) {
    delivery += from.integer()
    const columns = messageColumns.read(from)
    const mixed = from.integer()
    if (mixed % 2 === 1) deadlineMs = from.number()
    if (mixed % 2 === 1 && hasStarts) startMs = from.number()
    const isRising = open.size === 0 || delivery > open.deliveryAt(open.endRow - 1)
    if (!isRising || delivery >= consumer.nextDelivery) throw new CheckpointFormatError('a delivery out of order')
    const attempts = attemptsOf(Math.floor(mixed / 2))
    const range = rangeOf(columns, 1, attempts)
    open.add(delivery, range, attempts, deadlineMs, startMs)
    if (queue.deleted) continue
    queue.backlog.hold(range)
    if (consumer.isSqsReceive) indexDelivery(consumer, range)
  }
  session.open += rows
  if (channel !== undefined) {
    channel.open += rows
    channel.isFull = channel.capacity <= 0
  }
  if (queue.deleted) return
  queue.unsettled += rows
  into.copies += rows
}

/**
 * Whether two ready ranges are out of order for a known reason, which a restore must accept. This happened before the
 * rule `ordersRefusedPublishes`, when a full queue refused and dead-lettered a message. The dead letter was enqueued
 * ahead of the later messages of its frame, although its order key sorts after them.
 */
function followsRefused(range: MessageRange, before: MessageRange): boolean {
  return range.orderIndex === 0 && before.orderIndex === range.index && before.index === range.index
}

/** Copies field by field, since object spread is 40 times slower and there may be millions of rows. */
function rangeOf(columns: MessageColumns, count: number, attempts: number): MessageRange {
  const { index, position, orderIndex, orderNumber, metadata } = columns
  return { index, position, count, attempts, orderIndex, orderNumber, metadata }
}

function attemptsOf(value: number): number {
  if (value >= 1 && value <= ATTEMPTS_MAX) return value
  throw new CheckpointFormatError(`${value} is no number of attempts`)
}

/** Encodes the unacked deliveries of one consumer, in the order of their delivery numbers. */
class OpenRows implements Rows {
  readonly #consumer: number
  readonly #open: UnackedDeliveries
  readonly #messageColumns: MessageColumnWriter
  #row: number
  #delivery = 0
  #deadlineMs = 0
  #startMs = 0
  readonly #hasStarts: boolean

  constructor(consumer: number, open: UnackedDeliveries, messageColumns: MessageColumnWriter, hasStarts: boolean) {
    this.#consumer = consumer
    this.#hasStarts = hasStarts
    this.#open = open
    this.#messageColumns = messageColumns
    this.#row = open.startRow
  }

  get isDone(): boolean {
    return this.#row === this.#open.endRow
  }

  begin(out: ChunkWriter): void {
    out.number(this.#consumer)
    this.#messageColumns.begin()
    this.#delivery = 0
    this.#deadlineMs = 0
    this.#startMs = 0
  }

  write(out: ChunkWriter): void {
    const open = this.#open
    const row = this.#row
    const delivery = open.deliveryAt(row)
    const deadlineMs = open.deadlineAt(row)
    const message = open.rangeAt(row, row + 1)
    out.number(delivery - this.#delivery)
    this.#messageColumns.write(out, message, message.count)
    const startMs = this.#hasStarts ? open.startAt(row) : 0
    // Deliveries from one log entry share their times, so write the times only if the previous row's differ.
    const isSame = deadlineMs === this.#deadlineMs && startMs === this.#startMs
    out.number(2 * message.attempts + (isSame ? 0 : 1))
    if (!isSame) out.number(deadlineMs)
    if (!isSame && this.#hasStarts) out.number(startMs)
    out.count(OPEN_WORK)
    this.#delivery = delivery
    this.#deadlineMs = deadlineMs
    this.#startMs = startMs
    do this.#row++
    while (this.#row < open.endRow && !open.isOpen(this.#row))
  }
}

/** The base class for checkpoint rows with the messages of one queue. In each chunk, the queue's id precedes them. */
abstract class MessageRows implements Rows {
  readonly #queue: number
  protected readonly messageColumns: MessageColumnWriter

  constructor(queue: number, messageColumns: MessageColumnWriter) {
    this.#queue = queue
    this.messageColumns = messageColumns
  }

  begin(out: ChunkWriter): void {
    out.number(this.#queue)
    this.messageColumns.begin()
  }

  abstract get isDone(): boolean
  abstract write(out: ChunkWriter): void
}

/** Encodes the requeued or delayed messages of a queue, in sorted order. */
class HeapRows extends MessageRows {
  readonly #messages: SortedMessages

  /** Writing the rows removes them from `messages`, so that list must be a copy. */
  constructor(queue: number, messages: SortedMessages, messageColumns: MessageColumnWriter) {
    super(queue, messageColumns)
    this.#messages = messages
  }

  get isDone(): boolean {
    return this.#messages.length === 0
  }

  write(out: ChunkWriter): void {
    out.number(this.#messages.dueMs)
    const range = this.#messages.take()
    this.messageColumns.write(out, range, range.count)
    out.number(range.attempts)
    out.count(HEAP_WORK)
  }
}

/**
 * Encodes a queue's ready messages as ranges. It handles two kinds of list: the messages with ordering keys, grouped by
 * key, and the messages without keys that were never delivered.
 */
class RangeRows extends MessageRows {
  readonly #messages: KeyedSnapshot | MessagesSnapshot
  readonly #hasAttempts: boolean

  constructor(
    queue: number,
    ranges: KeyedSnapshot | MessagesSnapshot,
    columns: MessageColumnWriter,
    hasAttempts: boolean,
  ) {
    super(queue, columns)
    this.#messages = ranges
    this.#hasAttempts = hasAttempts
  }

  get isDone(): boolean {
    return this.#messages.left === 0
  }

  write(out: ChunkWriter): void {
    const range = this.#messages.next()
    this.messageColumns.write(out, range, range.count)
    out.number(range.count)
    if (this.#hasAttempts) out.number(range.attempts)
    out.count(this.#hasAttempts ? HEAP_WORK : READY_WORK)
  }
}
