/**
 * The state machine's side of Kafka's Produce request: applies one record batch (wire/frames/batch.ts). A batch is
 * validated and stored as a whole, and has one outcome: its first offset. The batch goes to the partition that it
 * names, and also to all queues and other streams that are bound to its topic.
 */
import type { BatchHeader, BatchProducer } from '../../../wire/frames/batch.ts'
import { batchOf, type PublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import { streamNameProblem } from '../../../wire/model/names.ts'
import { hasClaims } from '../../../wire/model/permissions/principal.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import { keyWriteOf, readKeyWrite } from '../../../wire/model/stream.ts'
import { ORDERED_COPY_ROUTING_COST, ROUTING_PER_ENTRY_MAX } from '../base/constants.ts'
import { Capacity } from '../commands/capacity.ts'
import { addDefaultBinding } from '../commands/defaults.ts'
import { useBitOf } from '../commands/deletion/protocol-use.ts'
import { capacityIn, maySplit, rejectionWhenFull, store } from '../delivery/admit.ts'
import { FanOutBuffer } from '../delivery/fan-out-buffer.ts'
import { KeyWrites, keepsKeys } from '../delivery/key-writes.ts'
import { mayReject } from '../delivery/overflow.ts'
import { appendRange, confirmedIdsOf, rangesOf, storedBatchRange } from '../delivery/streams.ts'
import { clearKeyTtl } from '../delivery/transient.ts'
import { denyAppend, streamOnlyRoute } from '../routing/authorize.ts'
import { denyOptions } from '../routing/claims.ts'
import { route } from '../routing/route.ts'
import { acceptsStoredBatches, pauseStoredBatches } from '../routing/stored-batches.ts'
import { countOf, isStored, noSuchStream } from '../routing/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import { canRetainOutcome, inParts, type Rejection, rejectTransaction, retainOutcome } from '../state/outcomes.ts'
import type { Route, Session, State, Stream } from '../state/state.ts'
import { transactionQuotaRejection, withReservation } from './rules/batch-quotas.ts'
import { checkSequence, rememberBatch } from './rules/idempotence.ts'
import {
  countHeldRange,
  ensureProducerQuota,
  extendTransaction,
  transactionRowsRejection,
} from './rules/transactions.ts'
import { kafkaOf } from './state/kafka.ts'
import { partitionKey, type RememberedBatch } from './state/producers.ts'

const DELETION = { keyWrite: keyWriteOf({ expected: undefined, kind: 'delete' }) }

/**
 * Applies a Kafka record batch, and records its outcome. A batch is stored or rejected as a whole. Returns how many of
 * the frame's messages are now processed. If the batch cannot be handled now, that number stays at `from`, and the
 * client sends the batch again.
 */
export function applyProduce(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  frame: PublishFrame,
  from: number,
): number {
  const count = frame.sequences
  if (from === count || context.routing <= 0 || !canRetainOutcome(context.state, session)) return from
  const outcome = from > 0 ? inParts : storeBatch(context, session, frame)
  if ('code' in outcome) return rejectTransaction(context, session, to, from, count, outcome)
  const result = { firstOffset: outcome.offset, wallMs: outcome.wallMs }
  retainOutcome(context, session, to, { sequence: session.lastSequence + 1, result })
  session.lastSequence += count
  return count
}

function storeBatch(context: ApplyContext, session: Session, frame: PublishFrame): RememberedBatch | Rejection {
  const { state } = context
  const count = frame.sequences
  const batch = batchOf(frame)
  if (batch === undefined || !frame.hasOneTopic) return { code: 'Validation', message: 'the batch is malformed' }
  const { timestampMs } = batch
  const producer = batch.producer && producerByRules(state, batch.producer)
  const topic = frame.topic(0)
  const stream = streamOf(state, session, topic, batch)
  if ('code' in stream) return stream
  // Check this before the sequence number. Then the batches after a refused batch get the same error, and not a
  // misleading sequence error.
  const refusal = batch.stored ? storedBatchRejection(state, session, stream) : denyRecords(state, session, frame)
  if (refusal !== undefined) return refusal
  const target = { key: partitionKey(topic, batch.partition), stream: stream.id, count }
  const duplicateOrRejection = producer && checkSequence(state, session, producer, target)
  if (duplicateOrRejection !== undefined) {
    if (!('code' in duplicateOrRejection)) state.totals.duplicates += count
    return duplicateOrRejection
  }
  if (producer?.isTransactional === false && stream.partitions[batch.partition]!.transactions.open.has(producer.id)) {
    return { code: 'Precondition', message: `the producer ${producer.id} has an open transaction in the partition` }
  }
  const routed = streamOnlyRoute(state, session, topic) ?? route(state, topic)
  if ('code' in routed) return routed
  const streams = routed.streams?.filter((each) => each !== stream) ?? []
  const others: Route = { ...routed, streams: streams.length > 0 ? streams : undefined }
  const isOneByOne = [stream, ...streams].some(({ compacted }) => compacted !== undefined)
  const ranges = batch.stored
    ? [storedBatchRange(context, frame, batch.stored)]
    : rangesOf(context, frame, 0, count, isOneByOne)
  const owner = producer?.isTransactional ? kafkaOf(state).producers.get(producer.id)! : undefined
  const isAdded = owner !== undefined && !owner.transaction?.partitions.has(target.key)
  const rows = (isStored(others) ? ranges.length : 0) + Number(isAdded)
  const rejection =
    capacityRejection(context, session, frame, ranges.length, stream, others, batch.partition) ??
    (owner && transactionCapacityRejection(state, stream, others, count, rows)) ??
    (owner && transactionQuotaRejection(state, stream, others, ranges)) ??
    // Tracking the producer's sequence numbers for a new partition takes one more unit of the quota.
    (owner && ensureProducerQuota(state, owner, rows + Number(!owner.partitions.has(target.key)))) ??
    (isAdded ? extendTransaction(state, owner, [target.key]) : undefined)
  if (rejection !== undefined) return rejection

  const transaction = owner?.transaction
  clearKeyTtl(state, stream)
  addDefaultBinding(state, session, stream, Protocol.kafka)
  stream.usedBy |= useBitOf(state, session)
  const partition = stream.partitions[batch.partition]!
  const stored = { sequence: producer?.sequence ?? 0, count, offset: partition.next, wallMs: state.wallMs }
  const ids = transaction && confirmedIdsOf(state, stream, batch.partition)
  const before = ids && { isFirst: !partition.transactions.open.has(producer!.id), id: partition.highestId }
  if (transaction !== undefined) {
    state.streamTotals.count(partition, -1)
    partition.transactions.add(producer!.id, stored.offset, stored.offset + count)
    state.streamTotals.count(partition, 1)
  }
  // The records of a transaction reach the other recipients with its commit.
  const recipients =
    transaction === undefined
      ? { ...others, streams: [stream, ...streams] }
      : { queues: [], streams: [stream], hasMore: isStored(others) }
  state.recorder?.published(frame, 0, count, ranges[0]!.position, recipients)
  const buffer = others.queues.length > 1 ? FanOutBuffer.for(state, frame) : undefined
  for (let i = 0, number = 0; i < count; i += ranges[number++]!.count) {
    const range = ranges[number]!
    appendRange(context, stream, batch.partition, range, { timestampMs, isTombstone: deletesKey(stream, frame, i) })
    if (transaction === undefined && isStored(others)) store(context, others, frame, i, range.count, undefined, buffer)
    else state.totals.published += range.count
    if (transaction === undefined || !isStored(others)) continue
    const held = withReservation(range, others)
    transaction.held.push(held)
    kafkaOf(state).producers.countTransactionRows(owner!, 1)
    countHeldRange(state, held, 1)
  }
  buffer?.flush()
  if (before !== undefined) ids!.addBatch(producer!.id, before.isFirst, before.id, partition.highestId)
  if (producer !== undefined) rememberBatch(state, session, producer, target, stored)
  return stored
}

/** Clears all flags of a batch that has a flag of machine version 6, if the cluster still runs version 5. */
function producerByRules({ rules }: State, producer: BatchProducer): BatchProducer {
  if (rules.hasTransactionEpochs || !(producer.addsPartition || producer.order)) return producer
  return { id: producer.id, epoch: producer.epoch, sequence: producer.sequence, isTransactional: false }
}

function streamOf(state: State, session: Session, name: string, { partition }: BatchHeader): Stream | Rejection {
  if (streamNameProblem(name) !== undefined) return noSuchStream(name)
  const forbidden = denyAppend(state, session, name)
  if (forbidden !== undefined) return forbidden
  const stream = state.streams.get(name)
  if (stream === undefined) return noSuchStream(name)
  if (partition < stream.partitions.length) return stream
  return { code: 'NotFound', message: `the stream '${name}' has no partition ${partition}` }
}

/**
 * Returns why a Kafka batch cannot be appended to the stream as a stored batch. The state machine cannot validate its
 * records, so only a session inside a node, such as the Kafka adapter's, may send one. `Conflict` means that some
 * recipient needs individual messages. The adapter then sends the records again in that form.
 */
function storedBatchRejection(state: State, session: Session, stream: Stream): Rejection | undefined {
  if (!session.isLocal) return { code: 'Validation', message: 'only a session inside a node may send a stored batch' }
  // All stored batches of this session are refused, so none can overtake, and other producers need no pause.
  if (hasClaims(session.user)) return { code: 'Conflict', message: 'the keys of the records must be checked' }
  const routed = route(state, stream.name)
  if ('code' in routed) return routed
  if (acceptsStoredBatches(state, stream, routed)) return undefined
  pauseStoredBatches(state, stream)
  return {
    code: 'Conflict',
    message: `the stream '${stream.name}' or its topic has recipients that need single messages`,
  }
}

/** A record is also a publish on its topic, so the same options are restricted. */
function denyRecords(state: State, session: Session, frame: PublishFrame): Rejection | undefined {
  if (!hasClaims(session.user)) return undefined
  for (let i = 0; i < frame.count; i++) {
    const { key, priority } = frame.attributesOf(i) ?? {}
    const rejection = denyOptions(state, session, frame.topic(0), { key, priority })
    if (rejection !== undefined) return rejection
  }
  return undefined
}

function deletesKey({ compacted }: Stream, frame: PublishFrame, i: number): boolean {
  return compacted !== undefined && readKeyWrite(frame.commonAttributesOf(i)?.keyWrite ?? 0).kind === 'delete'
}

/** Counts the batch toward the entry's routing budget, and checks the limits of the streams and queues it goes to. */
function capacityRejection(
  context: ApplyContext,
  session: Session,
  frame: PublishFrame,
  ranges: number,
  stream: Stream,
  others: Route,
  partition: number,
): Rejection | undefined {
  const { state } = context
  const { queues } = others
  const all: Route = { ...others, streams: [stream, ...(others.streams ?? [])], target: stream }
  const [hasKeys, mayBeFull] = [keepsKeys(all), mayReject(state, queues)]
  const cost = others.cost + (hasKeys || mayBeFull || maySplit(state, queues) ? frame.count : ranges) * countOf(all)
  // Do not count the queue copies of a transactional batch now. They are made after the commit, over several entries.
  const copiesNow = state.rules.countsSeparateMessages && frame.isOrdered && !batchOf(frame)!.producer?.isTransactional
  const copies = copiesNow ? ranges * Math.max(0, queues.length - 1) : 0
  if (cost > ROUTING_PER_ENTRY_MAX) {
    context.routing -= others.cost + ranges
    const recipients = `${countOf(all)} queues and streams`
    return { code: 'PayloadTooLarge', message: `the batch has too many messages for the ${recipients} of its topic` }
  }
  context.routing -= cost + ORDERED_COPY_ROUTING_COST * copies
  if (capacityIn(state, queues) < frame.count && queues.length > 0) return rejectionWhenFull(state, { queues })
  if (!hasKeys && !mayBeFull && state.usage.quotaOwner === undefined) return undefined
  const [keys, capacity] = [new KeyWrites(state, partition), new Capacity(context, session, [])]
  for (let i = 0; i < frame.count; i++) {
    const rejection =
      keys.reserve(all, frame, i, deletesKey(stream, frame, i) ? DELETION : undefined, false) ??
      capacity.reserve(others, frame.countedSize(i), false)
    if (rejection !== undefined) return rejection
  }
  return undefined
}

function transactionCapacityRejection(
  state: State,
  { name, maxKeys }: Stream,
  others: Route,
  count: number,
  rows: number,
): Rejection | undefined {
  const { queues } = others
  if (maxKeys > 0)
    return { code: 'Validation', message: `'${name}' keeps its keys, and takes no transactional batches` }
  // The commit cannot reject messages. So check now that the queues have room for the messages of all open
  // transactions.
  if (queues.length > 0 && capacityIn(state, queues) < kafkaOf(state).producers.heldMessages + count) {
    return { code: 'QueueFull', message: 'the open transactions have more messages than the queues have room for' }
  }
  const { openSpans, abortedSpans } = state.streamTotals
  if (openSpans >= limits.openBatchesMax) {
    return { code: 'LimitExceeded', message: `the open transactions have ${limits.openBatchesMax} batches already` }
  }
  if (openSpans + abortedSpans < limits.abortedBatchesMax) return transactionRowsRejection(state, rows)
  const most = `${limits.abortedBatchesMax} batches of aborted transactions`
  return { code: 'LimitExceeded', message: `the streams hold ${most}; delete their older messages` }
}
