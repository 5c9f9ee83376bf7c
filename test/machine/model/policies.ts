/**
 * RabbitMQ's policies in the reference model. It stores nothing with queues, streams and exchanges, but looks up their
 * policies at each use, with JavaScript's regular expressions. Names in these tests need no escapes.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ListedPolicy } from '../../../wire/model/policies/policy.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import type { RetentionLimits } from '../../../wire/model/stream.ts'

export interface ModelPolicy extends ListedPolicy {
  /** A user who is no admin has set it, and it forwards messages. */
  readonly isByOperator: boolean
  /** An operator policy with a limit for streams, which was set under machine version 7. */
  readonly isCap: boolean
}

interface Policed {
  readonly policies: readonly ModelPolicy[]
  readonly virtualHosts: readonly string[]
}

interface PolicedQueue {
  readonly name: string
  readonly settings: StoredQueueSettings
  readonly owner?: unknown
  readonly group?: unknown
}

type Kind = 'classic_queues' | 'quorum_queues' | 'streams' | 'exchanges'

const overflows = {
  'drop-head': 'drop-oldest',
  'reject-publish': 'reject',
  'reject-publish-dlx': 'reject-dead-letter',
} as const
const limits = { ttlMs: 'message-ttl', expiresMs: 'expires', maxLength: 'max-length', maxBytes: 'max-length-bytes' }
const unsupported: Record<Kind, RegExp> = {
  classic_queues: /max-age|delivery-limit/,
  quorum_queues: /max-age/,
  streams: /message-ttl|expires|max-length$|overflow|dead-letter|delivery-limit/,
  exchanges: /^$/,
}

/** The ordinary policy and the operator policy of an object. */
function winners(model: Policed, name: string, kind: Kind, isAmqp: boolean): (ModelPolicy | undefined)[] {
  const host = model.virtualHosts.find((each) => name.startsWith(`${each}.`))
  const local = host === undefined ? name : name.slice(host.length + 1)
  const matching = model.policies
    .filter(({ virtualHost, pattern }) => virtualHost === (host ?? '/') && new RegExp(pattern).test(local))
    .filter(({ applyTo }) => ['all', kind, kind !== 'exchanges' && 'queues'].includes(applyTo))
    .filter(({ definition }) => !Object.keys(definition).some((key) => unsupported[kind].test(key)))
    .filter(({ amqpOnly }) => isAmqp || !amqpOnly)
    .sort((a, b) => b.priority - a.priority || a.policy.localeCompare(b.policy))
  return [matching.find(({ operator }) => !operator), matching.find(({ operator }) => operator)]
}

export function policiesOfQueue(model: Policed, { name, group, settings: { amqp } }: PolicedQueue) {
  if (model.policies.length === 0 || name === 'meshmq.dead-letters' || group !== undefined)
    return [undefined, undefined]
  return winners(
    model,
    name,
    amqp?.['x-queue-type'] === 'quorum' ? 'quorum_queues' : 'classic_queues',
    amqp !== undefined,
  )
}

/** The full name for a name in the virtual host of the policy. */
export function targetOf({ virtualHost }: ListedPolicy, name: unknown): string {
  return virtualHost === '/' ? `${name}` : `${virtualHost}.${name || 'amq.default'}`
}

export function settingsWithPolicies(model: Policed, queue: PolicedQueue): StoredQueueSettings {
  const [policy, operator] = policiesOfQueue(model, queue)
  if (policy === undefined && operator === undefined) return queue.settings
  const settings: { -readonly [Name in keyof StoredQueueSettings]: StoredQueueSettings[Name] } = { ...queue.settings }
  const given = (key: string) => [operator, policy].flatMap((each) => each?.definition[key] ?? [])
  for (const [setting, key] of Object.entries(limits) as [keyof typeof limits, string][]) {
    if (given(key).length > 0) settings[setting] = Math.min(settings[setting] ?? Infinity, ...given(key).map(Number))
  }
  const { amqp, overflow } = queue.settings
  const isQuorum = amqp?.['x-queue-type'] === 'quorum'
  if ((settings.maxLength ?? settings.maxBytes) !== undefined) {
    const own = amqp !== undefined && overflow === 'drop-oldest' ? undefined : overflow
    const theirs = overflows[given('overflow')[0] as keyof typeof overflows]
    settings.overflow = (isQuorum ? (theirs ?? own) : (own ?? theirs)) ?? 'drop-oldest'
  }
  const forwarding = policy?.isByOperator && queue.owner !== undefined ? undefined : policy
  const { 'dead-letter-exchange': exchange, 'dead-letter-routing-key': key } = forwarding?.definition ?? {}
  const hasNone = settings.deadLetter === undefined || (amqp && isDeepStrictEqual(settings.deadLetter, { drop: true }))
  if (hasNone && exchange !== undefined) settings.deadLetter = { exchange: targetOf(forwarding!, exchange) }
  const route = settings.deadLetter
  if (key !== undefined && typeof route === 'object' && 'exchange' in route) {
    settings.deadLetter = { key: route.exchange === '' ? targetOf(forwarding!, key) : `${key}`, ...route }
  }
  const attempts = given('delivery-limit')
    .map(Number)
    .map((limit) => (limit < 0 ? Infinity : limit + 1))
  if (isQuorum && attempts.length > 0) {
    const lowest = Math.min(settings.maxAttempts ?? Infinity, ...attempts)
    settings.maxAttempts = lowest === Infinity ? undefined : lowest
  } else if (isQuorum && hasNone && exchange !== undefined) settings.maxAttempts ??= 21
  return settings
}

export function retentionWithPolicies(
  model: Policed,
  stream: {
    readonly name: string
    readonly retention: RetentionLimits
    readonly maxKeys?: number
    readonly amqp?: object
  },
): RetentionLimits {
  if (model.policies.length === 0 || stream.maxKeys) return stream.retention
  const both = winners(model, stream.name, 'streams', stream.amqp !== undefined)
  const ages = both
    .flatMap((each) => each?.definition['max-age'] ?? [])
    .map((age) => 1000 * Number.parseInt(`${age}`, 10))
  const sizes = both.flatMap((each) => each?.definition['max-length-bytes'] ?? []).map(Number)
  const [policy, operator] = both
  if (operator?.isCap) {
    const { ageMs, bytes } = stream.retention
    if (ageMs !== undefined && policy?.definition['max-age'] === undefined) ages.push(ageMs)
    if (bytes !== undefined && policy?.definition['max-length-bytes'] === undefined) sizes.push(bytes)
  }
  return {
    ...stream.retention,
    ...(ages.length > 0 && { ageMs: Math.min(...ages) }),
    ...(sizes.length > 0 && { bytes: Math.max(1, Math.min(...sizes)) }),
  }
}

export function alternateWithPolicies(
  model: Policed,
  { name, alternate, protocol }: { readonly name: string; readonly alternate?: string; readonly protocol?: object },
): string | undefined {
  if (alternate !== undefined || name === 'amq.topic' || protocol !== undefined) return alternate
  const [policy] = winners(model, name, 'exchanges', true)
  const given = policy?.definition['alternate-exchange']
  return given === undefined ? undefined : targetOf(policy!, given)
}
