/** Lists the in-flight messages of a queue, with their consumers, delivery times and deadlines. */
import type { HeldMessage } from '../../../wire/frames/queries.ts'
import type { UnackedDeliveries } from '../backlog/unacked.ts'
import { holdsRange } from '../base/ranges.ts'
import { type Consumer, currentAttachment, type Queue, type State } from '../state/state.ts'
import { wallOf } from './stats.ts'

export interface InFlightMessage extends Omit<HeldMessage, 'session' | 'sequence' | 'topic'> {
  readonly index: number
  readonly position: number
}

interface Row {
  readonly consumer: Consumer
  readonly row: number
}

/** Returns up to `most` in-flight messages, choosing those that were delivered longest ago. */
export function holdingsOf(state: State, queue: Queue, most: number): InFlightMessage[] {
  const rows: Row[] = []
  let latestMs = Number.POSITIVE_INFINITY
  const cut = () => {
    rows.sort((a, b) => startOf(a) - startOf(b) || a.consumer.id - b.consumer.id || a.row - b.row)
    rows.length = Math.min(rows.length, most)
    if (rows.length === most) latestMs = startOf(rows[most - 1]!)
  }
  for (const consumer of queue.consumers.values()) {
    const { open } = consumer
    // A consumer's deliveries are sorted by their delivery times, so the scan can end at the first one that is too
    // recent.
    for (let row = open.startRow; row < open.endRow && open.startAt(row) <= latestMs; row++) {
      if (isHeld(consumer, open, row) && rows.push({ consumer, row }) >= 2 * most) cut()
    }
  }
  cut()
  return rows.map((row) => holdingOf(state, row))
}

function startOf({ consumer, row }: Row): number {
  return consumer.open.startAt(row)
}

/** Whether the delivery is unacked and not being requeued. */
function isHeld({ held }: Consumer, open: UnackedDeliveries, row: number): boolean {
  return open.isOpen(row) && (held === undefined || holdsRange(held, open.deliveryAt(row)))
}

function holdingOf(state: State, { consumer, row }: Row): InFlightMessage {
  const { id, open, session } = consumer
  const { index, position, attempts } = open.rangeAt(row, row + 1)
  const node = currentAttachment(session)?.node
  const startMs = open.startAt(row)
  return {
    index,
    position,
    attempt: attempts,
    consumer: id,
    client: session.name,
    ...(node !== undefined && { node }),
    ...(startMs > 0 && { sinceMs: wallOf(state, startMs) }),
    untilMs: wallOf(state, open.deadlineAt(row)),
  }
}
