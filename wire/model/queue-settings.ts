/**
 * The settings of queues. Each is described once: its type, whether it can change, and the machine version that added
 * it. The SDK's type, the validation and the rows of checkpoints follow from this.
 *
 * The replicated machine reads this file, and its error texts are part of the replicated state. So the meaning of a
 * setting and these texts never change once their version is released.
 */
import { isObject } from '../guards.ts'
import { limits } from '../limits.ts'
import { MACHINE_VERSION } from '../machine-version.ts'
import { exchangeNameProblem, queueNameProblem, routingKeyProblem, topicProblem } from './names.ts'

/** The settings of a queue. */
export interface QueueSettings {
  /** False: the queue is deleted with its last consumer. Default true. Cannot change. */
  readonly durable?: boolean | undefined
  /**
   * True: only this client can consume from the queue, and it is deleted when the client closes. If the process is
   * killed, the next client with the same `name` that declares the queue takes it over, with its messages. Clients
   * without a name count as having the same one. Default false. Cannot change.
   */
  readonly exclusive?: boolean | undefined
  /**
   * A message in flight that is neither settled nor extended for this long is redelivered, unless its consumer sets
   * another timeout. Milliseconds, from 1 to a day; default 30,000.
   */
  readonly visibilityTimeoutMs?: number | undefined
  /**
   * A message that has failed this often is dead-lettered. From 1 to 10,000; default: it is retried without limit. A
   * failure is a handler that throws, a `nack`, or an expired visibility timeout.
   */
  readonly maxAttempts?: number | undefined
  /**
   * The backoff before a failed message is redelivered. Default: the client's own backoff, and with `maxAttempts` 1 s,
   * doubling up to 1 hour.
   */
  readonly retry?: RetryRule | undefined
  /**
   * The destination of messages that were rejected, have failed too often, have expired or exceed a length limit. A
   * string names a queue or stream, which must exist; default: `meshmq.dead-letters`. With false these messages are
   * deleted, except for failed ones if an operator has set `maxAttempts`. A `DeadLetterRoute` republishes them, or
   * deletes all of them.
   */
  readonly deadLetter?: string | false | DeadLetterRoute | undefined
  /**
   * A message that has been in the queue for this long expires and is dead-lettered. A message in flight expires only
   * when it is requeued. A change also applies to queued messages. Milliseconds, up to ten years; default: no expiry.
   * With 0, a message is dead-lettered unless it can be delivered at once.
   */
  readonly ttlMs?: number | undefined
  /**
   * True: a message that expires, by `ttlMs` or by its own TTL, is deleted and not dead-lettered. Other dead letters
   * still go where `deadLetter` says. Default false.
   */
  readonly deleteExpired?: boolean | undefined
  /**
   * The maximum number of ready messages in the queue. Messages in flight and delayed ones do not count. From 0 to
   * 20,000,000; default: no limit.
   */
  readonly maxLength?: number | undefined
  /**
   * The maximum total size of the ready messages, in bytes. The cluster records message sizes only while at least one
   * queue has this setting. Messages that were stored while no queue had it do not count. Default: no limit.
   */
  readonly maxBytes?: number | undefined
  /**
   * What happens above `maxLength` or `maxBytes`, which need this setting; it has no default. `reject`: publishes fail
   * with `QueueFull`. `drop-oldest`: the oldest ready messages become dead letters. `reject-dead-letter`: publishes
   * fail as with `reject`, and their messages become dead letters.
   */
  readonly overflow?: 'reject' | 'drop-oldest' | 'reject-dead-letter' | undefined
  /**
   * The limits for each message key. Default `{ concurrency: 1 }`: the messages with the same key are delivered one at
   * a time and in order, and keys are served round robin.
   */
  readonly perKey?: PerKeyRule | undefined
  /** The rate limit for deliveries from the queue. Default: no limit. */
  readonly rate?: Rate | undefined
  /**
   * True: a single active consumer gets all messages. Another one takes over when the first is gone and its unsettled
   * messages are requeued. Default false.
   */
  readonly singleActive?: boolean | undefined
  /**
   * The highest priority in this queue, from 0 to 255. Higher priorities are capped at it, and messages without a
   * priority have the lowest, 0. So with 0 all messages are equal. Default: priorities are not capped. Cannot change.
   */
  readonly maxPriority?: number | undefined
  /**
   * The queue is deleted, with its messages, when it was unused for this long: no consumer, no receive and no
   * declaration. Milliseconds, up to ten years; default: it never expires.
   */
  readonly expiresMs?: number | undefined
  /**
   * The queue keeps the result of each message, for `queue.result`: what its handler returned, or its final error. A
   * change also applies to stored results, and unsetting it deletes them. Default: no results are kept.
   */
  readonly results?: ResultRule | undefined
  /**
   * Settings of another protocol that have no equivalent here. The adapter of that protocol writes and reads them; the
   * cluster only stores them, and an operator cannot override them. Default: none.
   */
  readonly protocol?: ProtocolSettings | undefined
  /**
   * The arguments of an AMQP declaration, which later AMQP declarations of the queue must repeat. Opaque like
   * `protocol`, but it cannot change. Default: none.
   */
  readonly amqp?: AmqpDeclaration | undefined
}

/**
 * The alternatives to a dead-letter queue. `exchange`: dead letters are republished to it, with `key` or with their own
 * routing key; the exchange '' routes to the queue whose name is the key. `topic`: they are published on the topic.
 * Either way, a message that reaches no queue or stream goes to `meshmq.dead-letters`.
 * `drop`: all of them are deleted.
 */
export type DeadLetterRoute =
  | { readonly exchange: string; readonly key?: string | undefined }
  | { readonly topic: string }
  | { readonly drop: true }

/** The arguments with which an AMQP client has declared a queue. */
export type AmqpDeclaration = Readonly<Record<string, string | number | boolean>>

/** The settings that a protocol's adapter stores with a queue or an exchange. */
export interface ProtocolSettings {
  /** The protocol's tag: 1 to 31 lower-case letters and digits. */
  readonly name: string
  /** The settings by name: strings, integers and booleans, with at most 32,000 bytes as JSON. */
  readonly values: Readonly<Record<string, string | number | boolean>>
}

/** At most `count` messages are delivered in any window of `perMs` milliseconds. */
export interface Rate {
  /** The number of deliveries in one window, from 1 to 1,000,000. */
  readonly count: number
  /** The length of the window, in milliseconds, from 1 to a day. */
  readonly perMs: number
}

/** How long a queue keeps results, and how many. */
export interface ResultRule {
  /** A result is deleted this long after its job has ended, or up to a second later. Milliseconds, up to ten years. */
  readonly ttlMs: number
  /** Beyond this number, the oldest results are deleted. From 1 to 500,000; default 100,000. */
  readonly max?: number | undefined
}

/** The limits for the messages of one key. */
export interface PerKeyRule {
  /**
   * How many messages of a key may be in flight or wait for their retry at the same time. From 1 to 1,000; default 1.
   */
  readonly concurrency?: number | undefined
  /** The rate limit for the deliveries of each key. Default: no limit. */
  readonly rate?: Rate | undefined
}

export type Overflow = NonNullable<QueueSettings['overflow']>
const overflows: readonly unknown[] = ['reject', 'drop-oldest', 'reject-dead-letter'] satisfies Overflow[]

/** Exponential backoff: `initialMs` after the first failure, then `factor` times as long each time, up to `maxMs`. */
export interface RetryRule {
  /**
   * The backoff after the first failure, in milliseconds, from 0 to a day; default 1,000. Jitter makes each backoff
   * between half and all of its nominal time.
   */
  readonly initialMs?: number | undefined
  /** Each further failure multiplies the backoff by this integer, from 1 to 100; default 2. */
  readonly factor?: number | undefined
  /** The longest backoff, in milliseconds, from 1 to a day; default 1 hour. */
  readonly maxMs?: number | undefined
}

export const defaultRetryRule: Required<RetryRule> = { initialMs: 1000, factor: 2, maxMs: 60 * 60 * 1000 }

export interface QueueSetting {
  readonly type:
    | 'boolean'
    | 'milliseconds'
    | 'count'
    | 'retry rule'
    | 'dead letters'
    | 'time to live'
    | 'age'
    | 'length'
    | 'bytes'
    | 'overflow'
    | 'rule per key'
    | 'rate'
    | 'priority'
    | 'opaque map'
    | 'protocol settings'
    | 'result rule'
  /** If true, the setting is given when the queue is created, and never changes. */
  readonly isFixed: boolean
  readonly machineVersion: number
}

export const queueSettings = {
  durable: { type: 'boolean', isFixed: true, machineVersion: 3 },
  exclusive: { type: 'boolean', isFixed: true, machineVersion: 3 },
  visibilityTimeoutMs: { type: 'milliseconds', isFixed: false, machineVersion: 4 },
  maxAttempts: { type: 'count', isFixed: false, machineVersion: 4 },
  retry: { type: 'retry rule', isFixed: false, machineVersion: 4 },
  deadLetter: { type: 'dead letters', isFixed: false, machineVersion: 4 },
  ttlMs: { type: 'time to live', isFixed: false, machineVersion: 4 },
  maxLength: { type: 'length', isFixed: false, machineVersion: 4 },
  maxBytes: { type: 'bytes', isFixed: false, machineVersion: 4 },
  overflow: { type: 'overflow', isFixed: false, machineVersion: 4 },
  perKey: { type: 'rule per key', isFixed: false, machineVersion: 4 },
  rate: { type: 'rate', isFixed: false, machineVersion: 4 },
  singleActive: { type: 'boolean', isFixed: false, machineVersion: 4 },
  maxPriority: { type: 'priority', isFixed: true, machineVersion: 4 },
  expiresMs: { type: 'age', isFixed: false, machineVersion: 4 },
  amqp: { type: 'opaque map', isFixed: true, machineVersion: 4 },
  protocol: { type: 'protocol settings', isFixed: false, machineVersion: 5 },
  results: { type: 'result rule', isFixed: false, machineVersion: 5 },
  deleteExpired: { type: 'boolean', isFixed: false, machineVersion: 5 },
} as const satisfies Record<keyof QueueSettings, QueueSetting>

export type QueueSettingName = keyof QueueSettings

/** The names of the settings that cannot change. */
export type FixedSettingName = {
  [K in QueueSettingName]: (typeof queueSettings)[K]['isFixed'] extends true ? K : never
}[QueueSettingName]

/** The settings that are given when the queue is created. */
export type FixedSettings = Pick<QueueSettings, FixedSettingName>

/** The settings that can change while the queue exists. */
export type ChangeableSettings = Omit<QueueSettings, FixedSettingName>

/** The settings that a queue stores as they were given. `durable` and `exclusive` are fields of the queue itself. */
export type StoredQueueSettings = Omit<QueueSettings, 'durable' | 'exclusive'>

/** Changes of settings. Null unsets a setting, so that its default applies again. */
export type SettingChanges = { readonly [K in keyof ChangeableSettings]?: ChangeableSettings[K] | null | undefined }

const COUNT_MAX = 10_000
const FACTOR_MAX = 100
const BYTES_MAX = limits.queueMessagesMax * limits.smallMessageBytesMax
/** The highest `perKey.concurrency`. It is low, because each requeued message is sorted into place separately. */
const CONCURRENCY_MAX = 1000
const RATE_COUNT_MAX = 1_000_000
const OPAQUE_CHARACTERS_MAX = 1000

export function isQueueSetting(name: string, machineVersion: number = MACHINE_VERSION): name is QueueSettingName {
  return Object.hasOwn(queueSettings, name) && queueSettings[name as QueueSettingName].machineVersion <= machineVersion
}

/** `ttlMsMax` is a parameter because the longest TTL is lower in older machine versions. */
export function queueSettingProblem(
  name: QueueSettingName,
  value: unknown,
  ttlMsMax: number = limits.ttlMsMax,
): string | undefined {
  switch (queueSettings[name].type) {
    case 'boolean':
      return typeof value === 'boolean' ? undefined : `${name} must be true or false`
    case 'milliseconds':
      return numberProblem(name, value, 1, limits.delayMsMax)
    case 'age':
      return numberProblem(name, value, 1, ttlMsMax)
    case 'time to live':
      return numberProblem(name, value, 0, ttlMsMax)
    case 'priority':
      return numberProblem(name, value, 0, limits.priorityMax)
    case 'count':
      return numberProblem(name, value, 1, COUNT_MAX)
    case 'length':
      return numberProblem(name, value, 0, limits.queueMessagesMax)
    case 'bytes':
      return numberProblem(name, value, 0, BYTES_MAX)
    case 'overflow':
      return overflows.includes(value)
        ? undefined
        : `${name} must be ${overflows.map((each) => `'${each}'`).join(' or ')}`
    case 'retry rule':
      return retryProblem(name, value)
    case 'dead letters':
      return deadLetterProblem(name, value)
    case 'opaque map':
      return opaqueMapProblem(name, value)
    case 'protocol settings':
      return protocolProblem(name, value)
    case 'rate':
      return rateProblem(name, value)
    case 'rule per key':
      return perKeyProblem(name, value)
    case 'result rule':
      return resultRuleProblem(name, value)
  }
}

function deadLetterProblem(name: string, value: unknown): string | undefined {
  if (value === false) return undefined
  if (typeof value === 'string') return queueNameProblem(value)
  const route = isObject(value) ? value : {}
  switch (Object.keys(route).sort().join()) {
    case 'exchange':
    case 'exchange,key':
      return exchangeRouteProblem(name, route)
    case 'topic':
      return typeof route.topic === 'string' ? topicProblem(route.topic) : `${name}.topic must be a topic`
    case 'drop':
      return route.drop === true ? undefined : `${name}.drop must be true`
    default:
      return `${name} must be the name of a queue, false, { exchange, key }, { topic } or { drop: true }`
  }
}

export function protocolProblem(name: string, value: unknown): string | undefined {
  if (!isObject(value) || Object.keys(value).sort().join() !== 'name,values') {
    return `${name} must have name and values, and nothing else`
  }
  if (typeof value.name !== 'string' || !/^[a-z0-9]{1,31}$/.test(value.name)) {
    return `${name}.name must be 1 to 31 lower-case letters and digits`
  }
  const problem = plainMapProblem(`${name}.values`, value.values)
  if (problem !== undefined || protocolBytesOf(value.values) <= limits.protocolSettingsBytesMax) return problem
  return `${name}.values must have at most ${limits.protocolSettingsBytesMax} bytes as JSON`
}

export function protocolBytesOf(values: unknown): number {
  return new TextEncoder().encode(JSON.stringify(values)).length
}

function plainMapProblem(name: string, value: unknown): string | undefined {
  if (!isObject(value)) return `${name} must be a map`
  const isPlain = (item: unknown) => typeof item === 'string' || typeof item === 'boolean' || Number.isSafeInteger(item)
  if (Object.values(value).every(isPlain)) return undefined
  return `${name} must have texts, whole numbers, true and false, and nothing else`
}

function opaqueMapProblem(name: string, value: unknown): string | undefined {
  const problem = plainMapProblem(name, value)
  if (problem !== undefined || JSON.stringify(value).length <= OPAQUE_CHARACTERS_MAX) return problem
  return `${name} must have at most ${OPAQUE_CHARACTERS_MAX} characters as JSON`
}

/** The empty name is the default exchange. */
function exchangeRouteProblem(
  name: string,
  { exchange, key = '' }: Readonly<Record<string, unknown>>,
): string | undefined {
  if (typeof exchange !== 'string') return `${name}.exchange must be the name of an exchange`
  if (typeof key !== 'string') return `${name}.key must be a routing key`
  return (exchange === '' ? undefined : exchangeNameProblem(exchange)) ?? routingKeyProblem(key)
}

function rateProblem(name: string, value: unknown): string | undefined {
  if (!isObject(value) || Object.keys(value).sort().join() !== 'count,perMs') {
    return `${name} must have count and perMs, and nothing else`
  }
  return (
    numberProblem(`${name}.count`, value.count, 1, RATE_COUNT_MAX) ??
    numberProblem(`${name}.perMs`, value.perMs, 1, limits.delayMsMax)
  )
}

function perKeyProblem(name: string, value: unknown): string | undefined {
  const fields = isObject(value) ? Object.keys(value) : []
  if (fields.length === 0 || fields.some((field) => field !== 'concurrency' && field !== 'rate')) {
    return `${name} must have concurrency or rate, and nothing else`
  }
  const { concurrency = 1, rate } = value as { readonly [field: string]: unknown }
  const problem = numberProblem(`${name}.concurrency`, concurrency, 1, CONCURRENCY_MAX)
  return problem ?? (rate === undefined ? undefined : rateProblem(`${name}.rate`, rate))
}

function resultRuleProblem(name: string, value: unknown): string | undefined {
  if (!isObject(value) || !['ttlMs', 'max,ttlMs'].includes(Object.keys(value).sort().join())) {
    return `${name} must have ttlMs, may have max, and must have nothing else`
  }
  const problem = numberProblem(`${name}.ttlMs`, value.ttlMs, 1, limits.ttlMsMax)
  return problem ?? ('max' in value ? numberProblem(`${name}.max`, value.max, 1, limits.queueResultsMax) : undefined)
}

function retryProblem(name: string, value: unknown): string | undefined {
  if (!isObject(value)) return `${name} must have initialMs, factor or maxMs`
  const lowest = { initialMs: 0, factor: 1, maxMs: 1 }
  for (const [field, given] of Object.entries(value)) {
    if (!Object.hasOwn(lowest, field)) return `${name} must have initialMs, factor or maxMs and nothing else`
    const highest = field === 'factor' ? FACTOR_MAX : limits.delayMsMax
    const problem = numberProblem(`${name}.${field}`, given, lowest[field as keyof RetryRule], highest)
    if (problem !== undefined) return problem
  }
  return undefined
}

function numberProblem(name: string, value: unknown, min: number, max: number): string | undefined {
  const isIn = Number.isInteger(value) && (value as number) >= min && (value as number) <= max
  return isIn ? undefined : `${name} must be a whole number from ${min} to ${max}`
}
