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

/**
 * Records which settings of a new queue are defaults of its protocol. An exclusive queue needs no record, since no
 * second protocol can declare it.
 */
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
 * Records the defaults of existing queues when the machine version is raised. Only AMQP's queues have stored enough to
 * tell their defaults from choices.
 */
export function recordExistingDefaults({ queues }: State): void {
  for (const queue of queues.values()) recordDefaults(queue, amqpDefaultsOf(queue.settings) ?? SDK)
}

/**
 * Returns the queue's settings without those that are only defaults of its protocol. These are the settings that remain
 * when a second protocol declares the queue, since an unset setting keeps the most data.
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
 * Merges a second protocol's retention `wanted` into that of the stream. `defaults` names the limits of `wanted` that
 * no user chose. With `mayExtend`, the longer of two chosen limits wins. A declaration never removes messages: if the
 * stream already exceeds a lowered limit, its messages get a grace period, as if they had been stored just now.
 */
export function mergeRetention(
  state: State,
  stream: Stream,
  wanted: Retention,
  defaults: readonly DefaultName[],
  mayExtend: boolean,
): void {
  const merged = (limit: keyof Retention) => {
    const [present, other] = [stream.retention[limit], wanted[limit]]
    const isChosen = !defaults.includes(limit)
    if (isDefault(stream, limit)) return isChosen ? other : Math.max(present, other)
    return isChosen && mayExtend ? Math.max(present, other) : present
  }
  const retention = { ageMs: merged('ageMs'), bytes: merged('bytes'), count: merged('count') }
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

function hasExceeded(state: State, { epoch, partitions }: Stream, limit: keyof Retention, value: number): boolean {
  return partitions.some(({ next, bytes, oldest }) => {
    // A restore from a backup changes `epoch`, the stream's creation time, so also consider the oldest message's age.
    const ageMs = Math.max(state.wallMs - epoch, state.timeMs - (oldest?.lastMs ?? state.timeMs))
    return next > 0 && { ageMs: ageMs + 1, bytes, count: next }[limit] > value
  })
}

/**
 * Removes the stream's default retention limits, for a second protocol whose streams keep their messages by default.
 * Without the permission `configure`, nothing changes.
 */
export function liftDefaultRetention(state: State, session: Session, stream: Stream, protocol: string): void {
  if (!isSecondProtocol(stream, protocol)) return
  if (!RETENTION_LIMITS.some((limit) => isDefault(stream, limit) && stream.retention[limit] !== NO_LIMIT)) return
  if (!may(state, session, 'configure', stream.name)) return
  mergeRetention(state, stream, FOREVER, RETENTION_LIMITS, false)
  state.workUnits += applyRetention(state, stream)
}

/**
 * Binds the stream to its own name, for a second protocol that does so by default. Without the permission `subscribe`,
 * nothing changes.
 */
export function addDefaultBinding(state: State, session: Session, stream: Stream, protocol: string): void {
  const { name, bindings } = stream
  if (!isSecondProtocol(stream, protocol) || !isDefault(stream, 'binding') || bindings.has(name)) return
  if (!('code' in newBindings(state, session, stream, [name]))) bindStream(state, stream, name)
}

/** The number of the stream's bindings that a user chose, which excludes the default binding to its name. */
export function chosenBindings(stream: Stream): number {
  return stream.bindings.size - Number(isDefault(stream, 'binding') && stream.bindings.has(stream.name))
}

/**
 * Lets a publish to a named queue or stream replace the defaults of another protocol, as a declaration would. A
 * publisher on a topic or an exchange does not know who gets its messages, and changes nothing. If the entry has no
 * budget left, a later publish does the merge.
 */
export function mergeOnWrite(context: ApplyContext, session: Session, destination: string, route: Route): void {
  const { state } = context
  const { protocol } = session
  const isShared = (each: Queue | Stream) => isSecondProtocol(each, protocol)
  if (protocol === '' || !(route.queues.some(isShared) || route.streams?.some(isShared))) return
  const exchange = destinedExchange(destination)?.exchange
  if (exchange === undefined ? destinedQueue(destination) === undefined : !isDefaultExchange(state, exchange)) return
  const mayChange = ({ name }: Queue) => context.commandWork > 0 && may(state, session, 'configure', name)
  for (const queue of route.queues) if (mayChange(queue)) mergeQueueDefaults(context, queue, protocol)
  // The SDK has no default retention, so there is nothing to merge for streams.
  if (protocol === Protocol.sdk) return
  for (const stream of route.streams ?? [])
    if (context.commandWork > 0) liftDefaultRetention(state, session, stream, protocol)
}
