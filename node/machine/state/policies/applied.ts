/**
 * The policy and the operator policy that apply to one queue, stream or exchange, and RabbitMQ's rules for combining
 * them with its declaration:
 *
 * | Setting | Classic queue | Quorum queue | Stream | Exchange |
 * |---|---|---|---|---|
 * | TTL, expiry, length and delivery limits | the lowest | the lowest | the policy | |
 * | overflow | the declaration | the policy | | |
 * | dead-letter exchange and key, alternate exchange | the declaration | the declaration | | the declaration |
 *
 * An operator policy only lowers the retention of a stream. An operator's overrides take precedence over the result
 * (`settingOf` in state.ts).
 */
import { limits } from '../../../../wire/limits.ts'
import {
  amqpOverflows,
  intervalOf,
  type PolicyDefinition,
  type PolicyStats,
  USUAL_DELIVERY_LIMIT,
} from '../../../../wire/model/policies/policy.ts'
import type { Overflow, StoredQueueSettings } from '../../../../wire/model/queue-settings.ts'
import type { RetentionLimits } from '../../../../wire/model/stream.ts'
import type { StoredPolicy } from './table.ts'

type Retention = Readonly<Record<keyof RetentionLimits, number>>

/**
 * The result of applying policies to declared settings. `keys` maps each changed setting to the policy key that changed
 * it, such as `delivery-limit`.
 */
interface Combined<Settings> {
  readonly declared: Settings
  readonly settings: Settings
  readonly keys: Readonly<Record<string, string>>
}

/**
 * The limits that a policy can set for a queue: the setting's name, its key in the policy's definition, and its
 * maximum.
 */
const queueLimits = [
  ['ttlMs', 'message-ttl', limits.ttlMsMax],
  ['expiresMs', 'expires', limits.ttlMsMax],
  ['maxLength', 'max-length', limits.queueMessagesMax],
  ['maxBytes', 'max-length-bytes', limits.queueMessagesMax * limits.smallMessageBytesMax],
] as const

const streamLimits = [
  ['ageMs', 'max-age'],
  ['bytes', 'max-length-bytes'],
] as const

export class AppliedPolicies {
  readonly policy: StoredPolicy | undefined
  readonly operator: StoredPolicy | undefined
  /** The merged definitions of the ordinary policy and the operator policy. */
  readonly definition: PolicyDefinition
  /**
   * Caches the last result of applying the policies to declared settings. Declared settings are immutable, so the
   * result is valid for as long as the same object is passed.
   */
  #queue: Combined<StoredQueueSettings> | undefined
  #stream: Combined<Retention> | undefined

  constructor(policy: StoredPolicy | undefined, operator: StoredPolicy | undefined) {
    this.policy = policy
    this.operator = operator
    this.definition = mergeDefinitions(policy?.definition ?? {}, operator?.definition ?? {})
  }

  /** The maximum delivery attempts under the operator policy's `delivery-limit`. Infinity if there is no such limit. */
  get operatorAttemptsMax(): number {
    return limitIn(this.operator?.definition['delivery-limit']) + 1
  }

  ofQueue(declared: StoredQueueSettings, isExclusive: boolean): Combined<StoredQueueSettings> {
    if (this.#queue?.declared !== declared) {
      const redirecting = isExclusive && this.policy?.sparesExclusive ? undefined : this.policy
      this.#queue = combineWithQueue(declared, this.definition, redirecting)
    }
    return this.#queue
  }

  ofStream(declared: Retention): Combined<Retention> {
    if (this.#stream?.declared !== declared) {
      const settings = { ...declared }
      const keys: Record<string, string> = {}
      for (const [name, key] of streamLimits) {
        if (this.definition[key] === undefined) continue
        // A stream always keeps its newest messages, so a limit of 0 bytes is the same as 1.
        const limit = name === 'bytes' ? Math.max(1, this.definition[key] as number) : intervalOf(this.definition[key])!
        const isCap = this.operator?.onlyLowers === true && this.policy?.definition[key] === undefined
        if (isCap && limit >= declared[name]) continue
        settings[name] = limit
        keys[name] = key
      }
      this.#stream = { declared, settings, keys }
    }
    return this.#stream
  }

  /**
   * Describes the policies for statistics. `keys` maps each setting to the policy key that has set it, such as
   * `maxAttempts` to `delivery-limit`.
   */
  stats(keys: Readonly<Record<string, string>>): PolicyStats {
    const { policy, operator, definition } = this
    const sourceOf = (key: string) => (policy?.definition[key] === definition[key] ? 'policy' : 'operatorPolicy')
    return {
      ...(policy && { policy: policy.policy }),
      ...(operator && { operatorPolicy: operator.policy }),
      definition,
      setBy: Object.fromEntries(Object.entries(keys).map(([setting, key]) => [setting, sourceOf(key)])),
    }
  }
}

/**
 * Merges a policy with an operator policy. If both set a limit, the lower value applies. For other keys, the operator
 * policy wins.
 */
function mergeDefinitions(policy: PolicyDefinition, operator: PolicyDefinition): PolicyDefinition {
  const merged = { ...policy, ...operator }
  for (const [key, value] of Object.entries(policy)) {
    if (limitIn(value) < limitIn(merged[key])) merged[key] = value
  }
  return merged
}

/** Converts a limit in a policy to a number. A missing or negative limit becomes Infinity. */
function limitIn(value: unknown): number {
  const limit = typeof value === 'number' ? value : intervalOf(value)
  return limit === undefined || limit < 0 ? Number.POSITIVE_INFINITY : limit
}

/**
 * Applies a policy definition to a queue's settings. `redirecting` is the policy that supplies the dead-letter exchange
 * and routing key, if any.
 */
function combineWithQueue(
  declared: StoredQueueSettings,
  definition: PolicyDefinition,
  redirecting: StoredPolicy | undefined,
): Combined<StoredQueueSettings> {
  const settings: { -readonly [Name in keyof StoredQueueSettings]: StoredQueueSettings[Name] } = { ...declared }
  const keys: Record<string, string> = {}
  const set = <Name extends keyof StoredQueueSettings>(name: Name, value: StoredQueueSettings[Name], key: string) => {
    settings[name] = value
    keys[name] = key
  }
  const { amqp } = declared
  const isQuorum = amqp?.['x-queue-type'] === 'quorum'
  for (const [name, key, max] of queueLimits) {
    if (limitIn(definition[key]) < limitIn(declared[name])) set(name, Math.min(definition[key] as number, max), key)
  }

  const limitKey = keys.maxLength ?? keys.maxBytes
  if (settings.maxLength !== undefined || settings.maxBytes !== undefined) {
    const [chosen, given] = [chosenOverflow(declared), overflowIn(definition.overflow)]
    if (given !== undefined && (isQuorum || chosen === undefined)) set('overflow', given, 'overflow')
    else if (chosen !== undefined) settings.overflow = chosen
    else if (declared.overflow === undefined && limitKey !== undefined) set('overflow', 'drop-oldest', limitKey)
  }

  const { deadLetterExchange, deadLetterQueue } = redirecting?.targets ?? {}
  const route = declared.deadLetter
  // AMQP stores a declaration without a dead-letter exchange as `{ drop: true }`.
  const hasNoRoute = route === undefined || (amqp !== undefined && typeof route === 'object' && 'drop' in route)
  const keyFor = (exchange: string) =>
    exchange === '' ? deadLetterQueue : (redirecting?.definition['dead-letter-routing-key'] as string | undefined)
  if (hasNoRoute && deadLetterExchange !== undefined) {
    const key = keyFor(deadLetterExchange)
    set('deadLetter', { exchange: deadLetterExchange, ...(key !== undefined && { key }) }, 'dead-letter-exchange')
  } else if (typeof route === 'object' && 'exchange' in route && route.key === undefined) {
    const key = keyFor(route.exchange)
    if (key !== undefined) set('deadLetter', { exchange: route.exchange, key }, 'dead-letter-routing-key')
  }

  if (isQuorum) {
    const hasOwnLimit = amqp['x-delivery-limit'] !== undefined
    const isUsual = !hasOwnLimit && declared.maxAttempts === USUAL_DELIVERY_LIMIT + 1
    const attempts = limitIn(definition['delivery-limit']) + 1
    if (attempts < limitIn(isUsual ? undefined : declared.maxAttempts)) {
      set('maxAttempts', Math.min(attempts, limits.attemptsMax), 'delivery-limit')
    } else if (definition['delivery-limit'] !== undefined) {
      if (isUsual) set('maxAttempts', undefined, 'delivery-limit')
    } else if (!hasOwnLimit && declared.maxAttempts === undefined && keys.deadLetter === 'dead-letter-exchange') {
      // RabbitMQ's default delivery limit applies only if the queue has a dead-letter exchange. Here a policy has set
      // one.
      set('maxAttempts', USUAL_DELIVERY_LIMIT + 1, 'dead-letter-exchange')
    }
    if (settings.maxAttempts === undefined) delete settings.maxAttempts
  }
  return { declared, settings, keys }
}

/** Returns the queue's `overflow` setting, or undefined if an AMQP declaration has merely left it at the default. */
function chosenOverflow({ overflow, amqp }: StoredQueueSettings): Overflow | undefined {
  const argument = overflowIn(amqp?.['x-overflow'])
  const isDefault = amqp !== undefined && argument === undefined && overflow === 'drop-oldest'
  return isDefault ? undefined : (overflow ?? argument)
}

function overflowIn(value: unknown): Overflow | undefined {
  return typeof value === 'string' && Object.hasOwn(amqpOverflows, value)
    ? amqpOverflows[value as keyof typeof amqpOverflows]
    : undefined
}
