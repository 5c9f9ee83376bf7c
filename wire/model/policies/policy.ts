/**
 * RabbitMQ's policies: settings for the queues, streams and exchanges whose names match a regular expression. This file
 * has their fields and their validation.
 *
 * The replicated machine reads this file, so the known keys and the error texts belong to the machine version.
 */
import { limits } from '../../limits.ts'
import { routingKeyProblem } from '../names.ts'

export const policyTargets = ['all', 'queues', 'classic_queues', 'quorum_queues', 'streams', 'exchanges'] as const

/** What a policy applies to. `queues` includes streams. Queues of other protocols than AMQP are classic queues. */
export type PolicyTarget = (typeof policyTargets)[number]

/** The settings of a policy, by RabbitMQ's keys, such as `max-length` and `dead-letter-exchange`. */
export type PolicyDefinition = Readonly<Record<string, string | number | readonly string[]>>

/** Identifies a policy. */
export interface PolicyName {
  /** The name of the policy. */
  readonly policy: string
  /** The virtual host whose queues, streams and exchanges the policy matches. Default `/`. */
  readonly virtualHost?: string | undefined
  /** True for an operator policy, which sets limits that apply beside those of the ordinary policy. Default false. */
  readonly operator?: boolean | undefined
}

/** A policy of RabbitMQ: settings for the queues, streams and exchanges that match it, now or later. */
export interface Policy extends PolicyName {
  /** A regular expression. It may match any part of a name within the virtual host. */
  readonly pattern: string
  /** The settings that the policy applies, under RabbitMQ's keys, such as `max-length`. */
  readonly definition: PolicyDefinition
  /** What the policy applies to. Default `all`. */
  readonly applyTo?: PolicyTarget | undefined
  /** Of the policies that match a name, only the one with the highest priority applies. Default 0. */
  readonly priority?: number | undefined
  /** False: the policy also matches the queues and streams that other protocols than AMQP have created. Default true. */
  readonly amqpOnly?: boolean | undefined
}

/** A policy with all its defaults filled in, as the cluster lists it. */
export type ListedPolicy = { readonly [Field in keyof Policy]-?: NonNullable<Policy[Field]> }

export const POLICY_FIELDS = [
  'policy',
  'virtualHost',
  'operator',
  'pattern',
  'definition',
  'applyTo',
  'priority',
  'amqpOnly',
] as const satisfies (keyof Policy)[]

/** The policies that apply to a queue, stream or exchange. */
export interface PolicyStats {
  /** The name of the ordinary policy. Absent if only an operator policy applies. */
  readonly policy?: string
  /** The name of the operator policy, if one applies. */
  readonly operatorPolicy?: string
  /** The merged definitions of the ordinary policy and the operator policy. */
  readonly definition: PolicyDefinition
  /**
   * Maps each setting whose value comes from a policy to the kind of that policy: ordinary or operator. A setting is
   * absent if its declaration or an override takes precedence.
   */
  readonly setBy: Readonly<Record<string, 'policy' | 'operatorPolicy'>>
}

/** Describes the policy that sets a value, such as `policy 'limits'`. Returns undefined if no policy sets it. */
export function policyText(stats: PolicyStats | undefined, setting: string): string | undefined {
  const source = stats?.setBy[setting]
  return source && `${source === 'policy' ? 'policy' : 'operator policy'} '${stats[source]}'`
}

export type QueueType = 'classic' | 'quorum' | 'stream'

/** The values of RabbitMQ's `overflow`, with the corresponding values of the queue setting. */
export const amqpOverflows = {
  'drop-head': 'drop-oldest',
  'reject-publish': 'reject',
  'reject-publish-dlx': 'reject-dead-letter',
} as const

/** The default delivery limit of quorum queues in RabbitMQ 4. */
export const USUAL_DELIVERY_LIMIT = 20

const DAY_MS = 86_400_000
const UNIT_MS: Readonly<Record<string, number>> = {
  Y: 365 * DAY_MS,
  M: 30 * DAY_MS,
  D: DAY_MS,
  h: 3_600_000,
  m: 60_000,
  s: 1_000,
}

/** Returns the milliseconds of an interval such as `7D`, or undefined if the value is not an interval. */
export function intervalOf(value: unknown): number | undefined {
  const [, count, unit] = (typeof value === 'string' && /^(\d+)([YMDhms])$/.exec(value)) || []
  return Number(count) > 0 ? Math.min(Number(count) * UNIT_MS[unit!]!, Number.MAX_SAFE_INTEGER) : undefined
}

type ValueType = readonly [description: string, accepts: (value: unknown) => boolean]

interface PolicyKey {
  readonly value: ValueType
  /** If a policy's definition has this key, the whole policy skips queues of these types, as in RabbitMQ. */
  readonly excludes?: readonly QueueType[]
  readonly isForOperators?: true
}

const from = (min: number): ValueType => [
  `a whole number from ${min} on`,
  (value) => Number.isSafeInteger(value) && (value as number) >= min,
]
const integer: ValueType = ['a whole number', Number.isSafeInteger]
const name: ValueType = [
  `a text of up to ${limits.nameBytesMax} bytes`,
  (value) => typeof value === 'string' && routingKeyProblem(value) === undefined,
]
const overflow: ValueType = [
  `one of ${Object.keys(amqpOverflows).join(', ')}`,
  (value) => typeof value === 'string' && Object.hasOwn(amqpOverflows, value),
]
const interval: ValueType = ['an interval such as 7D', (value) => intervalOf(value) !== undefined]
const anything: ValueType = [
  'a whole number, a text or a list of texts',
  (value) => Number.isSafeInteger(value) || [value].flat().every((each) => typeof each === 'string'),
]
const mirroring: PolicyKey = { value: anything, excludes: ['quorum', 'stream'], isForOperators: true }
const quorumTuning: PolicyKey = { value: from(0), excludes: ['classic', 'stream'], isForOperators: true }

const policyKeys = new Map<string, PolicyKey>([
  ['message-ttl', { value: from(0), excludes: ['stream'], isForOperators: true }],
  ['expires', { value: from(1), excludes: ['stream'], isForOperators: true }],
  ['max-length', { value: from(0), excludes: ['stream'], isForOperators: true }],
  ['max-length-bytes', { value: from(0), isForOperators: true }],
  ['overflow', { value: overflow, excludes: ['stream'], isForOperators: true }],
  ['delivery-limit', { value: integer, excludes: ['classic', 'stream'], isForOperators: true }],
  ['dead-letter-exchange', { value: name, excludes: ['stream'] }],
  ['dead-letter-routing-key', { value: name, excludes: ['stream'] }],
  ['consumer-timeout', { value: from(0) }],
  ['max-age', { value: interval, excludes: ['classic', 'quorum'], isForOperators: true }],
  ['alternate-exchange', { value: name }],
  // The keys below tune RabbitMQ's replication and storage. Here they only affect which queues a policy matches.
  ['ha-mode', mirroring],
  ['ha-params', mirroring],
  ['ha-sync-mode', mirroring],
  ['ha-promote-on-shutdown', mirroring],
  ['ha-promote-on-failure', mirroring],
  ['ha-sync-batch-size', { value: from(1) }],
  ['queue-mode', { value: name, excludes: ['quorum', 'stream'] }],
  ['queue-version', { value: from(1), isForOperators: true }],
  ['queue-master-locator', { value: name, excludes: ['quorum', 'stream'] }],
  ['queue-leader-locator', { value: name }],
  ['max-in-memory-length', quorumTuning],
  ['max-in-memory-bytes', quorumTuning],
  ['target-group-size', quorumTuning],
  ['dead-letter-strategy', { value: name, excludes: ['classic', 'stream'] }],
  ['initial-cluster-size', { value: from(1), excludes: ['classic', 'quorum'] }],
  ['stream-max-segment-size-bytes', { value: from(0), excludes: ['classic', 'quorum'] }],
  ['stream-filter-size-bytes', { value: from(0) }],
])

/** Whether a policy may apply to a queue of this type, or to an exchange, provided that its pattern matches. */
export function isPolicyFor({ applyTo, definition }: ListedPolicy, type: QueueType | 'exchange'): boolean {
  if (type === 'exchange') return applyTo === 'all' || applyTo === 'exchanges'
  const isTarget = ['all', 'queues', type === 'stream' ? 'streams' : `${type}_queues`].includes(applyTo)
  return isTarget && !Object.keys(definition).some((key) => policyKeys.get(key)!.excludes?.includes(type))
}

export function policyKeyProblem(key: string, value: unknown, operator: boolean): string | undefined {
  const known = policyKeys.get(key)
  if (known === undefined)
    return `${/^[\w-]{1,64}$/.test(key) ? `'${key}'` : 'a key'} is not a supported policy setting`
  if (operator && !known.isForOperators) return `an operator policy cannot have '${key}'`
  const [description, accepts] = known.value
  return accepts(value) ? undefined : `'${key}' must be ${description}`
}

type Unchecked<T> = { readonly [Field in keyof T]?: unknown }

export function policyNameProblem({ policy, virtualHost = '/', operator = false }: Unchecked<PolicyName>) {
  if (typeof virtualHost !== 'string') return 'the name of the virtual host must be a string'
  if (typeof operator !== 'boolean') return 'operator must be true or false'
  const isName = policy !== '' && name[1](policy) && !/\p{Control}/u.test(policy as string)
  return isName
    ? undefined
    : `the name of a policy must be 1 to ${limits.nameBytesMax} bytes, without control characters`
}

/** Returns why these fields are not a valid policy. The syntax of the pattern is checked when it is compiled. */
export function policyProblem(fields: Unchecked<Policy>): string | undefined {
  const { pattern, definition, applyTo = 'all', priority = 0, amqpOnly = false, operator } = fields
  if (typeof pattern !== 'string') return 'the pattern must be a string'
  if (!policyTargets.includes(applyTo as PolicyTarget)) return `a policy applies to one of ${policyTargets.join(', ')}`
  if (!Number.isSafeInteger(priority)) return 'the priority must be a whole number'
  if (typeof amqpOnly !== 'boolean') return 'amqpOnly must be true or false'
  if (typeof definition !== 'object' || definition === null || Array.isArray(definition)) {
    return 'the definition must be a map'
  }
  for (const [key, value] of Object.entries(definition)) {
    const problem = policyKeyProblem(key, value, operator === true)
    if (problem !== undefined) return problem
  }
  const most = limits.policyDefinitionCharsMax
  if (JSON.stringify(definition).length > most) return `the definition has more than ${most} characters as JSON`
  return policyNameProblem(fields)
}

/** Fills in the defaults of a valid policy, sorts its definition by key, and drops all other fields. */
export function listedPolicyOf(fields: Policy): ListedPolicy {
  const { policy, virtualHost = '/', operator = false, pattern, applyTo = 'all', priority = 0 } = fields
  const definition = Object.fromEntries(Object.entries(fields.definition).sort(([a], [b]) => (a < b ? -1 : 1)))
  return { policy, virtualHost, operator, pattern, definition, applyTo, priority, amqpOnly: fields.amqpOnly ?? true }
}
