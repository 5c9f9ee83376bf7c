/** How a queue's `deadLetter` depends on the permissions of the user who set it, in the reference model. */

import type { DeadLetterRoute } from '../../../wire/model/queue-settings.ts'
import { mayPassOn } from './claims.ts'
import { queueNameProblem } from './names.ts'
import { hostOfDefault, namedQueues } from './namespaces.ts'
import { has, isFedByDenied, isOnlyDenied, mayPublishToExchange, mayStoreOn } from './permissions.ts'
import { type Actor, mayUse } from './queue-use.ts'
import type { ModelQueue, ModelState } from './state.ts'

const TOPICS = 'amq.topic'

/** Whether the session may send dead letters there. */
export function mayDeadLetterTo(
  model: ModelState,
  session: Actor,
  to: string | false | null | undefined | DeadLetterRoute,
) {
  if (typeof to === 'string') return queueNameProblem(to) !== undefined || mayUse(model, session, 'write', to)
  if (!to || 'drop' in to) return true
  if ('topic' in to) return mayStoreOn(model, session, to.topic)
  const { exchange, key } = to
  if (exchange === '')
    return key === undefined ? has(model, session, 'write', '#') : mayUse(model, session, 'write', key)
  const host = hostOfDefault(model, exchange)
  if (host !== undefined && key === undefined) return has(model, session, 'write', `${host}.*.#`)
  if (host !== undefined)
    return namedQueues(model, exchange, [key!])!.every((name) => mayUse(model, session, 'write', name))
  return exchange === TOPICS ? mayStoreOn(model, session, key ?? '#') : mayPublishToExchange(model, session, exchange)
}

/** Whether the author of the queue's declared `deadLetter` could not set it now. */
export function isRefused(model: ModelState, queue: ModelQueue, user = queue.author): boolean {
  if (!user || has(model, { user }, 'admin') || !forwards(queue)) return false
  const to = queue.settings.deadLetter
  return (
    !mayUse(model, { user }, 'read', queue.name) ||
    !mayDeadLetterTo(model, { user }, to) ||
    !mayPassOn(model, { user }, to)
  )
}

export function forwards({ settings: { deadLetter: to } }: ModelQueue): boolean {
  return typeof to === 'string' || (typeof to === 'object' && !('drop' in to))
}

/** At the upgrade, the creator of a queue becomes its author, unless the creator lacks a permission without a denial. */
export function adoptQueues(model: ModelState): void {
  for (const queue of model.queues) {
    const { creator: user = '', group, name, settings } = queue
    if (!model.users.some((each) => each.name === user)) continue
    if (group && has(model, { user }, 'read', group.stream.name, 'stream')) group.reader = user
    if (!forwards(queue)) continue
    const to = settings.deadLetter as string | { topic?: string; exchange?: string; key?: string }
    const target = typeof to === 'string' ? to : (to.topic ?? (to.exchange === TOPICS ? to.key : to.exchange || to.key))
    const isDenied =
      isOnlyDenied(model, { user }, 'read', name) ||
      isFedByDenied(model, { user }, name) ||
      (group && isOnlyDenied(model, { user }, 'read', group.stream.name, 'stream')) ||
      (target && (isOnlyDenied(model, { user }, 'write', target) || isOnlyDenied(model, { user }, 'publish', target)))
    if (isDenied || !isRefused(model, queue, user)) queue.author = user
  }
}

/** The queues that name this queue or stream as `deadLetter` without the permissions, and so do not prevent its deletion. */
export function refusedSourcesOf(model: ModelState, name: string): ModelQueue[] {
  return model.queues.filter((each) => each.settings.deadLetter === name && isRefused(model, each))
}

export function unsetDeadLetter(queue: ModelQueue): void {
  const { deadLetter: _to, ...others } = queue.settings
  Object.assign(queue, { settings: others, author: undefined })
}
