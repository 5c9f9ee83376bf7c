/**
 * Tracks the clients that can read a stream only while it has one partition or is not compacted. Rejects changes to the
 * stream that would lock those clients out.
 */
import { limits } from '../../../../wire/limits.ts'
import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import { READERS_PER_SESSION_MAX, REDIS_CLIENT_ACTIVE_MS } from '../../../../wire/redis/operations.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import { noSuchStream } from '../../routing/streams.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { Session, State, Stream } from '../../state/state.ts'
import { type CommandResult, invalid, isIn, limitExceeded, precondition } from '../result.ts'

/** The most clients and groups that an error lists by name when they prevent a change of their stream. */
const NAMED_MAX = 5

/**
 * Registers a reader of the stream: an AMQP consumer, or a Redis client that reads without a group. Changes to the
 * stream that would break the reader are then rejected, until `removeStreamReader` or the end of the session.
 */
export function addStreamReader({ state }: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { reader, name } = fields
  if (!isIn(reader, Number.MAX_SAFE_INTEGER) || typeof name !== 'string' || name.length > limits.nameBytesMax) {
    return invalid(`a reader needs a number above 0, and a name of up to ${limits.nameBytesMax} characters`)
  }
  if (typeof fields.stream !== 'string') return invalid('the stream name is not a string')
  const stream = state.streams.get(fields.stream)
  if (stream === undefined) return noSuchStream(fields.stream)
  session.streamReaders ??= new Map()
  if (session.streamReaders.size >= READERS_PER_SESSION_MAX) {
    return limitExceeded(`the session has ${READERS_PER_SESSION_MAX} readers of streams already`)
  }
  session.streamReaders.set(reader, { stream: stream.id, name })
  return undefined
}

export function removeStreamReader(_context: ApplyContext, session: Session, { reader }: Fields): CommandResult {
  if (typeof reader === 'number') session.streamReaders?.delete(reader)
  return undefined
}

/**
 * Rejects a second partition while Redis clients or AMQP consumers use the stream. Redis supports only streams with one
 * partition, and an AMQP consumer cannot resume at its offset in a stream with several.
 */
export function lockOutByPartitions(state: State, stream: Stream): Rejection | undefined {
  if (!state.rules.refusesLockOuts || stream.partitions.length > 1) return undefined
  const consumers = [...redisGroupsOf(state, stream), ...readersOf(state, stream), ...redisWritersOf(state, stream)]
  return lockOut(`more partitions in '${stream.name}'`, consumers)
}

/**
 * Rejects compaction while Redis clients or stream groups use the stream, because neither supports compacted streams.
 */
export function lockOutByCompaction(state: State, stream: Stream): Rejection | undefined {
  if (!state.rules.refusesLockOuts) return undefined
  state.workUnits += stream.groups.size
  const groups = Array.from(stream.groups, ({ queue }) => `the group '${queue.name}'`)
  const clients = [...readersOf(state, stream, Protocol.redis), ...redisWritersOf(state, stream)]
  return lockOut(`the compaction of '${stream.name}'`, [...redisGroupsOf(state, stream), ...groups, ...clients])
}

/** Describes the stream's registered readers for an error message. With `only`, just the readers of that protocol. */
function readersOf(state: State, { id }: Stream, only?: string): string[] {
  const readers: string[] = []
  for (const { streamReaders, name: connection, protocol } of state.sessions.values()) {
    state.workUnits += 1 + (streamReaders?.size ?? 0)
    if (only !== undefined && protocol !== only) continue
    for (const { stream, name } of streamReaders?.values() ?? []) {
      if (stream !== id) continue
      const isRedis = protocol === Protocol.redis
      readers.push(isRedis ? `the Redis client '${name}'` : `the AMQP consumer '${name}' of '${connection}'`)
    }
  }
  return readers
}

/** Unlike readers, writers need not register, because the machine applies each XADD and so sees them. */
function redisWritersOf({ timeMs }: State, { asKey }: Stream): string[] {
  if (asKey === undefined || asKey.activeUntilMs <= timeMs) return []
  return [`the Redis clients that have sent XADD in the last ${REDIS_CLIENT_ACTIVE_MS / 60_000} minutes`]
}

function redisGroupsOf(state: State, { redisGroups }: Stream): string[] {
  state.workUnits += redisGroups.size
  return Array.from(redisGroups.keys(), (name) => `the Redis group '${name}'`)
}

function lockOut(change: string, consumers: readonly string[]): Rejection | undefined {
  if (consumers.length === 0) return undefined
  const more = consumers.length > NAMED_MAX ? ` and ${consumers.length - NAMED_MAX} more` : ''
  return precondition(`${change} would lock out ${consumers.slice(0, NAMED_MAX).join(', ')}${more}`)
}
