/** What leaves a queue of the naive model at the end of an entry: the oldest of too many messages, and those that may not wait. */
import { countedIn, limitsOf, overflowOf, sumOf } from './capacity.ts'
import { expiryOrder } from './round-robin.ts'
import { die } from './settlement.ts'
import type { ModelState } from './state.ts'

/**
 * Takes the oldest messages out of queues that have too many. Messages that come back push out nothing, until another one
 * joins or the settings change. Returns whether there was a queue to look at: the dead letters may fill another one, or go
 * to its consumers.
 */
export function dropOldest(model: ModelState): boolean {
  const queues = model.queues.toSorted((a, b) => a.id - b.id)
  const changed = queues.filter(({ mayBeFull }) => mayBeFull)
  const passed = queues.filter(({ isPassed }) => isPassed)
  // What arrives from here on is for the next round, after consumers have had their turn.
  for (const queue of queues) Object.assign(queue, { mayBeFull: false, isPassed: false })
  for (const queue of changed) {
    if (overflowOf(model, queue) !== 'drop-oldest') continue
    const { maxLength, maxBytes } = limitsOf(model, queue)
    const waiting = countedIn(model, queue)
    while (waiting.length > maxLength || sumOf(waiting.map(({ bytes }) => bytes)) > maxBytes) {
      die(model, waiting.shift()!, 'length')
    }
  }
  for (const queue of passed) {
    const late = model.waitingIn(queue, 'ready').filter((each) => model.expiryOf(each) <= model.timeMs + 0.5)
    late.sort((a, b) => model.expiryOf(a) - model.expiryOf(b) || expiryOrder(model, a) - expiryOrder(model, b))
    for (const message of late) die(model, message, 'expired')
  }
  return changed.length > 0 || passed.length > 0
}

/** Whether messages have joined that may have to leave at once. */
export function hasArrivals(model: ModelState): boolean {
  return model.queues.some((each) => each.isPassed || (each.mayBeFull && overflowOf(model, each) !== undefined))
}
