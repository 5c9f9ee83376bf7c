/**
 * What a principal with claims may not do although its permissions allow the call, because it would affect the other
 * principals of its user (ADR 83).
 */

import { isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { destinedExchange, destinedQueue } from '../../../wire/model/destination.ts'
import { queueNameProblem } from '../../../wire/model/names.ts'
import { isAllowed, type Need } from '../../../wire/model/permissions/decisions.ts'
import { claimWordsOf, hasClaims, userNameOf } from '../../../wire/model/permissions/principal.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { State } from '../state/state.ts'
import { type Actor, denyQueue, may } from './authorize.ts'
import { namedQueues } from './exchanges.ts'

/** Whether the principal has `need` for the name only through a pattern with a claim. */
function isOwnName(state: State, actor: Actor, need: Need, name: string): boolean {
  if (queueNameProblem(name) !== undefined || !may(state, actor, need, name)) return false
  return !isAllowed({ rights: state.users.get(userNameOf(actor.user))!.rights }, need, name)
}

/**
 * The ids of schedules and of Kafka's transactions belong to whoever uses them first. So that no principal with claims
 * can take or probe the ids of others, its ids must be names of its own.
 */
export function denyForeignId(state: State, actor: Actor, noun: string, id: string, need: Need): Rejection | undefined {
  if (!hasClaims(actor.user) || may(state, actor, 'manage') || isOwnName(state, actor, need, id)) return undefined
  const right = `the right '${need.split(' ')[0]}' only through a placeholder`
  return {
    code: 'Forbidden',
    message: `the ${noun} '${id}' must be a name for which the user '${actor.user}' has ${right}`,
  }
}

/**
 * Returns a rejection for an option with which a message could block or overtake those of others, or hold for long what
 * they share. The result depends on the destination and not on its bindings, which others can change.
 */
export function denyOptions(
  state: State,
  actor: Actor,
  destination: string,
  attributes: MessageAttributes | undefined,
): Rejection | undefined {
  if (attributes === undefined || !hasClaims(actor.user)) return undefined
  const option = restrictedOption(state, actor.user, attributes)
  if (option === undefined || controlsTarget(state, actor, destination, attributes)) return undefined
  const where = 'only when it sends to a queue or store that is its own, or that it may read'
  return { code: 'Forbidden', message: `the user '${actor.user}' may use ${option} ${where}` }
}

function restrictedOption({ clockMs }: State, principal: string, attributes: MessageAttributes): string | undefined {
  const { key, priority, maxAttempts, delayMs = 0, deliverAtMs = 0, dedupMs = 0 } = attributes
  if (priority) return 'a priority'
  if (maxAttempts) return 'maxAttempts'
  const most = limits.sharedDelayMsMax
  if (Math.max(delayMs, deliverAtMs - clockMs, dedupMs) > most) return `a delay or dedupMs above ${most} milliseconds`
  if (key === undefined || claimWordsOf(principal).includes(key.split('.', 1)[0]!)) return undefined
  return "a key whose first word is not one of its placeholders' values"
}

function controlsTarget(state: State, actor: Actor, destination: string, { stream }: MessageAttributes): boolean {
  if (stream !== undefined) {
    // Any other append is also a publish on a topic.
    if (destination !== storeDestination(stream) || queueNameProblem(stream) !== undefined) return false
    return may(state, actor, 'read stream', stream) || isOwnName(state, actor, 'write stream', stream)
  }
  const [queue, target] = [destinedQueue(destination), destinedExchange(destination)]
  const queues = queue === undefined ? target && namedQueues(state, target.exchange, target.keys) : [queue]
  return queues?.every((name) => controlsQueue(state, actor, name)) === true
}

/** Whether the actor may decide on the order of the queue's messages. An invalid name passes, since it has no queue. */
export function controlsQueue(state: State, actor: Actor, name: string): boolean {
  if (!hasClaims(actor.user) || queueNameProblem(name) !== undefined) return true
  return !denyQueue(state, actor, 'read', name) || isOwnName(state, actor, 'write', name)
}

/**
 * Returns a rejection unless the actor may pass queued messages on to `to`, which is a queue's name or a `deadLetter`.
 * They keep their keys and priorities, so the actor must be allowed to use these options there.
 */
export function denyPassingOn(state: State, actor: Actor, to: unknown): Rejection | undefined {
  if (!hasClaims(actor.user)) return undefined
  const { topic, exchange, key } = isObject(to) ? to : {}
  const named =
    typeof exchange === 'string' && typeof key === 'string' ? namedQueues(state, exchange, [key]) : undefined
  const queues = typeof to === 'string' ? [to] : (topic ?? exchange) === undefined ? [] : named
  if (queues?.every((name) => controlsQueue(state, actor, name))) return undefined
  const where = 'only to a queue that is its own, or that it may read'
  return { code: 'Forbidden', message: `the user '${actor.user}' may move or dead-letter messages ${where}` }
}
