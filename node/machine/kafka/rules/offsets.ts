/**
 * The committed offsets of Kafka groups: the state machine's side of OffsetCommit and OffsetDelete. Commits are fenced
 * here, so a member of a previous generation cannot overwrite an offset.
 */

import { limits } from '../../../../wire/limits.ts'
import {
  type MemberIdentity,
  memberRejection,
  type PartitionOffset,
  staleEpoch,
  staleGeneration,
  unknownMemberRejection,
} from '../../../../wire/model/consumer-group.ts'
import { partitionIdOf } from '../../../../wire/model/kafka/group-assignment.ts'
import { streamNameProblem } from '../../../../wire/model/names.ts'
import { OFFSETS_KEPT_MS } from '../../base/constants.ts'
import { UserTally } from '../../base/tally.ts'
import { invalid, isIn, limitRejection } from '../../commands/result.ts'
import type { Fields, Value } from '../../entry/msgpack-reader.ts'
import { deny } from '../../routing/authorize.ts'
import { noSuchStream } from '../../routing/streams.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { protectionRejection } from '../../state/protection.ts'
import { quotaRejection } from '../../state/quotas.ts'
import { currentAttachment, type Session, type State, type Stream } from '../../state/state.ts'
import { advanced, type GroupProgress, missedAt, NO_PROGRESS } from '../../stream/group-progress.ts'
import type { KafkaGroup } from '../state/groups.ts'
import { groupNamed, kafkaOf } from '../state/kafka.ts'
import { isInteger, isListOfMaps, readIdentity } from './group-fields.ts'
import { addKafkaGroup, excessOfCharacters, excessOfGroups, existingGroup, resetTimer } from './group-lifecycle.ts'

/** `streamId` distinguishes the stream from a later stream with the same name. */
export interface CommittedOffset extends PartitionOffset {
  readonly streamId: number
}

interface Commit {
  readonly group: string
  readonly offsets: CommittedOffset[]
}

export function offsetCommit(context: ApplyContext, session: Session, fields: Fields): Rejection | undefined {
  const { state } = context
  const { retentionMs = OFFSETS_KEPT_MS } = fields
  const commit = checkCommit(state, session, fields, false)
  if ('code' in commit) return commit
  if (!isIn(retentionMs, limits.ttlMsMax)) return invalid(`retentionMs must be from 1 to ${limits.ttlMsMax}`)
  const reset = state.rules.reportsAllProtocols ? resetOf(state, commit.group, fields) : undefined
  if (reset !== undefined) {
    const [to, { user }] = [currentAttachment(session)!, session]
    context.afterOutcome = [{ type: 'audited', to, user, action: 'seekGroup', subject: commit.group, ...reset }]
  }
  storeOffsets(context, commit.group, commit.offsets, session.user, retentionMs)
  const group = groupNamed(state, commit.group)
  if (group === undefined || commit.offsets.length === 0) return undefined
  const member = group.members.get(fields.member as string)
  if (member === undefined) resetTimer(state, group)
  else member.heardMs = state.timeMs
  return undefined
}

/**
 * Validates the fields `{ group, generation, member, instance, offsets }` of an OffsetCommit or TxnOffsetCommit: checks
 * generation and membership, the session's permissions, and the limits. Changes nothing. Unlike OffsetCommit,
 * TxnOffsetCommit is allowed while the group waits for assignments, and need not name a member.
 */
export function checkCommit(state: State, session: Session, fields: Fields, isTransaction = true): Commit | Rejection {
  const identity = readIdentity(state, session, fields)
  if ('code' in identity) return identity
  const { generation } = fields
  if (!isInteger(generation)) return invalid('the generation is not a whole number')
  const offsets = readOffsets(state, session, fields.offsets)
  if ('code' in offsets) return offsets
  const group = groupNamed(state, identity.group)
  if (group === undefined && generation >= 0) return staleGeneration(group)
  const isAnonymous = identity.member === '' && identity.instance === undefined
  const needsNoMember = generation < 0 && ((group?.state ?? 'empty') === 'empty' || (isTransaction && isAnonymous))
  const rejection = needsNoMember ? undefined : committerRejection(group, identity, generation, offsets)
  if (rejection !== undefined) return rejection
  if (group?.state === 'syncing' && !isTransaction) {
    return { code: 'Rebalancing', message: 'the consumer group waits for its assignments' }
  }
  const commit = { group: identity.group, offsets }
  return excessOfCommits(state, session.user, [commit]) ?? commit
}

/**
 * Rejects an offset commit from an unknown or outdated member. In a group of the type `consumer`, a member's epoch can
 * change while it consumes. So an older epoch is accepted if the member has owned the partitions ever since that epoch.
 */
function committerRejection(
  group: KafkaGroup | undefined,
  identity: MemberIdentity,
  epoch: number,
  offsets: readonly CommittedOffset[],
): Rejection | undefined {
  if (group?.assignment === undefined) return memberRejection(group, identity, epoch)
  const rejection = unknownMemberRejection(group, identity)
  if (rejection !== undefined) return rejection
  const membership = group.members.get(identity.member)!.membership!
  const wasOwned = ({ streamId, partition }: CommittedOffset) => {
    const id = partitionIdOf(streamId, partition)
    return (membership.assigned.get(id) ?? membership.revoking.get(id) ?? Number.POSITIVE_INFINITY) <= epoch
  }
  const isValid = epoch === membership.epoch || (epoch < membership.epoch && offsets.every(wasOwned))
  return isValid && !membership.isAway ? undefined : staleEpoch(membership)
}

/**
 * Stores offsets that `checkCommit` has accepted, in this entry or an earlier one, and skips the streams that were
 * deleted since. If the group does not exist, it is created and counts toward the quota of `creator`. The caller must
 * check the limits (`excessOfCommits`).
 */
export function storeOffsets(
  { state }: ApplyContext,
  name: string,
  offsets: readonly CommittedOffset[],
  creator = '',
  retentionMs = OFFSETS_KEPT_MS,
): void {
  state.workUnits += offsets.length
  const current = currentOf(state, offsets)
  if (current.length === 0) return
  const group = groupNamed(state, name) ?? addKafkaGroup(state, name, creator)
  const { consumerGroups } = kafkaOf(state)
  for (const offset of current) consumerGroups.setOffset(group, offset, progressAfter(state, group, offset))
  // The offsets of a group expire together, so only a commit that replaces all of them may shorten the retention.
  if (retentionMs >= group.retentionMs || countOffsets(state, group) === current.length) group.retentionMs = retentionMs
  group.usedMs = state.timeMs
  if (group.size === 0) resetTimer(state, group)
}

/**
 * Returns the group's counts of read and missed messages after a commit. The cluster does not know where a group
 * started to read, so the counts begin at the group's first commit.
 */
function progressAfter(state: State, group: KafkaGroup, commit: PartitionOffset): GroupProgress {
  if (!state.rules.reportsAllProtocols) return NO_PROGRESS
  const partition = state.streams.get(commit.stream)!.partitions[commit.partition]!
  const { offset = -1, progress = NO_PROGRESS } = group.offsets.get(commit.stream)?.get(commit.partition) ?? {}
  const isForward = offset >= 0 && commit.offset > offset
  const read = isForward ? partition.countFrom(offset) - partition.countFrom(commit.offset) : 0
  return advanced(partition, progress, offset, read)
}

/**
 * Deletes the committed offset of one partition. Its counts of read and missed messages move to another partition, so
 * that the stream's totals do not drop. Prometheus would take a drop as a counter reset, and report the remaining count
 * as new losses.
 */
function deleteOffset(state: State, group: KafkaGroup, stream: string, number: number): void {
  const deleted = group.offsets.get(stream)?.get(number)
  kafkaOf(state).consumerGroups.deleteOffset(group, stream, number)
  const [other] = group.offsets.get(stream)?.values() ?? []
  if (deleted === undefined || other === undefined || !state.rules.reportsAllProtocols) return
  const missed = missedAt(state.streams.get(stream)!.partitions[number]!, deleted.progress, deleted.offset)
  const { progress } = other
  other.progress = { ...progress, read: progress.read + deleted.progress.read, missed: progress.missed + missed }
}

export function offsetDelete({ state }: ApplyContext, session: Session, fields: Fields): Rejection | undefined {
  const group = existingGroup(state, session, fields)
  if ('code' in group) return group
  const protection = protectionRejection(state, group)
  if (protection !== undefined) return protection
  const { partitions } = fields
  if (!isListOfMaps(partitions, limits.partitionsMax)) return tooManyPartitions()
  state.workUnits += partitions.length
  for (const each of partitions) {
    const stream = streamOf(state, session, each)
    if ('code' in stream) return stream
  }
  if (fields.generation !== group.generation) return staleGeneration(group)
  for (const { stream, partition } of partitions) deleteOffset(state, group, stream as string, partition as number)
  resetTimer(state, group)
  return undefined
}

/** Deletes all groups' offsets in a deleted stream, so that a later stream with the same name starts without any. */
export function forgetOffsetsOf(state: State, { name }: Stream): void {
  const { consumerGroups } = kafkaOf(state)
  state.workUnits += consumerGroups.byName.size
  for (const group of consumerGroups.byName.values()) {
    if (!group.offsets.has(name)) continue
    state.workUnits += consumerGroups.deleteOffsetsOf(group, name)
    if (group.size === 0) resetTimer(state, group)
  }
}

/** Validates the offsets of a commit. If a partition is listed several times, its last offset wins. */
function readOffsets(state: State, session: Session, value: Value): CommittedOffset[] | Rejection {
  if (!isListOfMaps(value, limits.partitionsMax)) return tooManyPartitions()
  state.workUnits += value.length
  const offsets = new Map<string, CommittedOffset>()
  for (const fields of value) {
    const stream = streamOf(state, session, fields)
    if ('code' in stream) return stream
    const { offset, metadata } = fields
    if (!isInteger(offset) || typeof metadata !== 'string') {
      return invalid('an offset must be a whole number, and its metadata a string')
    }
    if (metadata.length > limits.offsetMetadataCharactersMax) {
      const message = `the metadata of an offset has more than ${limits.offsetMetadataCharactersMax} characters`
      return { code: 'PayloadTooLarge', message }
    }
    // Adding 0 turns -0 into 0, which is how a checkpoint would restore it.
    const numbers = { streamId: stream.id, partition: (fields.partition as number) + 0, offset: offset + 0 }
    offsets.set(`${stream.id} ${numbers.partition}`, { stream: stream.name, ...numbers, metadata })
  }
  return [...offsets.values()]
}

function streamOf(state: State, session: Session, { stream: name, partition }: Fields): Stream | Rejection {
  if (typeof name !== 'string' || !isInteger(partition)) return invalid('an offset names no stream or no partition')
  const stream = state.streams.get(name)
  const problem = stream === undefined ? streamNameProblem(name) : undefined
  const rejection = problem === undefined ? deny(state, session, 'read stream', name) : invalid(problem)
  if (rejection !== undefined || stream === undefined) return rejection ?? noSuchStream(name)
  if (partition >= 0 && partition < stream.partitions.length) return stream
  return { code: 'NotFound', message: `the stream '${name}' has no partition ${partition}` }
}

/** Returns a rejection if storing these commits together would exceed a limit. Each commit is for a different group. */
export function excessOfCommits(state: State, user: string, commits: readonly Commit[]): Rejection | undefined {
  const { consumerGroups } = kafkaOf(state)
  let [addedGroups, addedOffsets, addedCharacters] = [0, 0, 0]
  const addedByCreator = new UserTally()
  for (const commit of commits) {
    const [group, offsets] = [consumerGroups.byName.get(commit.group), currentOf(state, commit.offsets)]
    if (group === undefined && offsets.length > 0) addedGroups++
    let characters = 0
    for (const { stream, partition, metadata } of offsets) {
      const previous = group?.offsets.get(stream)?.get(partition)
      if (previous === undefined) addedOffsets++
      if (previous === undefined) addedByCreator.add(group?.creator ?? user, 1)
      characters += metadata.length - (previous?.metadata.length ?? 0)
    }
    addedCharacters += characters
    const rejection = excessOfCharacters(state, user, group, characters, addedCharacters)
    if (rejection !== undefined) return rejection
  }
  for (const [creator, count] of [...addedByCreator, ...addedByCreator.byPrincipal]) {
    const rejection = quotaRejection(state, creator, 'committedOffsets', count)
    if (rejection !== undefined) return rejection
  }
  return (
    excessOfGroups(state, user, addedGroups) ??
    limitRejection(state, 'committedOffsets', consumerGroups.offsets, addedOffsets, 'committed offsets')
  )
}

/** Filters out the offsets whose stream was deleted, or deleted and created again, after the commit was checked. */
function currentOf({ streams }: State, offsets: readonly CommittedOffset[]): CommittedOffset[] {
  return offsets.filter(({ stream, streamId }) => streams.get(stream)?.id === streamId)
}

function countOffsets(state: State, { offsets }: KafkaGroup): number {
  state.workUnits += offsets.size
  return [...offsets.values()].reduce((sum, { size }) => sum + size, 0)
}

function tooManyPartitions(): Rejection {
  return invalid(`the partitions must be a list of up to ${limits.partitionsMax}`)
}

/**
 * Builds the audit record for an offset commit from a client that is not a member of the Kafka group. Admin tools reset
 * offsets with such commits. But consumers that assign their own partitions also use them for normal progress, so a
 * commit that only moves forward is marked as routine.
 */
function resetOf(state: State, name: string, { generation, offsets }: Fields) {
  const group = groupNamed(state, name)
  if (group === undefined || typeof generation !== 'number' || generation >= 0) return undefined
  if (!isListOfMaps(offsets, limits.partitionsMax)) return undefined
  const moves = offsets.flatMap(({ stream, partition, offset: to }) => {
    const from = group.offsets.get(stream as string)?.get(partition as number)?.offset
    return from === undefined || typeof to !== 'number' || to === from ? [] : [{ stream, partition, from, to }]
  })
  const rewind = moves.find(({ from, to }) => to < from)
  const shown = rewind ?? moves[0]
  if (shown === undefined) return undefined
  const others = moves.length > 1 ? `, and ${moves.length - 1} more` : ''
  const detail = `stream '${shown.stream}', partition ${shown.partition} from ${shown.from} to ${shown.to}${others}`
  return { detail, limit: rewind === undefined ? 'routine' : 'frequent' } as const
}
