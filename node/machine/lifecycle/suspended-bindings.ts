/** A subscription belongs to the name of its queue. Its binding is suspended while there is no queue that may use it. */
import { deny } from '../routing/authorize.ts'
import type { Queue, State } from '../state/state.ts'

/** Call it before a queue is deleted, and when a new queue becomes a group, to which no exchange may lead. */
export function suspendBindings({ exchanges, routes, rules }: State, queue: Queue): void {
  if (!rules.suspendsBindings || exchanges.countTo(queue) === 0) return
  const absent = exchanges.absentQueue(queue.name)
  for (const binding of exchanges.leadingTo(queue)) {
    if (binding.from.isSubscriptionKey(binding.key)) exchanges.redirect(binding, absent)
  }
  routes.clear()
}

/** Resumes the bindings that the creator of the new queue could have made itself. */
export function resumeBindings(state: State, queue: Queue): void {
  const { exchanges } = state
  const creator = { user: queue.creator }
  for (const binding of exchanges.leadingTo(exchanges.absentQueue(queue.name))) {
    const { from, key } = binding
    state.walked++
    if (from.isSubscriptionKey(key) && !deny(state, creator, 'queues', from.name)) exchanges.redirect(binding, queue)
  }
  if (exchanges.countTo(queue) > 0) state.routes.clear()
}
