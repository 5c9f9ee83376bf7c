/**
 * Suspends and resumes the bindings of adapter subscriptions, such as SNS subscriptions. A subscription refers to its
 * queue by name, and outlives the queue. Its binding is suspended until a permitted queue with that name exists again.
 */
import { may } from '../routing/authorize.ts'
import type { Queue, State } from '../state/state.ts'

/**
 * Suspends the bindings that represent the queue's SNS subscriptions. Call it before the queue is deleted. Also call it
 * when a new queue becomes a stream group, since a group cannot be bound to an exchange.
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
