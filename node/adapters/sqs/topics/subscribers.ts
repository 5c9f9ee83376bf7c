/**
 * Reads the subscriptions of a topic from the bindings of its exchange. A subscription is a binding whose key derives from
 * the names of the topic and the queue. Its arguments are its attributes.
 */
import { createHash } from 'node:crypto'
import { fieldsText } from '../../../../wire/message/header-text.ts'
import type { ReplicaBinding } from '../../shared/adapter.ts'
import { AwsError } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import type { Stored } from '../queues/stored.ts'
import { type Filter, parseFilter } from './filter.ts'

export interface Subscription {
  /** The end of its ARN, in the form of a UUID. */
  readonly id: string
  readonly queue: string
  readonly binding: ReplicaBinding
  readonly stored: Stored
  readonly isRaw: boolean
  readonly filter: Filter | undefined
}

export interface Subscribers {
  /** By their ids. */
  readonly subscriptions: ReadonlyMap<string, Subscription>
  /** The keys of the bindings that other clients have made. */
  readonly otherKeys: ReadonlySet<string>
}

const subscribersByList = new WeakMap<readonly ReplicaBinding[], Subscribers>()
/** Null: the binding is not a subscription. */
const subscriptionsByBinding = new WeakMap<ReplicaBinding, Subscription | null>()

/** Takes constant time while the bindings stay the same. Each binding is parsed once. */
export function subscribersOf(call: Call, topic: string): Subscribers {
  const bindings = call.host.replica.bindingsFrom(topic) ?? []
  const known = subscribersByList.get(bindings)
  if (known !== undefined) return known
  const subscriptions = new Map<string, Subscription>()
  const otherKeys = new Set<string>()
  for (const binding of bindings) {
    if (!subscriptionsByBinding.has(binding)) subscriptionsByBinding.set(binding, subscriptionOf(topic, binding))
    const subscription = subscriptionsByBinding.get(binding)
    if (subscription) subscriptions.set(subscription.id, subscription)
    else otherKeys.add(binding.key)
  }
  // Each key is in one message, so that no queue gets two.
  for (const { binding } of subscriptions.values()) otherKeys.delete(binding.key)
  subscribersByList.set(bindings, { subscriptions, otherKeys })
  return { subscriptions, otherKeys }
}

/** Concurrent calls of Subscribe agree on both. The key is short, since each published message has it. */
export function identityOf(topic: string, queue: string): { readonly id: string; readonly key: string } {
  const hash = createHash('sha256').update(`${topic}\0${queue}`).digest('hex')
  return { id: hash.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, '$1-$2-4$3-8$4-$5'), key: hash.slice(0, 16) }
}

export function argumentsOf(stored: Stored): string {
  return fieldsText(new Map(Array.from(stored, ([name, value]) => [name, JSON.stringify(value)])))
}

/** Throws AwsError if the policy is invalid. */
export function filterIn(stored: Stored): Filter | undefined {
  const policy = stored.get('FilterPolicy')
  return policy === undefined ? undefined : parseFilter(policy, stored.get('FilterPolicyScope') === 'MessageBody')
}

function subscriptionOf(topic: string, binding: ReplicaBinding): Subscription | null {
  const { id, key } = identityOf(topic, binding.to.name)
  if (key !== binding.key) return null
  const stored = new Map(Object.entries(JSON.parse(binding.arguments)).map(([name, value]) => [name, String(value)]))
  const isRaw = stored.get('RawMessageDelivery') === 'true'
  const unfiltered = { id, queue: binding.to.name, binding, stored, isRaw, filter: undefined }
  try {
    return { ...unfiltered, filter: filterIn(stored) }
  } catch (error) {
    // Another client has written an invalid policy. Without it the queue misses no message.
    if (error instanceof AwsError) return unfiltered
    throw error
  }
}
