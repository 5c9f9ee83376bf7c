/**
 * Converts `queue.declare` to the cluster's queue settings. The setting `amqp` stores the declaration itself, because
 * RabbitMQ compares each later declaration with it.
 */

import { isDeepStrictEqual } from 'node:util'
import { limits } from '../../../../wire/limits.ts'
import {
  amqpOverflows,
  intervalOf,
  type QueueType,
  USUAL_DELIVERY_LIMIT,
} from '../../../../wire/model/policies/policy.ts'
import type { AmqpDeclaration, QueueSettings } from '../../../../wire/model/queue-settings.ts'
import type { StreamCounts } from '../../../../wire/model/stream.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Methods, Table, Value } from '../codec/types.ts'
import { inequivalent, named } from '../errors.ts'
import { encodeKey, keyOfValue } from './routing-keys.ts'
import { retentionOf } from './stream-arguments.ts'

interface Argument {
  /** Returns RabbitMQ's reason for rejecting the value, or undefined if the value is valid. */
  readonly problem: (value: Value) => string | undefined
  /**
   * The queue setting that implements this argument. Undefined if no setting is needed: meshmq already behaves as the
   * argument asks, or clients cannot observe a difference.
   */
  readonly setting?: keyof QueueSettings
  readonly type?: QueueType
  /**
   * True if streams accept the argument too. An argument with neither this flag nor a `type` is rejected for streams.
   */
  readonly isForStreams?: true
  /** True if a redeclaration of the queue may give this argument another value. */
  readonly isUncompared?: true
  /**
   * True if consumers or the cluster need the argument, so it is stored with the queue even though redeclarations may differ in it.
   */
  readonly isKept?: true
}

const PRIORITY_MAX = 255
/** RabbitMQ's limits for a stream's segment size and filter size. These arguments are validated, but have no effect. */
const SEGMENT_BYTES_MAX = 3_000_000_000
const FILTER_BYTES = [16, 255] as const

const knownArguments: Readonly<Record<string, Argument>> = {
  'x-expires': { setting: 'expiresMs', problem: (value) => (value === 0 ? '{value_zero,0}' : msProblem(value)) },
  'x-message-ttl': { setting: 'ttlMs', problem: msProblem },
  'x-dead-letter-exchange': { setting: 'deadLetter', problem: textProblem },
  'x-dead-letter-routing-key': { setting: 'deadLetter', problem: textProblem },
  'x-max-length': { setting: 'maxLength', problem: numberProblem },
  'x-max-length-bytes': { setting: 'maxBytes', problem: numberProblem, isForStreams: true },
  'x-max-priority': { setting: 'maxPriority', problem: priorityProblem },
  'x-overflow': {
    setting: 'overflow',
    problem: oneOf(['drop-head', 'reject-publish', 'reject-publish-dlx'], () => 'invalid_overflow'),
  },
  'x-delivery-limit': { setting: 'maxAttempts', problem: integerProblem, type: 'quorum' },
  'x-single-active-consumer': {
    setting: 'singleActive',
    problem: (value) => (typeof value === 'boolean' ? undefined : unacceptable(value)),
  },
  'x-queue-type': {
    problem: oneOf(['classic', 'quorum', 'stream'], (value) => `"unsupported queue type '${value}'"`),
    isForStreams: true,
  },
  'x-queue-mode': {
    problem: oneOf(['default', 'lazy'], (value) => `"unsupported queue mode '${value}'"`),
    type: 'classic',
  },
  'x-consumer-timeout': { problem: numberProblem, isUncompared: true, isKept: true, isForStreams: true },
  'x-queue-version': { problem: numberProblem, type: 'classic', isUncompared: true },
  'x-queue-master-locator': { problem: textProblem, type: 'classic', isUncompared: true },
  'x-queue-leader-locator': {
    problem: oneOf(['client-local', 'balanced', 'random', 'least-leaders'], () => 'invalid_queue_locator_arg'),
    isForStreams: true,
    isUncompared: true,
  },
  'x-dead-letter-strategy': {
    problem: oneOf(['at-most-once', 'at-least-once'], () => 'invalid_dlx_strategy'),
    type: 'quorum',
    isUncompared: true,
    isKept: true,
  },
  'x-quorum-initial-group-size': { problem: numberProblem, type: 'quorum', isUncompared: true },
  'x-max-in-memory-length': { problem: numberProblem, type: 'quorum', isUncompared: true },
  'x-max-in-memory-bytes': { problem: numberProblem, type: 'quorum', isUncompared: true },
  'x-max-age': { problem: ageProblem, type: 'stream' },
  'x-stream-max-segment-size-bytes': { problem: between(0, SEGMENT_BYTES_MAX), type: 'stream' },
  'x-stream-filter-size-bytes': { problem: between(...FILTER_BYTES), type: 'stream', isUncompared: true },
  'x-initial-cluster-size': { problem: between(1, Number.MAX_SAFE_INTEGER), type: 'stream' },
}

const comparedArguments = Object.keys(knownArguments).filter((name) => !knownArguments[name]!.isUncompared)

/** Unsupported arguments are ignored, as in RabbitMQ. */
export function unknownArguments(table: Table): string[] {
  return Object.keys(table).filter((name) => !Object.hasOwn(knownArguments, name))
}

/**
 * Converts a `queue.declare` to the cluster's queue settings. Throws AmqpError 406 if an argument has a bad value or is
 * for queues of another type. For a stream, only the field `amqp` of the result is used.
 */
export function readDeclaration(host: Namespace, queue: string, method: Methods['queue.declare']): QueueSettings {
  const { durable, autoDelete, exclusive } = method
  const declared = readArguments(host, queue, method.arguments)
  const type = method.arguments['x-queue-type']
  const problem = autoDelete ? 'auto-delete' : exclusive ? 'exclusive-owner' : durable ? undefined : 'non-durable'
  if ((type === 'quorum' || type === 'stream') && problem !== undefined) {
    throw new AmqpError(406, `invalid property '${problem}' for ${named(host, 'queue', queue)}`)
  }
  const amqp = { durable: durable && !exclusive, autoDelete, ...declared }
  // AMQP's auto-delete maps to meshmq's `durable: false`: such a queue is deleted with its last consumer.
  return { durable: !autoDelete, exclusive, ...settingsOf(host, declared), amqp }
}

function readArguments(host: Namespace, queue: string, table: Table): AmqpDeclaration {
  const declared: Record<string, string | number | boolean> = {}
  const type = table['x-queue-type']
  for (const [name, given] of Object.entries(table)) {
    if (!Object.hasOwn(knownArguments, name)) continue
    const value = name === 'x-dead-letter-routing-key' ? keyOfValue(given) : given
    const argument = knownArguments[name]!
    const problem = argument.problem(value)
    if (problem !== undefined) throw invalid(host, queue, name, problem)
    if (!isFor(argument, type)) {
      throw new AmqpError(
        406,
        `invalid arg '${name}' for ${named(host, 'queue', queue)} of queue type ${type ?? 'classic'}`,
      )
    }
    // The default queue type `classic` is not stored, so that declarations with and without it are equivalent.
    const isUsual = name === 'x-queue-type' && value === 'classic'
    const isKept = argument.isKept ?? !argument.isUncompared
    if (isKept && !isUsual) declared[name] = typeof value === 'bigint' ? safeNumber(value) : (value as string)
  }
  if (declared['x-dead-letter-routing-key'] !== undefined && declared['x-dead-letter-exchange'] === undefined) {
    throw invalid(host, queue, 'x-dead-letter-routing-key', 'routing_key_but_no_dlx_defined')
  }
  return declared
}

/** Caps a 64-bit argument at the largest safe integer. That is harmless, since no queue reaches such a limit. */
function safeNumber(value: bigint): number {
  return Math.min(Number(value), Number.MAX_SAFE_INTEGER)
}

/** A queue declared without a type accepts the arguments of both classic and quorum queues. */
function isFor(argument: Argument, type: Value | undefined): boolean {
  if (argument.type === undefined) return type !== 'stream' || argument.isForStreams === true
  if (argument.type === type) return true
  return type === undefined && argument.type !== 'stream'
}

function settingsOf(host: Namespace, declared: AmqpDeclaration): QueueSettings {
  const number = (name: string, max: number) => {
    const value = declared[name]
    return value === undefined ? undefined : Math.min(value as number, max)
  }
  const maxLength = number('x-max-length', limits.queueMessagesMax)
  const maxBytes = number('x-max-length-bytes', limits.queueMessagesMax * limits.smallMessageBytesMax)
  const isLimited = maxLength !== undefined || maxBytes !== undefined
  const overflow = (declared['x-overflow'] ?? 'drop-head') as keyof typeof amqpOverflows
  const settings: { readonly [K in keyof QueueSettings]: QueueSettings[K] | undefined } = {
    ttlMs: number('x-message-ttl', limits.ttlMsMax),
    expiresMs: number('x-expires', limits.ttlMsMax),
    maxLength,
    maxBytes,
    overflow: isLimited ? amqpOverflows[overflow] : undefined,
    // Quorum queues always have priorities, and classic queues only if they are declared with them.
    maxPriority: number('x-max-priority', PRIORITY_MAX) ?? (isQuorum(declared) ? undefined : 0),
    maxAttempts: maxAttemptsOf(declared),
    singleActive: declared['x-single-active-consumer'] === true ? true : undefined,
    deadLetter: deadLetterOf(host, declared),
  }
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined))
}

/**
 * Converts `x-delivery-limit` to `maxAttempts`. A negative limit means none. A quorum queue gets RabbitMQ's default
 * limit only if it has a dead-letter exchange, because the limit would otherwise silently drop messages.
 */
function maxAttemptsOf(declared: AmqpDeclaration): number | undefined {
  const isLimited = isQuorum(declared) && declared['x-dead-letter-exchange'] !== undefined
  const limit = declared['x-delivery-limit'] ?? (isLimited ? USUAL_DELIVERY_LIMIT : -1)
  return Number(limit) < 0 ? undefined : Math.min(Number(limit) + 1, limits.attemptsMax)
}

function isQuorum(declared: AmqpDeclaration): boolean {
  return declared['x-queue-type'] === 'quorum'
}

function deadLetterOf(host: Namespace, declared: AmqpDeclaration): QueueSettings['deadLetter'] {
  const exchange = declared['x-dead-letter-exchange'] as string | undefined
  const key = declared['x-dead-letter-routing-key'] as string | undefined
  if (exchange === undefined) return { drop: true }
  const route = { exchange: host.fullExchange(exchange) }
  if (key === undefined) return route
  // For the default exchange of the virtual host `/`, the routing key must be the full name of a queue.
  return { ...route, key: route.exchange === '' ? host.fullName(key) : encodeKey(key) }
}

export function checkEquivalence(
  host: Namespace,
  queue: string,
  currentSettings: QueueSettings,
  wantedSettings: QueueSettings,
): void {
  const [current, wanted] = [currentSettings.amqp!, wantedSettings.amqp!]
  // Compare the resolved dead-letter targets instead of the arguments. A queue declared in `/` moves into a virtual
  // host when a host with the queue's name prefix is added. The queue's stored arguments then still use the target's
  // name in `/`.
  const hasSameTarget = isDeepStrictEqual(adopted(host, currentSettings.deadLetter), wantedSettings.deadLetter)
  // If an imported queue has its virtual host's default queue type, a redeclaration may omit `x-queue-type`.
  const isTypeImplied = current.hasDefaultType === true && wanted['x-queue-type'] === undefined
  const names = ['durable', 'autoDelete', ...comparedArguments].filter(
    (each) =>
      !(isTypeImplied && each === 'x-queue-type') && !(hasSameTarget && knownArguments[each]?.setting === 'deadLetter'),
  )
  const name = names.find((each) => current[each] !== wanted[each])
  if (name === undefined) return
  const [received, is] = [wanted[name], current[name]]
  const isInBoth = received !== undefined && is !== undefined
  const text = (value: typeof is) => (isInBoth ? `'${value}'` : shown(value))
  throw inequivalent(
    name === 'autoDelete' ? 'auto_delete' : name,
    named(host, 'queue', queue),
    text(received),
    text(is),
  )
}

/**
 * Returns the settings to change when an AMQP client declares a queue that another protocol has created. These are the
 * settings named by the declaration's arguments. RabbitMQ's defaults for `overflow` and `maxAttempts` are added only
 * where the queue has no value yet. `x-expires` is left out, since it would delete the other protocol's queue.
 */
export function chosenSettings(current: QueueSettings, wanted: QueueSettings): QueueSettings {
  const named = Object.keys(wanted.amqp!).flatMap((name) => knownArguments[name]?.setting ?? [])
  const implied = (['overflow', 'maxAttempts'] as const).filter((name) => current[name] === undefined)
  // Leave out an unchanged dead-letter target. Setting a target needs permissions, even if it is the current target.
  const isNeeded = (name: keyof QueueSettings) =>
    wanted[name] !== undefined &&
    name !== 'expiresMs' &&
    (name !== 'deadLetter' || !isDeepStrictEqual(current[name], wanted[name]))
  return Object.fromEntries([...named, ...implied].filter(isNeeded).map((name) => [name, wanted[name]]))
}

/**
 * Throws AmqpError 406 if a queue that an SDK client declared conflicts with one of the AMQP client's arguments.
 * Settings without an argument are not compared.
 */
export function checkCompatible(host: Namespace, queue: string, current: QueueSettings, wanted: QueueSettings): void {
  for (const [name, value] of Object.entries(wanted.amqp ?? {})) {
    const setting = knownArguments[name]?.setting
    if (setting === undefined || (setting === 'expiresMs' && current.expiresMs === undefined)) continue
    const [is, requested] = [JSON.stringify(current[setting]), JSON.stringify(wanted[setting])]
    if (is !== requested) throw inequivalent(name, named(host, 'queue', queue), shown(value), is ?? 'none')
  }
}

/**
 * Throws AmqpError 406 if the declaration differs from that of the stream. If an SDK client has created the stream, only
 * the type, the flags and the given limits are compared.
 */
export function checkStream(host: Namespace, queue: string, stream: StreamCounts, wanted: QueueSettings): void {
  if (stream.amqp !== undefined) return checkEquivalence(host, queue, { amqp: stream.amqp }, wanted)
  const amqp = { ...wanted.amqp, durable: true, autoDelete: false, 'x-queue-type': 'stream' }
  checkEquivalence(host, queue, { amqp }, wanted)
  const requested = retentionOf(amqp)
  for (const [name, limit] of [
    ['x-max-age', 'ageMs'],
    ['x-max-length-bytes', 'bytes'],
  ] as const) {
    const is = stream.retention[limit]
    if (requested[limit] === undefined || requested[limit] === is) continue
    const current = is === undefined ? 'none' : `${limit}: ${is}`
    throw inequivalent(name, named(host, 'queue', queue), shown(wanted.amqp![name]), current)
  }
}

/**
 * Normalizes a dead-letter route. If the route names a queue of this virtual host by its full name, the result uses the
 * host's default exchange and the queue's local name instead.
 */
function adopted(host: Namespace, route: QueueSettings['deadLetter']): QueueSettings['deadLetter'] {
  const isByName = typeof route === 'object' && 'exchange' in route && route.exchange === ''
  if (!isByName || route.key === undefined || host.prefix === undefined || !host.contains(route.key)) return route
  return { exchange: host.defaultExchange, key: host.localName(route.key) }
}

function invalid(host: Namespace, queue: string, argument: string, problem: string): AmqpError {
  return new AmqpError(406, `invalid arg '${argument}' for ${named(host, 'queue', queue)}: ${problem}`)
}

function integerProblem(value: Value): string | undefined {
  return typeof value === 'bigint' || Number.isInteger(value) ? undefined : `"expected integer, got ${typeName(value)}"`
}

function numberProblem(value: Value): string | undefined {
  return integerProblem(value) ?? (Number(value) < 0 ? `{value_negative,${value}}` : undefined)
}

function msProblem(value: Value): string | undefined {
  return numberProblem(value) ?? (Number(value) > limits.ttlMsMax ? `{value_too_large,${value}}` : undefined)
}

function priorityProblem(value: Value): string | undefined {
  return numberProblem(value) ?? (Number(value) > PRIORITY_MAX ? `{max_value_exceeded,${value}}` : undefined)
}

function between(least: number, most: number): Argument['problem'] {
  return (value) => {
    const isWithin = () => Number(value) >= least && Number(value) <= most
    return numberProblem(value) ?? (isWithin() ? undefined : `it must be from ${least} to ${most}`)
  }
}

function ageProblem(value: Value): string | undefined {
  return textProblem(value) ?? (intervalOf(value) === undefined ? 'invalid_max_age' : undefined)
}

function textProblem(value: Value): string | undefined {
  return typeof value === 'string' ? undefined : unacceptable(value)
}

function oneOf(values: readonly string[], problem: (value: string) => string): Argument['problem'] {
  return (value) => {
    if (typeof value !== 'string') return unacceptable(value)
    return values.includes(value) ? undefined : problem(value)
  }
}

function unacceptable(value: Value): string {
  return `{unacceptable_type,${typeName(value)}}`
}

function shown(value: AmqpDeclaration[string] | undefined): string {
  return value === undefined ? 'none' : `the value '${value}' of type '${typeName(value)}'`
}

/** Returns RabbitMQ's name for the field type with which most clients would send this value, for error texts. */
function typeName(value: Value): string {
  if (value === null) return 'void'
  if (typeof value === 'string') return 'longstr'
  if (typeof value === 'boolean') return 'bool'
  if (typeof value === 'bigint') return 'long'
  if (typeof value === 'number') return Number.isInteger(value) ? 'signedint' : 'double'
  return Array.isArray(value) ? 'array' : 'table'
}
