/** InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit and EndTxn. */

import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { attempt, Code, type Translation } from './errors.ts'
import { codeOf, permittedGroup, send } from './groups/commands.ts'
import { commit, commitErrors, findAll } from './groups/offsets.ts'
import type { Handler, RequestContext } from './request-context.ts'
import { commandParts } from './slices.ts'
import { mayProduce } from './topics/names.ts'

/** From this version on, EndTxn raises the epoch, and TxnOffsetCommit adds its group to the transaction (KIP-890). */
const EPOCHS_FROM_VERSION = 5
const ABORTABLE_FROM_VERSION = 4

/** `fencedFrom` is the first version of the request that has the error PRODUCER_FENCED. */
export function translationFor({ version }: RequestContext, fencedFrom: number): Translation {
  return {
    Fenced: version >= fencedFrom ? Code.producerFenced : Code.invalidProducerEpoch,
    UnknownProducer: Code.invalidProducerIdMapping,
    Precondition: Code.invalidTxnState,
    Forbidden: Code.transactionalIdAuthorizationFailed,
    NotFound: Code.unknownTopicOrPartition,
    Validation: Code.invalidRequest,
    LimitExceeded: Code.policyViolation,
    Overloaded: Code.coordinatorLoadInProgress,
    otherwise: Code.coordinatorNotAvailable,
  }
}

function producerOf(request: { transactionalId: string; producerId: number; producerEpoch: number }) {
  return { name: request.transactionalId, producer: request.producerId, epoch: request.producerEpoch }
}

export const initProducerId: Handler<'InitProducerId'> = async (request, context) => {
  const { transactionalId: name, transactionTimeoutMs: timeoutMs, producerId, producerEpoch } = request
  const failed = (errorCode: Code) => ({ errorCode, producerEpoch: -1 })
  if ((producerId === -1) !== (producerEpoch === -1)) return failed(Code.invalidRequest)
  if (name && timeoutMs <= 0) return failed(Code.invalidTransactionTimeout)
  const previous = producerId === -1 ? {} : { producer: producerId, epoch: producerEpoch }
  const command = { type: 'initProducer', ...(name !== null && { name, timeoutMs, ...previous }) } as const
  const init = async () => {
    const { producer, epoch } = await context.raw.command(command)
    return { producerId: producer as number, producerEpoch: epoch as number }
  }
  // The state machine reports both a bad id and a bad timeout as `Validation`, and checks the cluster's limit for the
  // timeout. So if the id is valid, that error must be about the timeout.
  const isValidId = Boolean(name) && name!.length <= limits.nameBytesMax
  const translation = {
    ...translationFor(context, 4),
    ...(name === null && { Forbidden: Code.clusterAuthorizationFailed }),
    ...(isValidId && { Validation: Code.invalidTransactionTimeout }),
  }
  return { producerEpoch: -1, ...(await attempt(init, translation)) }
}

/** If one partition is unknown or forbidden, none is added. */
export const addPartitionsToTxn: Handler<'AddPartitionsToTxn'> = async (request, context) => {
  const { v3AndBelowTransactionalId: name, v3AndBelowProducerId: producer, v3AndBelowProducerEpoch: epoch } = request
  const requested = request.v3AndBelowTopics.map((topic) => {
    return { name: topic.name, partitions: topic.partitions.map((partitionIndex) => ({ partitionIndex })) }
  })
  const topics = await findAll(context, requested, (stream) => mayProduce(context, stream))
  const found = topics.flatMap(({ partitions }) => partitions)
  const distinct = new Map(
    found.map(({ stream = '', partitionIndex: number }) => [`${number} ${stream}`, [stream, number] as const]),
  )
  const add = async () => {
    for (const partitions of commandParts([...distinct.values()]))
      await context.raw.command({ type: 'addToTransaction', name, producer, epoch, partitions })
  }
  const isComplete = found.every(({ stream }) => stream !== undefined)
  const shared = isComplete ? await codeOf(add, translationFor(context, 2)) : Code.operationNotAttempted
  const resultsByTopicV3AndBelow = topics.map((topic) => ({
    name: topic.name,
    resultsByPartition: topic.partitions.map((each) => ({ ...each, partitionErrorCode: each.errorCode ?? shared })),
  }))
  return { resultsByTopicV3AndBelow }
}

export const addOffsetsToTxn: Handler<'AddOffsetsToTxn'> = async (request, context) => {
  const add = () =>
    send(context, { type: 'addToTransaction', ...producerOf(request), group: permittedGroup(context, request.groupId) })
  return { errorCode: await codeOf(add, translationFor(context, 2)) }
}

export const txnOffsetCommit: Handler<'TxnOffsetCommit'> = (request, context) =>
  commit(
    request,
    context,
    {
      ...commitErrors,
      ...translationFor(context, Number.POSITIVE_INFINITY),
      ...(context.version >= ABORTABLE_FROM_VERSION && { Precondition: Code.transactionAbortable }),
    },
    async (offsets) => {
      const producer = producerOf(request)
      if (context.version >= EPOCHS_FROM_VERSION)
        await send(context, { type: 'addToTransaction', ...producer, group: offsets.group })
      await send(context, { type: 'commitInTransaction', ...producer, ...offsets })
    },
  )

export const endTxn: Handler<'EndTxn'> = async (request, context) => {
  const end = async () => {
    try {
      const { producer, epoch } = await context.raw.command({
        type: 'endTransaction',
        ...producerOf(request),
        commit: request.committed,
        ...(context.version >= EPOCHS_FROM_VERSION && { raisesEpoch: true }),
      })
      return { producerId: producer as number | undefined, producerEpoch: epoch as number | undefined }
    } catch (error) {
      // Log the reason, because the response has no field that could tell the client which limit it has hit.
      if (error instanceof MeshError && error.code === 'LimitExceeded') {
        context.warn('refused the commit of a transaction', { id: request.transactionalId, reason: error.message })
      }
      throw error
    }
  }
  return await attempt(end, translationFor(context, 2))
}
