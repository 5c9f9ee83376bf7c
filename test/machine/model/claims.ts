/** What a principal with claims may not do in the reference model. */
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { ObjectKind } from '../../../wire/model/permissions/patterns.ts'
import type { DeadLetterRoute } from '../../../wire/model/queue-settings.ts'
import { destinedExchange, destinedQueue, exchangeDestination, queueNameProblem } from './names.ts'
import { namedQueues } from './namespaces.ts'
import { has } from './permissions.ts'
import { isCustomer, nameOf } from './principals.ts'
import { mayUse } from './queue-use.ts'
import type { ModelSession, ModelState } from './state.ts'

type Who = ModelSession | Pick<ModelSession, 'user'>

export function isOwnName(model: ModelState, who: Who, right: 'write' | 'configure', name: string, kind?: ObjectKind) {
  const withoutDenials = Object.create(model, {
    users: { value: model.users.map((user) => ({ ...user, denied: {} })) },
  })
  return has(model, who, right, name, kind) && !has(withoutDenials, { user: nameOf(who.user) }, right, name, kind)
}

export function mayUseOptions(model: ModelState, who: Who, topic: string, attributes: MessageAttributes): boolean {
  const { key, priority, maxAttempts, delayMs = 0, deliverAtMs = 0, dedupMs = 0, stream } = attributes
  const isLong = [delayMs, deliverAtMs - model.clockMs, dedupMs].some((ms) => ms > 300_000)
  const isForeignKey = key !== undefined && key.split('.')[0] !== who.user.split('sub=')[1]
  if (!isCustomer(who.user) || !(priority || maxAttempts || isLong || isForeignKey)) return true
  if (stream !== undefined) {
    if (topic !== exchangeDestination({ exchange: '', keys: [stream] }) || queueNameProblem(stream) !== undefined)
      return false
    return has(model, who, 'read', stream, 'stream') || isOwnName(model, who, 'write', stream, 'stream')
  }
  const [queue, way] = [destinedQueue(topic), destinedExchange(topic)]
  const names = queue === undefined ? way && namedQueues(model, way.exchange, way.keys) : [queue]
  return names?.every((name) => controls(model, who, name)) === true
}

function controls(model: ModelState, who: Who, name: string): boolean {
  return (
    queueNameProblem(name) !== undefined || mayUse(model, who, 'read', name) || isOwnName(model, who, 'write', name)
  )
}

/** Whether a move, a redrive or a `deadLetter` may take messages there, whatever their options are. */
export function mayPassOn(
  model: ModelState,
  who: Who,
  to: string | false | null | undefined | DeadLetterRoute,
): boolean {
  if (!isCustomer(who.user) || !to) return true
  if (typeof to === 'string') return controls(model, who, to)
  if (!('exchange' in to) || to.key === undefined) return 'drop' in to
  return namedQueues(model, to.exchange, [to.key])?.every((name) => controls(model, who, name)) === true
}
