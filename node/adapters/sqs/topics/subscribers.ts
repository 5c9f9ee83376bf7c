/**
 * Reads the subscriptions of a topic from the bindings of its exchange. A subscription is a binding whose key derives
 * from the names of the topic and the queue. The binding's arguments hold the subscription's attributes. A subscription
 * with a redrive policy has a second binding to its dead-letter queue, so that publishers need no permission for that
 * queue.
 */
import { isObject, parseJson } from '../../../../wire/guards.ts'
import { fieldsText } from '../../../../wire/message/header-text.ts'
import type { ReplicaBinding } from '../../shared/session-view.ts'
import { AwsError } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { nameInArn } from '../queues/names.ts'
import type { Stored } from '../queues/stored.ts'
import { identityOf, redriveKeyOf } from '../subscription-identity.ts'
import { type Filter, parseFilter } from './filter.ts'

/**
 * The name of a binding argument. It marks the binding to a subscription's dead-letter queue, and its value is the
 * subscribed queue.
 */
export const REDRIVE_OF = 'RedriveOf'

export interface Subscription {
  /** The last part of the subscription's ARN, in the form of a UUID. */
  readonly id: string
  readonly queue: string
  readonly binding: ReplicaBinding
  readonly stored: Stored
  readonly isRaw: boolean
  readonly filter: Filter | undefined
  readonly deadLetterQueue: string | undefined
}

export interface Subscribers {
  readonly subscriptions: ReadonlyMap<string, Subscription>
  /**
   * The topic's bindings to the dead-letter queues of its subscriptions, by the name of the subscribed queue. A list
   * may contain outdated bindings. Only the binding that matches the current redrive policy is used.
   */
  readonly redriveBindings: ReadonlyMap<string, readonly ReplicaBinding[]>
  /** The keys of the topic's bindings that SNS did not create, such as those of AMQP clients. */
  readonly otherKeys: ReadonlySet<string>
}

const subscribersByList = new WeakMap<readonly ReplicaBinding[], Subscribers>()
/**
 * The purpose of one binding of a topic. `subscription` is set if the binding is an SNS subscription. `redriveOf` is
 * set if the binding leads to a subscription's dead-letter queue, and names the subscribed queue. A binding that SNS
 * did not create has neither field.
 */
type Role = { readonly subscription?: Subscription; readonly redriveOf?: string }
const roles = new WeakMap<ReplicaBinding, Role>()

/** The result is cached until the bindings change, and each binding is parsed once. */
export function subscribersOf(call: Call, topic: string): Subscribers {
  const bindings = call.view.bindingsFrom(topic) ?? []
  const known = subscribersByList.get(bindings)
  if (known !== undefined) return known
  const subscriptions = new Map<string, Subscription>()
  const otherKeys = new Set<string>()
  const redriveBindings = new Map<string, ReplicaBinding[]>()
  for (const binding of bindings) {
    if (!roles.has(binding)) roles.set(binding, roleOf(topic, binding))
    const { subscription, redriveOf } = roles.get(binding)!
    if (subscription) subscriptions.set(subscription.id, subscription)
    else if (redriveOf === undefined) otherKeys.add(binding.key)
    else if (redriveBindings.has(redriveOf)) redriveBindings.get(redriveOf)!.push(binding)
    else redriveBindings.set(redriveOf, [binding])
  }
  // A non-SNS binding may have the same routing key as a subscription. List that key only once, or the bound queues
  // would get each message twice.
  for (const { binding } of subscriptions.values()) otherKeys.delete(binding.key)
  const subscribers = { subscriptions, redriveBindings, otherKeys }
  subscribersByList.set(bindings, subscribers)
  return subscribers
}

export function argumentsOf(stored: Stored): string {
  return fieldsText(new Map(Array.from(stored, ([name, value]) => [name, JSON.stringify(value)])))
}

export function filterIn(stored: Stored): Filter | undefined {
  const policy = stored.get('FilterPolicy')
  return policy === undefined ? undefined : parseFilter(policy, stored.get('FilterPolicyScope') === 'MessageBody')
}

export function deadLetterQueueIn(stored: Stored): string | undefined {
  const policy = parseJson(stored.get('RedrivePolicy') ?? '{}')
  const arn = isObject(policy) ? policy.deadLetterTargetArn : undefined
  return typeof arn === 'string' ? nameInArn(arn) : undefined
}

function roleOf(topic: string, binding: ReplicaBinding): Role {
  const { id, key } = identityOf(topic, binding.to.name)
  if (key === binding.key) return { subscription: subscriptionOf(id, binding) }
  const values = parseJson(binding.arguments)
  const redriveOf = isObject(values) ? values[REDRIVE_OF] : undefined
  return typeof redriveOf === 'string' && binding.key === redriveKeyOf(topic, redriveOf, binding.to.name)
    ? { redriveOf }
    : {}
}

function subscriptionOf(id: string, binding: ReplicaBinding): Subscription {
  const stored = new Map(Object.entries(JSON.parse(binding.arguments)).map(([name, value]) => [name, String(value)]))
  const isRaw = stored.get('RawMessageDelivery') === 'true'
  const deadLetterQueue = deadLetterQueueIn(stored)
  const unfiltered = { id, queue: binding.to.name, binding, stored, isRaw, deadLetterQueue, filter: undefined }
  try {
    return { ...unfiltered, filter: filterIn(stored) }
  } catch (error) {
    // Another client has written an invalid policy. Ignore the policy, so that the queue misses no message.
    if (error instanceof AwsError) return unfiltered
    throw error
  }
}
