/** OffsetCommit, OffsetFetch and OffsetDelete. */

import { MeshError } from '../../../../wire/errors.ts'
import { limits } from '../../../../wire/limits.ts'
import {
  isClassic,
  type KafkaGroupView,
  type MemberIdentity,
  type PartitionOffset,
} from '../../../../wire/model/consumer-group.ts'
import { decodeName } from '../../../../wire/model/name-escape.ts'
import { ByteReader, DecodeError } from '../../../record-batches/bytes.ts'
import type { Request } from '../codec/types.ts'
import { attempt, Code, KafkaError, type Translation } from '../errors.ts'
import { auditRejection } from '../reporting.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { commandParts, mapInSlices } from '../slices.ts'
import { findStream, streamNameOf, topicOf } from '../topics/names.ts'
import { codeOf, currentGroup, groupErrors, groupNameOf, identityOf, permittedGroup, send } from './commands.ts'

/** The first versions of OffsetFetch with an error code for the whole group, and with several groups in one request. */
const GROUP_ERROR_FROM = 2
const GROUPS_FROM = 8
/** The first version of OffsetCommit for members with `group.protocol=consumer`. */
const MEMBER_EPOCH_FROM = 9
const NO_OFFSET = { offset: -1, metadata: '' }

export const commitErrors: Translation = {
  ...groupErrors,
  NotFound: Code.unknownTopicOrPartition,
  PayloadTooLarge: Code.invalidCommitOffsetSize,
  LimitExceeded: Code.invalidCommitOffsetSize,
}

interface Topic<Partition> {
  readonly name: string
  readonly partitions: readonly Partition[]
}

/** A requested partition after its lookup: with `stream` if it was found, and otherwise with `errorCode`. */
type Found<Requested> = Requested & { readonly stream?: string; readonly errorCode?: Code }

/** The content of an OffsetCommit or TxnOffsetCommit, in the form of the cluster's commands. */
type Commit = MemberIdentity & { readonly generation: number; readonly offsets: readonly PartitionOffset[] }

export const offsetCommit: Handler<'OffsetCommit'> = (request, context) => {
  const { retentionTimeMs } = request
  const retentionMs = retentionTimeMs > 0 ? Math.min(retentionTimeMs, limits.ttlMsMax) : undefined
  return commit(request, context, commitErrors, async (each) => {
    const hasEpoch = () => {
      const member = context.view.consumerGroup(each.group)?.members.get(each.member)
      return member !== undefined && !isClassic(member)
    }
    const knowsEpochs = context.version >= MEMBER_EPOCH_FROM
    if (!knowsEpochs && hasEpoch()) throw new KafkaError(Code.unsupportedVersion, 'the request has no member epoch')
    try {
      await send(context, { type: 'commitOffsets', ...each, retentionMs })
    } catch (error) {
      if (!knowsEpochs || !(error instanceof MeshError) || error.code !== 'StaleGeneration') throw error
      if (context.view.consumerGroup(each.group) === undefined)
        throw new KafkaError(Code.groupIdNotFound, 'there is no such group')
      throw hasEpoch() ? new KafkaError(Code.staleMemberEpoch, error.message) : error
    }
  })
}

/**
 * Serves OffsetCommit and TxnOffsetCommit. The offsets of the valid partitions are committed in atomic parts of up to
 * `limits.partitionsMax`. If one part fails, all these partitions get its error, and the client commits them again.
 */
export async function commit(
  request: Omit<Request<'OffsetCommit'>, 'retentionTimeMs'>,
  context: RequestContext,
  translation: Translation,
  store: (commit: Commit) => Promise<void>,
) {
  let topics: readonly Topic<Found<{ readonly partitionIndex: number; readonly rejection?: Code | undefined }>>[] =
    request.topics
  const shared = await codeOf(async () => {
    const identity = identityOf(context, request)
    const checked = request.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((each) => ({ ...each, rejection: rejectionOf(each) })),
    }))
    const found = await findAll(context, checked)
    topics = found
    const offsets = new Map<string, PartitionOffset>()
    for (const each of found.flatMap(({ partitions }) => partitions)) {
      const { stream, partitionIndex: partition, committedOffset: offset, committedMetadata } = each
      if (stream === undefined || each.rejection !== undefined) continue
      offsets.set(`${partition} ${stream}`, { stream, partition, offset, metadata: committedMetadata ?? '' })
    }
    for (const part of commandParts([...offsets.values()]))
      await store({ ...identity, generation: request.generationIdOrMemberEpoch, offsets: part })
  }, translation)
  return {
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, errorCode, rejection }) => {
        return { partitionIndex, errorCode: errorCode ?? (shared || rejection) }
      }),
    })),
  }
}

export const offsetFetch: Handler<'OffsetFetch'> = async (request, context) => {
  const fetch = ({ groupId, topics, memberId, memberEpoch }: Request<'OffsetFetch'>['groups'][number]) =>
    attempt(async () => {
      const name = groupNameOf(groupId)
      // The group is read after catching up with the leader. A replica that lags could return an old offset or none,
      // and the client would reread or skip records.
      const group = name === undefined ? undefined : await currentGroup(context, groupId)
      if (group?.assignment !== undefined) checkFetcher(group, memberId, memberEpoch)
      const { view } = context
      const isUnstable = (stream: string, partition: number) =>
        request.requireStable && name !== undefined && view.isCommitting(name, stream, partition) === true
      return { topics: await committedOf(context, group, topics, isUnstable) }
    }, groupErrors)
  if (context.version >= GROUPS_FROM) {
    const requested = [...new Map(request.groups.map((each) => [each.groupId, each])).values()]
    return {
      groups: await mapInSlices(requested, async (each) => ({ groupId: each.groupId, ...(await fetch(each)) })),
    }
  }
  const fetched = await fetch({ ...request, memberId: null, memberEpoch: -1 })
  if (context.version >= GROUP_ERROR_FROM || !('errorCode' in fetched)) return fetched
  const topics = request.topics?.map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, committedOffset: -1, ...fetched })),
  }))
  return { topics }
}

/** Throws KafkaError if an OffsetFetch names an unknown member or a wrong epoch. Naming no member is allowed. */
function checkFetcher({ members }: KafkaGroupView, id: string | null, epoch: number): void {
  if (!id && epoch < 0) return
  const member = members.get(id ?? '')
  if (member === undefined) throw new KafkaError(Code.unknownMemberId, 'the consumer group has no such member')
  if (member.membership!.epoch === epoch) return
  throw new KafkaError(
    isClassic(member) ? Code.illegalGeneration : Code.staleMemberEpoch,
    'the member has another epoch',
  )
}

/** As in Kafka, the offsets of a topic cannot be deleted while a member subscribes to the topic. */
export const offsetDelete: Handler<'OffsetDelete'> = (request, context) =>
  attempt(
    async () => {
      const name = permittedGroup(context, request.groupId, 'configure')
      await context.catchUp()
      const found = await findAll(context, request.topics)
      // Check the permission again, since it may have been revoked during the awaits above. The group would then
      // wrongly appear to be missing.
      const group = context.view.consumerGroup(permittedGroup(context, request.groupId, 'configure'))
      if (group === undefined) {
        auditRejection(context, name, 'NotFound')
        throw new KafkaError(Code.groupIdNotFound, 'there is no such group')
      }
      const subscribed = subscriptionsOf(group)
      const deleted = new Map<string, Pick<PartitionOffset, 'stream' | 'partition'>>()
      const topics = found.map(({ name: topic, partitions }) => ({
        name: topic,
        partitions: partitions.map(({ partitionIndex, stream, errorCode }) => {
          if (stream === undefined) return { partitionIndex, errorCode }
          if (subscribed?.has(topic) !== false) return { partitionIndex, errorCode: Code.groupSubscribedToTopic }
          deleted.set(`${partitionIndex} ${stream}`, { stream, partition: partitionIndex })
          return { partitionIndex }
        }),
      }))
      const { generation } = group
      for (const partitions of commandParts([...deleted.values()]))
        await send(context, { type: 'deleteOffsets', group: name, generation, partitions })
      return { topics }
    },
    // `StaleGeneration` and `NotFound` mean that the group or a topic has changed since the replica was read. They map
    // to a code that makes the client try again.
    { ...groupErrors, StaleGeneration: Code.coordinatorLoadInProgress, NotFound: Code.coordinatorLoadInProgress },
  )

function rejectionOf(requested: {
  readonly committedOffset: number
  readonly committedMetadata: string | null
}): Code | undefined {
  if ((requested.committedMetadata?.length ?? 0) > limits.offsetMetadataCharactersMax)
    return Code.offsetMetadataTooLarge
  return Number.isSafeInteger(requested.committedOffset) ? undefined : Code.offsetOutOfRange
}

/** Looks up the partitions of a request. A partition whose stream fails the test `may` gets an authorization error. */
export function findAll<Requested extends { readonly partitionIndex: number }>(
  context: RequestContext,
  topics: readonly Topic<Requested>[],
  may = (stream: string) => context.may('read stream', stream),
): Promise<Topic<Found<Requested>>[]> {
  const find = async (topic: string, requested: Requested): Promise<Found<Requested>> => {
    const named = async () => {
      const { name } = await findStream(context, topic, requested.partitionIndex)
      if (may(name)) return { stream: name }
      auditRejection(context, name, 'Forbidden')
      return { errorCode: Code.topicAuthorizationFailed }
    }
    return { ...requested, ...(await attempt(named, groupErrors)) }
  }
  return mapInSlices(
    topics,
    async ({ name, partitions }) => ({ name, partitions: await mapInSlices(partitions, (each) => find(name, each)) }),
    ({ partitions }) => partitions.length,
  )
}

/**
 * Returns the requested offsets, or all offsets that the user may see if `requested` is null. Each partition is
 * answered only once, which bounds the size of the response.
 */
function committedOf(
  { view }: RequestContext,
  group: KafkaGroupView | undefined,
  requested: Request<'OffsetFetch'>['topics'],
  isUnstable: (stream: string, partition: number) => boolean,
) {
  const wanted = new Map<string, Set<number>>()
  for (const { name, partitionIndexes } of requested ?? []) {
    const partitions = wanted.getOrInsertComputed(name, () => new Set())
    for (const partition of partitionIndexes) partitions.add(partition)
  }
  for (const [stream, partitions] of (requested === null && group?.offsets) || []) {
    const topic = topicOf(stream)
    if (topic !== undefined && view.may('read stream', stream)) wanted.set(topic, new Set(partitions.keys()))
  }
  return mapInSlices([...wanted], ([name, numbers]) => {
    const stream = streamNameOf(name)
    const isForbidden = stream !== undefined && !view.may('read stream', stream)
    const offsets = stream === undefined || isForbidden ? undefined : group?.offsets.get(stream)
    const errorCode: Code = isForbidden ? Code.topicAuthorizationFailed : Code.none
    const partitions = [...numbers].map((partitionIndex) => {
      if (stream !== undefined && !isForbidden && isUnstable(stream, partitionIndex)) {
        return { partitionIndex, committedOffset: -1, errorCode: Code.unstableOffsetCommit }
      }
      const { offset, metadata } = offsets?.get(partitionIndex) ?? NO_OFFSET
      return { partitionIndex, committedOffset: offset, metadata, errorCode }
    })
    return { name, partitions }
  })
}

/**
 * Returns the topics that the group's members subscribe to. Returns undefined if a subscription cannot be parsed, since
 * it could then include any topic.
 */
function subscriptionsOf({ members, protocolType }: KafkaGroupView): Set<string> | undefined {
  if (members.size > 0 && protocolType !== 'consumer') {
    throw new KafkaError(Code.nonEmptyGroup, 'the members of the group are no consumers')
  }
  const subscriptions = new Set([...members.values()].flatMap(({ membership }) => membership?.subscription ?? []))
  const topics = new Set([...subscriptions].flatMap(({ streams }) => streams.map(decodeName)))
  try {
    for (const { metadata } of [...members.values()].flatMap(({ protocols }) => protocols)) {
      // Every version of a subscription begins with its version number and the list of topics.
      const from = new ByteReader(Buffer.from(metadata, 'base64'))
      from.skip(2)
      for (let left = from.int(4); left > 0; left--) topics.add(from.take(Math.max(0, from.int(2))).toString())
    }
    return topics
  } catch (error) {
    if (error instanceof DecodeError) return undefined
    throw error
  }
}
