/** Revokes what sessions are no longer permitted to have, after the permissions of their user have changed. */

import type { Need } from '../../../wire/model/permissions.ts'
import { endRedrive } from '../delivery/redrive.ts'
import { denyQueue, denySource, denySubscription } from '../routing/authorize.ts'
import { clearListenerCache } from '../routing/responders.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Queue, Session, State } from '../state/state.ts'
import { cancelConsumer } from './consumers.ts'
import { unbind, unbindExchange } from './queues.ts'

/**
 * Cancels the consumers of the user's sessions that the permissions no longer allow, and removes forbidden bindings
 * from their exclusive queues. Bindings of shared queues belong to no user, so they stay.
 */
export function endForbidden(context: ApplyContext, user: string): void {
  const { state } = context
  state.walked += state.sessions.size + state.consumers.size
  clearListenerCache(state)
  const cut = new Map<Queue, Rejection>()
  for (const session of state.sessions.values()) {
    if (session.user !== user) continue
    for (const queue of session.exclusiveQueues) {
      const rejection = dropForbiddenBindings(state, session, queue)
      if (rejection !== undefined) cut.set(queue, rejection)
    }
  }
  for (const consumer of [...state.consumers.values()]) {
    const { session, queue } = consumer
    if (session.user !== user || consumer.ended) continue
    const rejection = denyQueue(state, session, 'read', queue.name) ?? cut.get(queue)
    if (rejection !== undefined) cancelConsumer(context, consumer, rejection.message)
  }
  stopForbiddenTransfers(state, user)
}

/**
 * Stops the user's moves and redrives from and to queues that the user may no longer use. A redrive of only the user's
 * own dead letters checks their origins as it goes.
 */
function stopForbiddenTransfers(state: State, user: string): void {
  for (const redrive of state.redrives.values()) {
    if (redrive.author !== user || redrive.isDone) continue
    const { queue, to, origin } = redrive
    const [source, target] = redrive.user === '' ? [queue.name, to?.name ?? origin] : ['', to?.name ?? '']
    const isClosed = (need: Need, name: string) => name !== '' && denyQueue(state, { user }, need, name) !== undefined
    const closed = isClosed('read', source) ? source : isClosed('write', target) ? target : undefined
    if (closed === undefined) continue
    Object.assign(redrive, { stoppedAt: closed, isForbidden: true })
    endRedrive(state, redrive)
  }
}

/** Removes the forbidden bindings of the queue. Returns the rejection for the first one. */
function dropForbiddenBindings(state: State, session: Session, queue: Queue): Rejection | undefined {
  const forbidden = [...queue.bindings].filter((bound) => denySubscription(state, session, bound) !== undefined)
  for (const pattern of forbidden) unbind(state, queue, pattern)
  let rejection = forbidden[0] === undefined ? undefined : denySubscription(state, session, forbidden[0])
  for (const binding of state.exchanges.leadingTo(queue)) {
    const denial = denySource(state, session, binding.from.name, binding.key)
    if (denial !== undefined) unbindExchange(state, binding)
    rejection ??= denial
  }
  return rejection
}
