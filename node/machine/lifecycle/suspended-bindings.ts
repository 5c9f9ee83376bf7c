/**
 * An adapter's subscription, such as one to an SNS topic, belongs to the name of its queue. Its binding is suspended
 * while no queue with that name exists that may use it.
 */
import { may } from '../routing/authorize.ts'
import type { Queue, State } from '../state/state.ts'

/**
 * Suspends the subscriptions of the queue. Call it before the queue is deleted, and when a new queue becomes a stream
 * group, to which no exchange may lead.
 */
export function suspendBindings({ exchanges, routes, rules }: State, queue: Queue): void {
  if (!rules.suspendsBindings || exchanges.countTo(queue) === 0) return
  const absent = exchanges.absentQueue(queue.name)
  for (const binding of exchanges.leadingTo(queue)) {
    if (binding.from.isSubscriptionKey(binding.key)) exchanges.redirect(binding, absent)
  }
  routes.clear()
}

/** Resumes the suspended bindings for the name of a new queue, if its creator has the permission to make them. */
export function resumeBindings(state: State, queue: Queue): void {
  const { exchanges } = state
  const creator = { user: queue.creator }
  for (const binding of exchanges.leadingTo(exchanges.absentQueue(queue.name))) {
    const { from, key } = binding
    state.workUnits++
    if (from.isSubscriptionKey(key) && may(state, creator, 'read', from.name)) exchanges.redirect(binding, queue)
  }
  if (exchanges.countTo(queue) > 0) state.routes.clear()
}
