/**
 * The permissions that the setting `deadLetter` needs. They are checked when it is set, and again for each dead letter,
 * with the permissions of the user who set it (its author). Refused dead letters go to the default dead-letter queue.
 */
import { isObject } from '../../../wire/guards.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { DEAD_LETTERS, patternProblem } from '../../../wire/model/names.ts'
import { queueSettingProblem, type StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import { allOf } from '../../../wire/model/virtual-host.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Queue, State } from '../state/state.ts'
import { type Actor, deny, denyInRoot, denyOnQueue, denyPublish, denyPublishTo } from './authorize.ts'
import { denyPassingOn } from './claims.ts'

/** Whether this value of `deadLetter` names a destination. */
export function forwards(to: StoredQueueSettings['deadLetter']): boolean {
  return typeof to === 'string' || (isObject(to as Value) && !('drop' in (to as object)))
}

/**
 * Checks the permissions for setting a queue's dead-letter destination. The session must be allowed to read the queue
 * and to write to the destination.
 */
export function denyDeadLetters(state: State, session: Actor, fields: Fields): Rejection | undefined {
  if (!isObject(fields.settings) || !forwards(fields.settings.deadLetter as StoredQueueSettings['deadLetter']))
    return undefined
  return (
    denyOnQueue(state, session, 'read', fields.queue) ??
    denyDeadLetterTarget(state, session, fields) ??
    denyPassingOn(state, session, fields.settings.deadLetter)
  )
}

export function denyDeadLetterTarget(state: State, session: Actor, { settings }: Fields): Rejection | undefined {
  const to = isObject(settings) ? settings.deadLetter : undefined
  if (to === undefined || queueSettingProblem('deadLetter', to) !== undefined) return undefined
  if (!isObject(to)) return denyOnQueue(state, session, 'write', to)
  const { exchange, topic, key = '#' } = to
  if (typeof topic === 'string') return denyPublish(state, session, topic)
  // An AMQP queue republishes dead letters with their original routing keys, which stay within the virtual host `/`. So
  // the permission for all of `/` is enough, even if other virtual hosts are denied to the user.
  const staysInRoot = key === '#' && isObject(settings) && isObject(settings.amqp)
  // Any queue may send dead letters to the default dead-letter queue, so ignore deny patterns for that queue. An import
  // of RabbitMQ's permissions adds such patterns.
  const ignored = state.rules.hasFinePermissions ? DEAD_LETTERS : undefined
  if (staysInRoot && exchange === '') return denyInRoot(state, session, 'write', ignored)
  if (staysInRoot && exchange === TOPICS_EXCHANGE) return denyInRoot(state, session, 'publish')
  if (exchange === '') return key === '#' ? deny(state, session, 'write', '#') : denyRoutingKey(state, session, key)
  if (typeof exchange !== 'string') return undefined
  const host = state.exchanges.hostOfDefault(exchange)
  if (host !== undefined) {
    return key === '#'
      ? deny(state, session, 'write', allOf(host.prefix!))
      : denyRoutingKey(state, session, host.fullName(String(key)))
  }
  if (exchange !== TOPICS_EXCHANGE) return denyPublishTo(state, session, exchange)
  const isTopic = typeof key === 'string' && patternProblem(key) === undefined
  return isTopic ? denyPublish(state, session, key) : deny(state, session, 'publish', exchange)
}

/**
 * Requires the permission to write both to a queue and to a stream with this name. The routing key is looked up anew
 * for each dead letter, so it may come to name either.
 */
function denyRoutingKey(state: State, session: Actor, name: Value): Rejection | undefined {
  return denyOnQueue(state, session, 'write', name) ?? denyOnQueue(state, session, 'write stream', name)
}

/**
 * Returns a rejection if the user now lacks the permissions to set the queue's `deadLetter`. Admins always pass. They
 * could grant themselves these permissions anyway, and they often reduce their own permissions after setting up queues
 * for other users.
 */
export function denyAuthor(state: State, queue: Queue, user = queue.deadLetterAuthor): Rejection | undefined {
  if (user === '' || state.users.get(user)?.rights.admin) return undefined
  return denyDeadLetters(state, { user }, { queue: queue.name, settings: queue.settings as Fields })
}

/** The user whose permissions apply to the queue's dead letters. Empty if an override or policy sets their target. */
export function effectiveAuthorOf({ overrides }: State, queue: Queue): string {
  return queue.deadLetterAuthor === '' || overrides.of(queue).deadLetter !== undefined ? '' : queue.deadLetterAuthor
}

/**
 * Returns a rejection if the user who set the queue's `deadLetter` now lacks the permissions for it. Dead letters then
 * go to the default dead-letter queue.
 */
export function deadLetterRefusal(state: State, queue: Queue): Rejection | undefined {
  return denyAuthor(state, queue, effectiveAuthorOf(state, queue))
}
