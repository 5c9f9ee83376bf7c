/**
 * The messages that leave a queue of the reference model at the end of an entry: those above a length limit, and those
 * with a TTL of 0.
 */
import { countedIn, limitsOf, overflowOf, sumOf } from './capacity.ts'
import { expiryOrder } from './round-robin.ts'
import { deadLetter } from './settlement.ts'
import type { ModelState } from './state.ts'

/**
 * Drops the oldest messages of queues that exceed their limits. Requeued messages cause no drop until another message
 * is enqueued or the settings change. Returns whether any queue was checked: its dead letters may fill another queue,
 * or go to that queue's consumers.
 */
export function dropOldest(model: ModelState): boolean {
  const queues = model.queues.toSorted((a, b) => a.id - b.id)
  const changed = queues.filter(({ mayBeFull }) => mayBeFull)
  const passed = queues.filter(({ hasZeroTtl }) => hasZeroTtl)
  // Messages that arrive from here on belong to the next round, after dispatch.
  for (const queue of queues) Object.assign(queue, { mayBeFull: false, hasZeroTtl: false })
  for (const queue of changed) {
    if (overflowOf(model, queue) !== 'drop-oldest') continue
    const { maxLength, maxBytes } = limitsOf(model, queue)
    const waiting = countedIn(model, queue)
    while (waiting.length > maxLength || sumOf(waiting.map(({ bytes }) => bytes)) > maxBytes) {
      deadLetter(model, waiting.shift()!, 'length')
    }
  }
  for (const queue of passed) {
    const late = model.waitingIn(queue, 'ready').filter((each) => model.expiryOf(each) <= model.timeMs + 0.5)
    late.sort((a, b) => model.expiryOf(a) - model.expiryOf(b) || expiryOrder(model, a) - expiryOrder(model, b))
    for (const message of late) deadLetter(model, message, 'expired')
  }
  return changed.length > 0 || passed.length > 0
}

/** Whether messages were enqueued that may have to be dropped at once. */
export function hasArrivals(model: ModelState): boolean {
  return model.queues.some((each) => each.hasZeroTtl || (each.mayBeFull && overflowOf(model, each) !== undefined))
}
