/**
 * The effects that a node must send to its clients after its machine was restored from a checkpoint. The checkpoint
 * replaces entries that were never applied on this node, so their effects were never performed here.
 */

import { holdsRange } from '../base/ranges.ts'
import { type Batch, type Deliver, deliverEffect, describeRows, emptyBatch } from '../delivery/dispatch.ts'
import type { Attachment, Effect } from '../state/effect.ts'
import { type Consumer, currentAttachment, type Session, type State } from '../state/state.ts'

/** The most deliveries in one `deliver` effect when unacked deliveries are sent again. */
const ROWS_MAX = 1024

/**
 * Yields the effects that bring a node's clients up to date after it has installed a checkpoint. Each session of this
 * boot gets its last applied sequence number and its outcomes, then its unacked deliveries.
 */
export function* resumeEffects(state: State, node: string, bootId: number): IterableIterator<Effect> {
  const boot = state.boots.get(node)
  if (boot === undefined || boot.bootId !== bootId) return
  for (const session of boot.sessions) {
    if (currentAttachment(session) === undefined) continue
    yield { type: 'resumed', to: currentAttachment(session)!, ...resumeStateOf(session) }
    yield* owedEffects(session)
  }
}

/**
 * Yields the effects that a session's client may have missed: its unacked deliveries, the completions of its receive
 * calls, and the suspensions of its consumers. There are none if the session is not attached.
 */
export function* owedEffects(session: Session): IterableIterator<Effect> {
  if (currentAttachment(session) === undefined) return
  for (const consumer of consumersOf(session)) {
    yield* openDeliveries(currentAttachment(session)!, consumer)
    if (consumer.served) yield received(session, consumer)
    if (consumer.isSuspended) yield { type: 'suspended', to: currentAttachment(session)!, consumer: consumer.id }
  }
}

export function resumeStateOf(session: Session) {
  return {
    lastSequence: session.lastSequence,
    outcomes: [...session.outcomes.values()],
    consumers: consumersOf(session).map(({ id }) => id),
  }
}

function consumersOf(session: Session): Consumer[] {
  return [...session.consumers.values()].filter(({ queue }) => !queue.deleted)
}

/**
 * Rebuilds the effect that tells a client that its `receive` call has got its whole batch. The `count` includes settled
 * deliveries, although those are not sent again. That is harmless: the client has either seen them already or no longer
 * holds them.
 */
function received(session: Session, { id, nextDelivery }: Consumer): Effect {
  return { type: 'received', to: currentAttachment(session)!, consumer: id, count: nextDelivery - 1 }
}

/**
 * Returns the unacked deliveries as effects. The rows of one effect have consecutive delivery numbers. Deliveries whose
 * messages are about to return to the queue are left out.
 */
export function* openDeliveries(to: Attachment, consumer: Consumer): IterableIterator<Deliver> {
  const { open, held } = consumer
  let batch: Batch | undefined
  for (let row = open.startRow; row < open.endRow; row++) {
    const delivery = open.deliveryAt(row)
    if (!open.isOpen(row) || (held !== undefined && !holdsRange(held, delivery))) continue
    if (batch && (delivery !== batch.firstDelivery + batch.indexes.length || batch.indexes.length === ROWS_MAX)) {
      yield deliverEffect(to, batch)
      batch = undefined
    }
    batch ??= emptyBatch(consumer, delivery)
    const { index, position, attempts, metadata } = open.rangeAt(row, row + 1)
    if (metadata !== undefined) describeRows(batch, metadata, 1)
    batch.indexes.push(index)
    batch.positions.push(position)
    batch.attempts.push(attempts)
  }
  if (batch !== undefined) yield deliverEffect(to, batch)
}
