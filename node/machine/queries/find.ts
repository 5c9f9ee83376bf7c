/**
 * Finds one message in all queues, by its position in the log. The lists are captured at once and scanned in time
 * slices, so the result is consistent, and long queues do not block the event loop.
 */
import type { FoundCopy } from '../../../wire/frames/session.ts'
import type { CapturedBacklog } from '../backlog/backlog.ts'
import type { Death } from '../backlog/message-metadata.ts'
import type { MessageRun } from '../backlog/order-key.ts'
import type { OpenDeliveries } from '../backlog/unacked.ts'
import { holdsRun, type Runs } from '../base/ranges.ts'
import { type Consumer, inForce, type Queue, type State } from '../state/state.ts'
import { wallOf } from './stats.ts'

/** Rows that are scanned in one time slice: one or two milliseconds. */
const ROWS_PER_SLICE = 16 * 1024

/** A message in one queue. */
export interface MessageCopy extends Omit<FoundCopy, 'deaths'> {
  readonly deaths: readonly Death[]
}

/** A run of messages of one queue. `describe` returns their state if the message is among them. */
interface Row {
  readonly run: MessageRun
  readonly tell: () => Pick<MessageCopy, 'state'> & Partial<MessageCopy>
}

const waiting = () => ({ state: 'waiting' }) as const

/** Yields after each slice. */
export function* findCopies(state: State, index: number, position: number): Generator<undefined, MessageCopy[]> {
  const sources: { readonly queue: Queue; readonly rows: Iterable<Row> }[] = []
  for (const queue of state.queues.values()) {
    if (queue.backlog.length > 0) sources.push({ queue, rows: waitingRows(state, queue.backlog.capture()) })
  }
  for (const consumer of holders(state)) {
    const { queue, open, held } = consumer
    if (!queue.deleted) sources.push({ queue, rows: heldRows(state, consumer, open.capture()!, held) })
  }
  const copies: MessageCopy[] = []
  let looked = 0
  for (const { queue, rows } of sources) {
    for (const { run, tell } of rows) {
      if (run.index === index && run.position <= position && position < run.position + run.count) {
        const { attempts, history } = run
        const about = { isDead: history?.isDead ?? false, deaths: history?.deaths ?? [] }
        copies.push({ queue: queue.name, attempt: attempts + 1, ...about, ...tell() })
      }
      if (++looked % ROWS_PER_SLICE === 0) yield
    }
  }
  return copies
}

/** Consumers with unacked deliveries, including ended ones whose deliveries are not requeued yet. */
function holders({ consumers, work }: State): Consumer[] {
  const all = new Set(consumers.values())
  for (const { type, about } of work) if (type === 'return') all.add(about)
  return [...all].filter(({ open }) => open.size > 0)
}

function* waitingRows(state: State, backlog: CapturedBacklog): Generator<Row> {
  const { lines, suspects, keyed, delayed, coming, scheduled } = backlog
  for (const list of [...lines.map(({ ready }) => ready), keyed]) {
    while (list !== undefined && list.left > 0) yield { run: list.next(), tell: waiting }
  }
  for (const heap of [...lines.map(({ returned }) => returned), ...suspects]) {
    for (const { run } of heap?.rows() ?? []) yield { run, tell: waiting }
  }
  const until = (untilMs: number) => () => ({ state: 'delayed', untilMs }) as const
  for (const heap of [delayed, coming]) {
    for (const { run, dueMs } of heap?.rows() ?? []) yield { run, tell: until(wallOf(state, dueMs)) }
  }
  for (const { run, dueMs } of scheduled?.rows() ?? []) yield { run, tell: until(dueMs) }
}

function* heldRows(state: State, consumer: Consumer, open: OpenDeliveries, held: Runs | undefined): Generator<Row> {
  for (let row = open.startRow; row < open.endRow; row++) {
    if (!open.isOpen(row)) continue
    const run = open.runAt(row, row + 1)
    const isHeld = held === undefined || holdsRun(held, open.deliveryAt(row))
    yield { run, tell: isHeld ? () => holdingAt(state, consumer, open, row) : waiting }
  }
}

function holdingAt(state: State, { id, session }: Consumer, open: OpenDeliveries, row: number) {
  const node = inForce(session)?.node
  const startMs = open.startAt(row)
  return {
    state: 'held',
    attempt: open.runAt(row, row + 1).attempts,
    consumer: id,
    client: session.name,
    ...(node !== undefined && { node }),
    ...(startMs > 0 && { sinceMs: wallOf(state, startMs) }),
    untilMs: wallOf(state, open.deadlineAt(row)),
  } as const
}
