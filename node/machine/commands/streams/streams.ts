/** Commands that create, change, bind and delete streams. */

import { limits } from '../../../../wire/limits.ts'
import { streamNameProblem } from '../../../../wire/model/names.ts'
import { type ProtocolDefaults, STREAM_DEFAULTS } from '../../../../wire/model/protocol-defaults.ts'
import { type AmqpDeclaration, queueSettingProblem } from '../../../../wire/model/queue-settings.ts'
import {
  notAStoreText,
  RETENTION_LIMITS,
  type RetentionLimits,
  retentionProblem,
} from '../../../../wire/model/stream.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import { releaseDedupIds } from '../../delivery/dedup.ts'
import { applyRetention, applyRetentionAndFilters } from '../../delivery/streams.ts'
import { clearKeyTtl } from '../../delivery/transient.ts'
import type { Fields, Value } from '../../entry/msgpack-reader.ts'
import { deletionRejection, releaseRefusedSources } from '../../lifecycle/dead-letter-targets.ts'
import { releaseObjects, startOffloading } from '../../lifecycle/offloading.ts'
import { deleteQueue } from '../../lifecycle/queues.ts'
import { endDeniedReads, endForbiddenSubscriptions, keepDenials } from '../../lifecycle/revocation.ts'
import { identityOf, limitsOf } from '../../queries/streams/streams.ts'
import { noSuchStream } from '../../routing/streams.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { markCreated } from '../../state/policies/pending.ts'
import { streamProtectionRejection } from '../../state/protection.ts'
import { quotaRejection, reservationRejection } from '../../state/quotas.ts'
import { type Retention, type Session, type State, Stream, setCompacted } from '../../state/state.ts'
import { recountStream, uncountStream } from '../../state/usage/streams.ts'
import { Partition } from '../../stream/partition.ts'
import {
  addDefaultBinding,
  isSecondProtocol,
  markChosen,
  mergedRetention,
  mergeRetention,
  readDefaults,
} from '../defaults.ts'
import { inUseRejection } from '../deletion/in-use.ts'
import { limitsRejection, messagesRejection, trimRejection } from '../deletion/protected-messages.ts'
import { foreignRejection } from '../deletion/protocol-use.ts'
import { hasPending, hasRecords, strictStreamRejection } from '../deletion/strict-deletion.ts'
import { endOverride } from '../overrides.ts'
import { type Command, type CommandResult, invalid, isIn, precondition } from '../result.ts'
import { bindStream, newBindings, problemOfPattern, unbindStream } from './bindings.ts'
import { offloadAfter } from './bucket.ts'
import { applyKeyLimits, keyLimitsOf, reservedBy } from './keys.ts'
import { lockOutByCompaction, lockOutByPartitions } from './readers.ts'

/**
 * Creates the stream, or extends it with a longer retention, more partitions and more bindings. A declaration never
 * shrinks a stream, so an instance of a service that starts with older settings cannot remove messages. With
 * `ifAbsent`, an existing stream keeps its settings. In both cases, settings that are only the defaults of another
 * protocol are replaced (defaults.ts).
 */
export function declareStream(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const { stream: name, partitions = 1, segmentBytes, bind: patterns = [], config = '' } = fields
  if (typeof name !== 'string') return invalid('the stream name is not a string')
  const problem = streamNameProblem(name) ?? retentionProblem(fields.retention)
  if (problem !== undefined) return invalid(problem)
  const badDeclaration = fields.amqp === undefined ? undefined : queueSettingProblem('amqp', fields.amqp)
  if (badDeclaration !== undefined) return invalid(badDeclaration)
  if (!isIn(partitions, limits.partitionsMax)) {
    return invalid(`partitions must be a whole number from 1 to ${limits.partitionsMax}`)
  }
  if (segmentBytes !== undefined && !isSegmentSize(segmentBytes)) {
    return invalid(`segmentBytes must be a whole number from ${limits.segmentBytesMin} to ${limits.segmentBytesMax}`)
  }
  const known = state.streams.get(name)
  const caller = readDefaults(state, fields.defaults, STREAM_DEFAULTS)
  if ('code' in caller) return caller
  if (known !== undefined && fields.ifAbsent === true) return joinStream(state, session, known, caller, fields)
  if (known !== undefined && fields.mustBeNew === true) return conflict(`the stream '${name}' exists already`)
  if (!isConfig(config)) return invalidConfig
  const added = newBindings(state, session, known, patterns)
  if ('code' in added) return added
  if (state.queues.has(name)) return precondition(`'${name}' is the name of a queue`)
  const nameConflict = known === undefined ? state.protocols.nameConflict(state, name) : undefined
  if (nameConflict !== undefined) return precondition(nameConflict)
  const keyLimits = keyLimitsOf(state, known, fields)
  if ('code' in keyLimits) return keyLimits
  const isCompacted = known === undefined ? fields.compacted === true : known.kind === 'compacted'
  const offloads = offloadAfter(state, known, fields, { name, isCompacted, maxKeys: keyLimits.maxKeys })
  if (typeof offloads !== 'boolean') return offloads
  const morePartitions = Math.max(0, partitions - (known?.partitions.length ?? 0))
  const most = clusterLimit(state, 'partitions')
  if (morePartitions > 0 && partitionCount(state) + morePartitions > most) {
    return atLimit(state, 'partitions', `all streams together would have more than ${most} partitions`)
  }
  const lockOut = known !== undefined && morePartitions > 0 ? lockOutByPartitions(state, known) : undefined
  if (lockOut !== undefined) return lockOut
  if (known === undefined && fields.compacted === true && (fields.retention as RetentionLimits).count !== undefined) {
    return noCount(name)
  }
  const reservation = { ...reservedBy(keyLimits), partitions }
  const excess =
    (known === undefined ? quotaRejection(state, session.user, 'queues') : undefined) ??
    reservationRejection(state, session.user, known, reservation) ??
    (known && declaredAgeRejection(state, known, caller, fields))
  if (excess !== undefined || fields.validateOnly === true) return excess

  const retention = retentionOf(fields.retention as RetentionLimits)
  const stream = known ?? addStream(state, new Stream(context.generateId(), name, session.user, retention))
  if (known === undefined) Object.assign(stream, { amqp: fields.amqp as AmqpDeclaration | undefined, config })
  if (known === undefined) stream.epoch = Math.max(0, Math.floor(state.wallMs))
  if (known === undefined && keyLimits.maxBytes === 0 && state.rules.mergesDefaults) {
    stream.defaults = { protocol: caller.protocol, names: fields.compacted === true ? ['binding'] : STREAM_DEFAULTS }
  }
  clearKeyTtl(state, stream)
  mergeRetention(state, stream, retention, caller.names, true)
  if ((patterns as string[]).includes(name) && !caller.names.includes('binding')) markChosen(stream, ['binding'])
  stream.segmentBytes = segmentBytes ?? stream.segmentBytes
  for (let i = 0; i < morePartitions; i++) stream.partitions.push(new Partition())
  state.streamTotals.partitions += morePartitions
  setCompacted(state, stream, isCompacted)
  if (offloads) startOffloading(state, stream)
  applyKeyLimits(stream, keyLimits)
  recountStream(state, stream)
  for (const pattern of added) bindStream(state, stream, pattern)
  if (known === undefined) endForbiddenSubscriptions(context, stream)
  else if (added.length > 0) endDeniedReads(context, stream)
  state.workUnits += applyRetentionAndFilters(context, stream)
  return undefined
}

/**
 * Applies a declaration with `ifAbsent` to an existing stream. If another protocol has created the stream, the declared
 * retention and binding are merged with that protocol's defaults. Otherwise nothing changes.
 */
function joinStream(
  state: State,
  session: Session,
  stream: Stream,
  caller: ProtocolDefaults,
  fields: Fields,
): CommandResult {
  if (!isSecondProtocol(stream, caller.protocol) || fields.validateOnly === true) return undefined
  const { bind, config = '' } = fields
  if (!isConfig(config)) return invalidConfig
  const protection = declaredAgeRejection(state, stream, caller, fields)
  if (protection !== undefined) return protection
  clearKeyTtl(state, stream)
  // Merge the retention only if neither the stream nor the declaration is compacted. A declaration does not change
  // whether a stream is compacted, and a compacted topic's retention would let an uncompacted stream grow forever.
  if (fields.compacted !== true && stream.kind !== 'compacted') {
    const isFirstConfig = stream.config === '' && config !== ''
    if (isFirstConfig) stream.config = config
    mergeRetention(state, stream, retentionOf(fields.retention as RetentionLimits), caller.names, isFirstConfig)
  }
  if (Array.isArray(bind) && bind.includes(stream.name)) addDefaultBinding(state, session, stream, caller.protocol)
  state.workUnits += applyRetention(state, stream)
  return undefined
}

/** A declaration may lower a default limit. The stored messages outlast a lower count or size, but not an age. */
function declaredAgeRejection(state: State, stream: Stream, { names }: ProtocolDefaults, fields: Fields) {
  return limitsRejection(state, stream, () => {
    const { ageMs } = mergedRetention(stream, retentionOf(fields.retention as RetentionLimits), names, false)
    return { retention: { ...stream.retention, ageMs } }
  })
}

function retentionRejection(state: State, stream: Stream, retention: Value): Rejection | undefined {
  return limitsRejection(state, stream, () => ({ retention: retentionOf(retention as RetentionLimits) }))
}

export const setRetention = onStream((context, stream, _session, { retention }) =>
  changeRetention(context, stream, retention, []),
)

/**
 * Replaces the stream's retention. From now on its limits count as chosen by a user, so that no other protocol's
 * declaration replaces them, except for unchanged limits that `defaults` lists.
 */
function changeRetention(
  context: ApplyContext,
  stream: Stream,
  retention: Value,
  defaults: readonly string[],
): CommandResult {
  const { state } = context
  const problem = retentionProblem(retention)
  if (problem !== undefined) return invalid(problem)
  if (stream.kind === 'store') return fixedRetention(stream.name)
  if (stream.kind === 'compacted' && (retention as RetentionLimits).count !== undefined) return noCount(stream.name)
  const protection = retentionRejection(state, stream, retention)
  if (protection !== undefined) return protection
  clearKeyTtl(state, stream)
  const previous = stream.retention
  for (const partition of stream.partitions) partition.grace = undefined
  stream.retention = retentionOf(retention as RetentionLimits)
  markChosen(
    stream,
    RETENTION_LIMITS.filter((limit) => !defaults.includes(limit) || stream.retention[limit] !== previous[limit]),
  )
  state.workUnits += applyRetentionAndFilters(context, stream)
  return undefined
}

export const configureStream = onStream((context, stream, _session, fields) => {
  const caller = readDefaults(context.state, fields.defaults, STREAM_DEFAULTS)
  if ('code' in caller) return caller
  const { config, formerConfig } = fields
  const { name, partitions } = stream
  const isCompacted = fields.compacted === true
  const problem = retentionProblem(fields.retention)
  if (problem !== undefined) return invalid(problem)
  if (!isConfig(config)) return invalidConfig
  if (formerConfig !== stream.config) return conflict(`the settings of '${name}' have changed meanwhile`)
  if (isCompacted && (fields.retention as RetentionLimits).count !== undefined) return noCount(name)
  if (stream.offload && fields.offload === false)
    return precondition(`the offloading of '${name}' cannot be turned off`)
  const offloads = offloadAfter(context.state, stream, fields, { name, isCompacted, maxKeys: stream.maxKeys })
  if (typeof offloads !== 'boolean') return offloads
  if (isCompacted !== (stream.kind === 'compacted')) {
    const lockOut = isCompacted ? lockOutByCompaction(context.state, stream) : undefined
    const refusal = lockOut ?? kindChangeRejection(context.state, stream)
    if (refusal !== undefined) return refusal
  }
  if (stream.kind === 'store') return fixedRetention(name)
  const protection =
    isCompacted && stream.kind !== 'compacted'
      ? messagesRejection(context.state, stream)
      : retentionRejection(context.state, stream, fields.retention)
  if (protection !== undefined || fields.validateOnly === true) return protection
  // Cancel the cleaner's current pass only if the settings differ, since tools reapply the same configs often.
  if (config !== stream.config || isCompacted !== (stream.kind === 'compacted'))
    for (const { cleaning } of partitions) if (cleaning !== undefined) cleaning.revision++
  if (isCompacted !== (stream.kind === 'compacted')) {
    setCompacted(context.state, stream, isCompacted)
    context.state.timers.stop(stream.ageCheck)
  }
  if (offloads) startOffloading(context.state, stream)
  const rejection = changeRetention(context, stream, fields.retention, isCompacted ? [] : caller.names)
  if (rejection === undefined) stream.config = config
  return rejection
})

function kindChangeRejection({ rules }: State, stream: Stream): Rejection | undefined {
  const { name, partitions, groups, maxKeys, delayed } = stream
  const hasRows = partitions.some(
    (each) => each.first < each.next || (each.compacted?.rows.size ?? 0) + each.openSpans > 0,
  )
  if (!rules.cleansSegments) {
    if (!hasRows && groups.size + maxKeys + delayed === 0) return undefined
    return precondition(`'${name}' has messages, groups or keys, so its compaction cannot be turned on or off`)
  }
  if (maxKeys > 0) return precondition(`'${name}' keeps its keys, so its compaction cannot be turned on or off`)
  if (stream.kind === 'plain' && hasRows && partitions[0]!.lastId !== undefined)
    return precondition(`the messages of '${name}' have ids of Redis, so it cannot be compacted`)
  if (partitions.every(({ unmigrated }) => unmigrated === undefined)) return undefined
  return precondition(`'${name}' is still being migrated to segments after an upgrade; try again later`)
}

export const growStream = onStream((context, { name, partitions, retention, defaults }, session, fields) => {
  if (typeof fields.partitions === 'number' && fields.partitions <= partitions.length) {
    return conflict(`the stream '${name}' has ${partitions.length} partitions already`)
  }
  return declareStream(context, session, {
    stream: name,
    partitions: fields.partitions ?? null,
    retention: { ...limitsOf(retention) },
    defaults: defaults && { ...defaults },
    validateOnly: fields.validateOnly === true,
  })
})

export const trimStream = onStream((context, stream, session, fields) => {
  const { state } = context
  const { name, partitions } = stream
  const partition = typeof fields.partition === 'number' ? partitions[fields.partition] : undefined
  if (partition === undefined) return { code: 'NotFound', message: `the stream '${name}' has no such partition` }
  if (stream.kind === 'store') return precondition(`'${name}' has the retention 'latest', so only keys can be deleted`)
  const { offset = partition.next } = fields
  if (!Number.isSafeInteger(offset) || (offset as number) < 0 || (offset as number) > partition.next) {
    return { code: 'OffsetGone', message: `the offset must be a whole number from 0 to ${partition.next}` }
  }
  const rejection =
    trimRejection(state, stream, partition, offset as number) ?? foreignRejection(state, session, stream)
  if (rejection !== undefined) return rejection
  const { compacted } = partition
  state.streamTotals.count(partition, -1)
  // In a compacted partition, the trim stops before messages whose Kafka transactions may still be open.
  if (compacted === undefined) partition.trim(offset as number)
  else
    compacted.first = Math.max(
      compacted.first,
      Math.min(offset as number, compacted.oldestPending?.offset ?? partition.next),
    )
  state.streamTotals.count(partition, 1)
  state.workUnits += applyRetention(state, stream)
  context.markChanged(stream)
  return { result: { first: (compacted ?? partition).first } }
})

export const addStreamBinding = onStream((context, stream, session, { pattern }) => {
  const { state } = context
  const added = newBindings(state, session, stream, [pattern])
  if ('code' in added) return added
  for (const each of added) bindStream(state, stream, each)
  endDeniedReads(context, stream)
  if (pattern === stream.name) markChosen(stream, ['binding'])
  return undefined
})

export const removeStreamBinding = onStream(({ state }, stream, _session, { pattern }) => {
  const problem = problemOfPattern(pattern)
  if (problem !== undefined) return invalid(problem)
  unbindStream(state, stream, pattern as string)
  if (pattern === stream.name) markChosen(stream, ['binding'])
  return undefined
})

/** Deletes the stream together with its groups. Deleting a stream that does not exist succeeds. */
export function deleteStream(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const { stream: name, ifEmpty } = fields
  const problem = typeof name === 'string' ? streamNameProblem(name) : 'the stream name is not a string'
  if (problem !== undefined) return invalid(problem)
  const stream = state.streams.get(name as string)
  if (stream === undefined) return undefined
  const protection = streamProtectionRejection(state, stream) ?? foreignRejection(state, session, stream)
  if (protection !== undefined) return protection
  if (fields.ifLatest === true && stream.kind !== 'store') return precondition(notAStoreText(stream.name))
  if (
    ifEmpty === true &&
    (hasPending(state, stream) ||
      (!isStillEmpty(stream, fields.emptyAt) && stream.partitions.some((each) => hasRecords(state, each))))
  ) {
    return precondition(`the stream '${stream.name}' has messages`)
  }
  if (fields.strict === true && state.rules.deletesStrictly) {
    for (const { streamReaders } of state.sessions.values()) state.workUnits += 1 + (streamReaders?.size ?? 0)
    const inUse = strictStreamRejection(state, stream)
    if (inUse !== undefined) return inUse
    const [group] = [...stream.groups].map(({ queue }) => queue.name).sort()
    if (group !== undefined) return precondition(`the stream '${stream.name}' has the group '${group}'`)
  }
  const queues = [...stream.groups].map(({ queue }) => queue)
  state.workUnits += stream.bindings.size + stream.partitions.length + queues.length + stream.redisGroups.size
  const rejection = streamDeletionRejection(state, stream) ?? inUseRejection(state, stream, fields)
  if (rejection !== undefined) return rejection
  state.streamDeadLetters.clear(stream.id)
  for (const queue of queues) deleteQueue(state, queue)
  if (fields.strict !== true) for (const queue of queues) endOverride(state, session, queue)
  releaseRefusedSources(state, stream)
  state.workUnits += state.exchanges.countTo(stream)
  if (state.exchanges.countTo(stream) > 0) state.routes.clear()
  state.exchanges.forget(stream)
  state.protocols.beforeDeletion(state, stream)
  for (const pattern of stream.bindings.keys()) unbindStream(state, stream, pattern)
  state.streams.delete(stream.name)
  state.exchanges.deniedReach.clear()
  keepDenials(state, stream)
  releaseObjects(state, stream)
  state.streamTotals.partitions -= stream.partitions.length
  state.users.queues.add(stream.creator, -1)
  state.workUnits += uncountStream(state, stream)
  for (const partition of stream.partitions) {
    state.streamTotals.count(partition, -1)
    state.streamTotals.countCompacted(stream, partition.compacted, -1)
  }
  state.streamTotals.delayedRanges -= stream.delays.machine.ranges.size + stream.delays.wall.ranges.size
  state.streamTotals.delayedBytes -= stream.delayedSums.keyed.bytes + stream.delayedSums.keyless.bytes
  state.timers.stop(stream.ageCheck)
  clearKeyTtl(state, stream)
  state.timers.stop(stream.delays.machine.timer)
  state.clockTimers.stop(stream.delays.wall.timer)
  releaseDedupIds(state, stream)
  context.markChanged(stream)
  return undefined
}

/** Rejects the deletion while other queues send their dead letters to the stream or to one of its groups. */
export function streamDeletionRejection(state: State, stream: Stream): Rejection | undefined {
  const ofGroup = [...stream.groups]
    .map(({ queue }) => deletionRejection(state, queue))
    .find((each) => each !== undefined)
  // The stream's own groups do not prevent its deletion, since they are deleted with it.
  const own = Array.from(stream.groups, ({ queue }) => queue).filter(
    ({ settings }) => settings.deadLetter === stream.name,
  )
  return ofGroup ?? deletionRejection(state, stream, own)
}

export function onStream(
  command: (context: ApplyContext, stream: Stream, session: Session, fields: Fields) => CommandResult,
): Command {
  return (context, session, fields) => {
    if (typeof fields.stream !== 'string') return invalid('the stream name is not a string')
    const stream = context.state.streams.get(fields.stream)
    return stream === undefined ? noSuchStream(fields.stream) : command(context, stream, session, fields)
  }
}

const invalidConfig = invalid(`the settings must be a text of up to ${limits.streamConfigCharsMax} characters`)

function isConfig(config: Value): config is string {
  return typeof config === 'string' && config.length <= limits.streamConfigCharsMax
}

function conflict(message: string): Rejection {
  return { code: 'Conflict', message }
}

function fixedRetention(name: string): Rejection {
  return precondition(`'${name}' has the retention 'latest', which cannot change`)
}

function noCount(name: string): Rejection {
  return precondition(`'${name}' is compacted, so its retention cannot have a count`)
}

function isSegmentSize(bytes: Value): bytes is number {
  return isIn(bytes, limits.segmentBytesMax) && bytes >= limits.segmentBytesMin
}

function addStream(state: State, stream: Stream): Stream {
  state.streams.set(stream.name, stream)
  state.exchanges.deniedReach.clear()
  state.protocols.afterCreation(state, stream)
  markCreated(state, stream.name)
  state.users.queues.add(stream.creator, 1)
  return stream
}

export function partitionCount(state: State): number {
  // Earlier machine versions looped over all streams here. Under their rules, that loop must still count as work.
  if (!state.rules.hasClusterLimits) state.workUnits += state.streams.size
  return state.streamTotals.partitions
}

function retentionOf(limits: RetentionLimits): Retention {
  const none = Number.POSITIVE_INFINITY
  return { ageMs: limits.ageMs ?? none, bytes: limits.bytes ?? none, count: limits.count ?? none }
}

/**
 * Whether a compacted stream is still empty. `emptyAt` has the stream's identity and the sum of its end offsets, taken
 * when a node scanned the segments and found no value.
 */
function isStillEmpty(stream: Stream, emptyAt: Value): boolean {
  const { partitions } = stream
  if (!partitions[0]!.cleaning?.isActive || !Array.isArray(emptyAt)) return false
  return emptyAt[0] === identityOf(stream) && emptyAt[1] === partitions.reduce((sum, { next }) => sum + next, 0)
}
