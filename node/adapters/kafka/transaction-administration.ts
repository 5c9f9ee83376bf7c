/** ListTransactions, DescribeTransactions, DescribeProducers and WriteTxnMarkers: the requests of `kafka-transactions`. */

import type { PartitionProducer, TransactionDetails } from '../../../wire/model/kafka/producer.ts'
import { systemClock } from '../../base/clock.ts'
import { inSlices } from '../../base/time-slice.ts'
import type { Request } from './codec/types.ts'
import { attempt, Code, KafkaError, type Translation } from './errors.ts'
import { codeOf } from './groups/commands.ts'
import { wholeNameRegex } from './groups/subscriptions.ts'
import { offsetsOf, readErrors } from './partitions/records.ts'
import { refusal } from './reporting.ts'
import type { Handler, RequestContext } from './request-context.ts'
import { mapInSlices } from './slices.ts'
import { findStream, streamNameOf, topicOf } from './topics/names.ts'
import { translationFor } from './transactions.ts'

const stateNames = { none: 'Empty', open: 'Ongoing', committed: 'CompleteCommit', aborted: 'CompleteAbort' } as const
/** All of Kafka's transaction states. The last four never occur in meshmq, where a transaction ends in one step. */
const KAFKA_STATES = [...Object.values(stateNames), 'PrepareCommit', 'PrepareAbort', 'PrepareEpochFence', 'Dead']
/** The fallback error code. Admin clients retry every request about transactions when they get it. */
const retried: Translation = { otherwise: Code.coordinatorLoadInProgress }

/** Clients ask all brokers and join the lists, so each broker lists only the ids that it coordinates. */
export const listTransactions: Handler<'ListTransactions'> = (request, context) =>
  attempt(async () => {
    const [states, producers] = [new Set(request.stateFilters), new Set(request.producerIdFilters)]
    const regex = request.transactionalIdPattern ? wholeNameRegex(request.transactionalIdPattern) : undefined
    await context.catchUp()
    const [isOwn, nowMs] = [context.brokers.ownSubjects(), context.host.cluster.now()]
    const found = await context.view.transactions(
      ({ name, state, producer, startedMs = nowMs }) =>
        (states.size === 0 || states.has(stateNames[state])) &&
        (producers.size === 0 || producers.has(producer)) &&
        (request.durationFilter < 0 || nowMs - startedMs > request.durationFilter) &&
        isOwn(name),
    )
    const isMatch =
      regex &&
      (await mapInSlices(
        found,
        ({ name }) => regex.matches(Buffer.from(name)),
        () => regex.size,
      ))
    return {
      unknownStateFilters: [...states].filter((state) => !KAFKA_STATES.includes(state)),
      transactionStates: found
        .filter((_, i) => isMatch?.[i] ?? true)
        .map(({ name, producer, state }) => ({
          transactionalId: name,
          producerId: producer,
          transactionState: stateNames[state],
        })),
    }
  }, retried)

export const describeTransactions: Handler<'DescribeTransactions'> = async ({ transactionalIds }, context) => {
  const errorCode = await codeOf(() => context.catchUp(), retried)
  const transactionStates: object[] = []
  await inSlices(systemClock, new Set(transactionalIds), (transactionalId) => {
    const found = errorCode === Code.none ? context.view.transaction(transactionalId) : undefined
    const answer = found ? describedTransaction(found) : { errorCode: errorCode || Code.transactionalIdNotFound }
    transactionStates.push({ transactionalId, ...answer })
  })
  return { transactionStates }
}

function describedTransaction({ state, timeoutMs, startedMs = -1, producer, epoch, partitions }: TransactionDetails) {
  const byStream = new Map<string, number[]>(partitions.map(([stream]) => [stream, []]))
  for (const [stream, number] of partitions) byStream.get(stream)!.push(number)
  return {
    transactionState: stateNames[state],
    transactionTimeoutMs: timeoutMs,
    transactionStartTimeMs: startedMs,
    producerId: producer,
    producerEpoch: epoch,
    topics: Array.from(byStream, ([stream, numbers]) => ({ topic: topicOf(stream) ?? stream, partitions: numbers })),
  }
}

export const describeProducers: Handler<'DescribeProducers'> = async (request, context) => {
  // The list of producers for each requested partition. One scan below fills all the lists. If the request repeats a
  // partition, the repetition gets an empty list.
  const lists = new Map<string, ReturnType<typeof describedProducer>[]>()
  const describe = async (topic: string, partition: number) => {
    await context.catchUp()
    const stream = await findStream(context, topic, partition)
    // `offsetsOf` is called only because it throws unless the user may read the topic.
    offsetsOf(context, stream, partition)
    const key = `${partition} ${stream.name}`
    return { activeProducers: lists.has(key) ? [] : lists.set(key, []).get(key) }
  }
  const topics = await mapInSlices(
    request.topics,
    async ({ name, partitionIndexes }) => ({
      name,
      partitions: await mapInSlices(partitionIndexes, async (partitionIndex) => ({
        partitionIndex,
        ...(await attempt(() => describe(name, partitionIndex), readErrors)),
      })),
    }),
    ({ partitionIndexes }) => partitionIndexes.length,
  )
  const found = await context.view.partitionProducers((stream, partition) => lists.has(`${partition} ${stream}`))
  await inSlices(systemClock, found, (each) =>
    lists.get(`${each.partition} ${each.stream}`)!.push(describedProducer(each)),
  )
  return { topics }
}

function describedProducer({ producer, epoch, lastSequence, lastWallMs, openOffset }: PartitionProducer) {
  return {
    producerId: producer,
    producerEpoch: epoch,
    lastSequence,
    lastTimestamp: Math.floor(lastWallMs),
    currentTxnStartOffset: openOffset,
  }
}

/**
 * Aborts a transaction in all its partitions. Kafka aborts it only in the partitions that the request names, but the
 * transaction could then still commit in its other partitions.
 */
export const writeTxnMarkers: Handler<'WriteTxnMarkers'> = async (request, context) => {
  const translation: Translation = {
    ...translationFor(context, Number.POSITIVE_INFINITY),
    Forbidden: Code.clusterAuthorizationFailed,
    Unsupported: Code.unsupportedVersion,
    otherwise: Code.notLeaderOrFollower,
  }
  const answer = async (marker: Marker) => {
    const errorCode = await codeOf(() => abort(context, marker), translation)
    const topics = marker.topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
    }))
    return { producerId: marker.producerId, topics }
  }
  // Each marker is served in its own event-loop turn, since its transaction may have thousands of partitions.
  return { markers: await mapInSlices(request.markers, answer, () => Number.POSITIVE_INFINITY) }
}

type Marker = Request<'WriteTxnMarkers'>['markers'][number]

async function abort(context: RequestContext, marker: Marker): Promise<void> {
  const { producerId: producer, producerEpoch: epoch, topics } = marker
  if (!context.may('manage')) throw refusal(context, Code.clusterAuthorizationFailed, 'manage', `${producer}`)
  if (marker.transactionResult) throw new KafkaError(Code.invalidRequest, 'only its producer can commit a transaction')
  await context.catchUp()
  const found = context.view.transaction(producer)
  const open = new Set(found?.partitions.map(([stream, number]) => `${number} ${stream}`))
  const isNamed = topics.some(({ name, partitionIndexes }) =>
    partitionIndexes.some((number) => open.has(`${number} ${streamNameOf(name)}`)),
  )
  if (!isNamed) throw new KafkaError(Code.invalidTxnState, 'the producer has no open transaction in the partition')
  await context.raw.command({ type: 'abortTransaction', name: found!.name, producer, epoch })
}
