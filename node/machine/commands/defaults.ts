/**
 * Merges the defaults of two protocols that share a queue or stream, so that it does not matter which of their programs
 * starts first. A setting that a user has chosen replaces a default. Of two defaults, the one that keeps data longer
 * wins.
 */

import { isObject } from '../../../wire/guards.ts'
import { destinedExchange, destinedQueue } from '../../../wire/model/destination.ts'
import {
  amqpDefaultsOf,
  type DefaultName,
  isProtocolTag,
  Protocol,
  type ProtocolDefaults,
} from '../../../wire/model/protocol-defaults.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import { RETENTION_LIMITS } from '../../../wire/model/stream.ts'
import { keepsForSdk } from '../delivery/kept-dead-letters.ts'
import { applyRetention } from '../delivery/streams.ts'
import type { Value } from '../entry/msgpack-reader.ts'
import { applySettings } from '../lifecycle/apply-settings.ts'
import { changeSettings } from '../lifecycle/queues.ts'
import { may } from '../routing/authorize.ts'
import { isDefaultExchange } from '../routing/exchanges.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { countProtocolWork } from '../state/protocol-settings.ts'
import type { Queue, Retention, Route, Session, State, Stream } from '../state/state.ts'
import { useBitOf } from './deletion/protocol-use.ts'
import { invalid } from './result.ts'
import { bindStream, newBindings } from './streams/bindings.ts'

/** The SDK has no defaults: it sends only the settings that its caller has chosen. */
const SDK: ProtocolDefaults = { protocol: Protocol.sdk, names: [] }
const NO_LIMIT = Number.POSITIVE_INFINITY
const FOREVER: Retention = { ageMs: NO_LIMIT, bytes: NO_LIMIT, count: NO_LIMIT }

/** Parses a command's field `defaults`: the caller's protocol, and the settings that it sends only as its defaults. */
export function readDefaults(
  state: State,
  value: Value,
  allowed: readonly DefaultName[],
): ProtocolDefaults | Rejection {
  if (value === undefined || !state.rules.mergesDefaults) return SDK
  if (isObject(value)) {
    const { protocol, names } = value
    if (isProtocolTag(protocol) && Array.isArray(names) && names.every((name) => allowed.includes(name))) {
      return { protocol, names: allowed.filter((name) => names.includes(name)) }
    }
  }
  return invalid(`defaults must have the tag of a protocol, and names out of ${allowed.join(', ')}`)
}

function isDefault({ defaults }: Queue | Stream, name: DefaultName): boolean {
  return defaults?.names.includes(name) === true
}

/** Records that a user has chosen these settings, so they no longer count as defaults. */
export function markChosen(subject: Queue | Stream, chosen: readonly string[]): void {
  const { defaults } = subject
  subject.defaults = defaults && { ...defaults, names: defaults.names.filter((name) => !chosen.includes(name)) }
}

export function isSecondProtocol({ defaults }: Queue | Stream, protocol: string): boolean {
  return defaults !== undefined && defaults.protocol !== protocol
}

/** An exclusive queue needs no record of its defaults, since no second protocol can declare it. */
export function recordDefaults(queue: Queue, { protocol, names: given }: ProtocolDefaults): void {
  const { settings, owner } = queue
  const { deadLetter, maxPriority } = settings
  const names = given.filter((name) => {
    if (name === 'deadLetter') return typeof deadLetter === 'object' && 'drop' in deadLetter
    return name === 'maxPriority' ? maxPriority === 0 : name in settings
  })
  if (owner === undefined && names.length > 0) queue.defaults = { protocol, names }
}

/**
 * At a machine upgrade, records which settings of the existing queues are only protocol defaults. This can be worked
 * out only for AMQP queues. All other queues are treated as declared by the SDK.
 */
export function recordExistingDefaults({ queues }: State): void {
  for (const queue of queues.values()) recordDefaults(queue, amqpDefaultsOf(queue.settings) ?? SDK)
}

/**
 * Returns the queue settings that a user chose, without the defaults of the queue's protocol. When a second protocol
 * declares the queue, only these settings remain. Unsetting the defaults is the choice that keeps the most data.
 */
export function chosenSettings(queue: Queue): StoredQueueSettings {
  return Object.fromEntries(Object.entries(queue.settings).filter(([name]) => !isDefault(queue, name as DefaultName)))
}

/**
 * Unsets the queue's settings that are only defaults of its creator's protocol, if a client of another `protocol` now
 * uses it. The caller must have the permission `configure` for the queue.
 */
export function mergeQueueDefaults(context: ApplyContext, queue: Queue, protocol: string): void {
  if (!isSecondProtocol(queue, protocol)) return
  countProtocolWork(context.state, queue.settings.protocol)
  changeSettings(context.state, queue, chosenSettings(queue))
  queue.defaults = undefined
  applySettings(context, queue)
}

/**
 * Merges the defaults of a queue that the SDK leads messages to without declaring it: by a binding, by a schedule, or as
 * dead letters. Does nothing unless the session has the permission `configure`.
 */
export function mergeOnUse(context: ApplyContext, session: Session, queue: Queue | undefined): void {
  if (queue === undefined || !keepsForSdk(context.state, session.protocol)) return
  if (may(context.state, session, 'configure', queue.name)) mergeQueueDefaults(context, queue, Protocol.sdk)
}

/**
 * Ends AMQP's auto-delete and `x-expires` of a queue that the SDK declares too, without `durable`. Neither would apply if
 * the SDK had come first. `keepsExpiry` is true if the declaration sets `expiresMs` itself.
 */
export function outlastAmqpClients(context: ApplyContext, session: Session, queue: Queue, keepsExpiry = false): void {
  const { expiresMs, ...others } = queue.settings
  if (!others.amqp || queue.owner !== undefined || !keepsForSdk(context.state, session.protocol)) return
  queue.durable = true
  if (keepsExpiry || expiresMs === undefined || expiresMs !== others.amqp['x-expires']) return
  countProtocolWork(context.state, others.protocol)
  changeSettings(context.state, queue, others)
  applySettings(context, queue)
}

/**
 * Merges the retention `wanted` into a stream's retention, when a second protocol declares the stream. `defaults` lists
 * the limits in `wanted` that are only that protocol's defaults. If users chose both values of a limit, the stream
 * keeps its value, or takes the higher value with `mayExtend`.
 *
 * A declaration never removes messages. If the stream already exceeds a lowered limit, its messages get a grace period,
 * as if they had just been stored.
 */
export function mergeRetention(
  state: State,
  stream: Stream,
  wanted: Retention,
  defaults: readonly DefaultName[],
  mayExtend: boolean,
): void {
  const retention = mergedRetention(stream, wanted, defaults, mayExtend)
  const exceeded = RETENTION_LIMITS.filter((limit) => {
    return retention[limit] < stream.retention[limit] && hasExceeded(state, stream, limit, retention[limit])
  })
  for (const partition of exceeded.length > 0 ? stream.partitions : []) {
    const { sinceMs = 0, end = 0 } = partition.grace ?? {}
    partition.grace = {
      sinceMs: exceeded.includes('ageMs') ? state.timeMs : sinceMs,
      end: exceeded.some((limit) => limit !== 'ageMs') ? partition.next : end,
    }
  }
  stream.retention = retention
  markChosen(
    stream,
    RETENTION_LIMITS.filter((limit) => !defaults.includes(limit)),
  )
}

export function mergedRetention(
  stream: Stream,
  wanted: Retention,
  defaults: readonly DefaultName[],
  mayExtend: boolean,
): Retention {
  const merged = (limit: keyof Retention) => {
    const [present, other] = [stream.retention[limit], wanted[limit]]
    const isChosen = !defaults.includes(limit)
    if (isDefault(stream, limit)) return isChosen ? other : Math.max(present, other)
    return isChosen && mayExtend ? Math.max(present, other) : present
  }
  return { ageMs: merged('ageMs'), bytes: merged('bytes'), count: merged('count') }
}

function hasExceeded(state: State, { epoch, partitions }: Stream, limit: keyof Retention, value: number): boolean {
  return partitions.some(({ next, bytes, oldest }) => {
    // `epoch` is the stream's creation time, but restoring a backup resets it. So check the oldest message's age too.
    const ageMs = Math.max(state.wallMs - epoch, state.timeMs - (oldest?.lastMs ?? state.timeMs))
    return next > 0 && { ageMs: ageMs + 1, bytes, count: next }[limit] > value
  })
}

/**
 * Removes the retention limits that are only defaults, when a second protocol starts to use the stream. Call it for a
 * protocol that keeps messages forever by default. Does nothing unless the session has the permission `configure`.
 */
export function liftDefaultRetention(state: State, session: Session, stream: Stream, protocol: string): void {
  if (!isSecondProtocol(stream, protocol)) return
  if (!RETENTION_LIMITS.some((limit) => isDefault(stream, limit) && stream.retention[limit] !== NO_LIMIT)) return
  if (!may(state, session, 'configure', stream.name)) return
  mergeRetention(state, stream, FOREVER, RETENTION_LIMITS, false)
  state.workUnits += applyRetention(state, stream)
}

/**
 * Binds the stream to the topic of its own name. Call it when a second protocol starts to use the stream, and that
 * protocol expects this binding. Does nothing unless the session has the permission `subscribe`.
 */
export function addDefaultBinding(state: State, session: Session, stream: Stream, protocol: string): void {
  const { name, bindings } = stream
  if (!isSecondProtocol(stream, protocol) || !isDefault(stream, 'binding') || bindings.has(name)) return
  if (!('code' in newBindings(state, session, stream, [name]))) bindStream(state, stream, name)
}

export function chosenBindings(stream: Stream): number {
  return stream.bindings.size - Number(isDefault(stream, 'binding') && stream.bindings.has(stream.name))
}

/**
 * Replaces another protocol's default settings when a client publishes to a queue or stream by name, as a declaration
 * would. Publishing to a topic or an exchange changes nothing, since the publisher does not know the recipients. If the
 * log entry's budget is used up, a later publish replaces the defaults.
 */
export function mergeOnWrite(context: ApplyContext, session: Session, destination: string, route: Route): void {
  const { state } = context
  const { protocol } = session
  const bit = useBitOf(state, session)
  const isShared = (each: Queue | Stream) => isSecondProtocol(each, protocol) || (bit & ~each.usedBy) !== 0
  if (protocol === '' || !(route.queues.some(isShared) || route.streams?.some(isShared))) return
  const exchange = destinedExchange(destination)?.exchange
  if (exchange === undefined ? destinedQueue(destination) === undefined : !isDefaultExchange(state, exchange)) return
  for (const each of [...route.queues, ...(route.streams ?? [])]) each.usedBy |= bit
  const mayChange = ({ name }: Queue) => context.commandWork > 0 && may(state, session, 'configure', name)
  for (const queue of route.queues) if (mayChange(queue)) mergeQueueDefaults(context, queue, protocol)
  // The SDK has no default retention, so there is nothing to merge for streams.
  if (protocol === Protocol.sdk) return
  for (const stream of route.streams ?? [])
    if (context.commandWork > 0) liftDefaultRetention(state, session, stream, protocol)
}
