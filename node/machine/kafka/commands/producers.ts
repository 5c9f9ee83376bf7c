/**
 * The state machine's side of Kafka's InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit and EndTxn
 * requests.
 */

import { limits } from '../../../../wire/limits.ts'
import { streamNameProblem } from '../../../../wire/model/names.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import { PRODUCER_EPOCH_MAX } from '../../base/constants.ts'
import { type Command, type CommandResult, invalid, isIn, isName, precondition } from '../../commands/result.ts'
import type { Fields, Value } from '../../entry/msgpack-reader.ts'
import { denyAppend } from '../../routing/authorize.ts'
import { denyForeignId } from '../../routing/claims.ts'
import { noSuchStream } from '../../routing/streams.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { Session, State } from '../../state/state.ts'
import { excessOfGroups } from '../rules/group-lifecycle.ts'
import {
  addProducer,
  denyProducer,
  ensureCapacity,
  ensureQuota,
  fenced,
  unknownProducer,
} from '../rules/idempotence.ts'
import { checkCommit, excessOfCommits } from '../rules/offsets.ts'
import {
  abortAndFence,
  endTransaction,
  ensureTransactionRows,
  extendTransaction,
  raiseEpoch,
  rowsOf,
} from '../rules/transactions.ts'
import { kafkaOf } from '../state/kafka.ts'
import { type KafkaTransaction, type Producer, partitionKey, rowsOfOffsets } from '../state/producers.ts'

/**
 * InitProducerId. Without a transactional id (`name`), each call creates a new producer. With a known transactional id,
 * the call aborts the open transaction and raises the epoch, which fences the previous producer instance.
 */
export function initProducerId(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const { name, timeoutMs, producer: id, epoch } = fields
  if (name === undefined) return newProducer(context, session, '', 0)
  if (!isName(name)) return invalid(`a transactional id must have 1 to ${limits.nameBytesMax} characters`)
  const most = clusterLimit(state, 'transactionMs')
  if (!isIn(timeoutMs, most)) {
    const problem = `the timeout of a transaction must be from 1 to ${most} milliseconds`
    return invalid(atLimit(state, 'transactionMs', problem).message)
  }
  const foreign = denyForeignId(state, session, 'transactional id', name, 'write stream')
  if (foreign !== undefined) return foreign
  const known = kafkaOf(state).producers.byName.get(name)
  if (known === undefined) return newProducer(context, session, name, timeoutMs)
  const forbidden = denyProducer(state, session, known)
  if (forbidden !== undefined) return forbidden
  if (id === known.id && epoch === known.previousEpoch && known.previousEpoch >= 0) return resultOf(known)
  if (known.ended !== 'none' && namesEndedTransaction(known, fields)) return resultOf(known)
  if (id !== undefined && (id !== known.id || epoch !== known.epoch)) return fenced(known.id)
  state.workUnits += raiseEpoch(context, known)
  if (known.epoch >= PRODUCER_EPOCH_MAX || (session.user !== '' && session.user !== known.user)) {
    kafkaOf(state).producers.remove(known)
    return newProducer(context, session, name, timeoutMs)
  }
  if (id !== undefined) known.previousEpoch = known.epoch - 1
  known.timeoutMs = timeoutMs
  kafkaOf(state).producers.touch(known, state.timeMs)
  return resultOf(known)
}

/**
 * AddPartitionsToTxn and AddOffsetsToTxn: allows the transaction to write to partitions, or to commit the offsets of a
 * Kafka group. The first call begins the transaction.
 */
export const addPartitionsOrOffsetsToTxn = onProducer(({ state }, producer, session, { partitions = [], group }) => {
  const keys = partitionKeysOf(state, session, partitions)
  if ('code' in keys) return keys
  if (group !== undefined && !isName(group)) return invalid('the group has no valid id')
  const added = keys.filter((key) => !producer.transaction?.partitions.has(key))
  const isNewGroup = group !== undefined && !producer.transaction?.offsets.has(group)
  return extendTransaction(state, producer, added, isNewGroup ? group : undefined)
})

/** TxnOffsetCommit. The offsets take effect when the transaction commits. */
export const txnOffsetCommit = onProducer(({ state }, producer, session, fields) => {
  const { transaction, user } = producer
  const offsets = transaction?.offsets.get(fields.group as string)
  if (offsets === undefined) return precondition('the producer has not added the group to a transaction')
  const checked = checkCommit(state, session, fields)
  if ('code' in checked) return checked
  const replaced = checked.offsets.flatMap((each) => offsets.get(partitionKey(each.stream, each.partition)) ?? [])
  const rows = rowsOfOffsets(checked.offsets) - rowsOfOffsets(replaced)
  const addsGroup = offsets.size === 0 && rows > 0 && !kafkaOf(state).consumerGroups.byName.has(checked.group)
  const excess =
    ensureTransactionRows(state, producer, rows) ??
    (addsGroup ? excessOfGroups(state, user, countNewGroups(state, transaction!) + 1) : undefined)
  if (excess !== undefined) return excess
  for (const offset of checked.offsets) offsets.set(partitionKey(offset.stream, offset.partition), offset)
  kafkaOf(state).producers.countTransactionRows(producer, rows)
  return undefined
})

/**
 * EndTxn. With `raisesEpoch`, the next transaction gets a new epoch, so that no delayed request of this one can affect
 * it (ADR 52). A repeated request succeeds until the next transaction begins. It may differ in `raisesEpoch`, since Flink
 * repeats a commit from a new client, which knows only the producer id and the epoch.
 */
export const endTxn: Command = (context, session, fields) => {
  const { state } = context
  const producer = producerNamed(state, fields)
  if (producer === undefined || !namesEndedTransaction(producer, fields)) return endCurrent(context, session, fields)
  const forbidden = denyProducer(state, session, producer)
  if (forbidden !== undefined) return forbidden
  if (producer.ended !== 'none') return outcomeRejection(producer, fields.commit === true) ?? resultOf(producer)
  // The producer did not end this transaction itself, so the cluster has aborted it.
  if (fields.commit === true || fields.raisesEpoch !== true) return fenced(producer.id)
  producer.ended = 'aborted'
  return grantEpoch(context, producer)
}

/**
 * TxnOffsetCommit reserves no capacity, so a commit checks the limits on offsets again. If that check rejects the commit,
 * the transaction stays open.
 */
const endCurrent = onProducer((context, producer, _session, { commit, raisesEpoch }) => {
  const { state } = context
  const isCommitted = commit === true
  const isRaising = raisesEpoch === true && state.rules.hasTransactionEpochs
  const excess = isCommitted ? excessOfOffsets(state, producer) : undefined
  if (excess !== undefined) return excess
  if (producer.transaction !== undefined) state.workUnits += endTransaction(context, producer, isCommitted)
  // Allow an abort without an open transaction: the client cannot know whether an unanswered batch began one.
  else if (isRaising && !isCommitted) producer.ended = 'aborted'
  else if (producer.endedEpoch >= 0) return noTransaction(isCommitted)
  const rejection = outcomeRejection(producer, isCommitted)
  if (rejection !== undefined || !isRaising) return rejection
  producer.endedId = producer.id
  producer.endedEpoch = producer.epoch++
  return grantEpoch(context, producer)
})

/** WriteTxnMarkers, with which an operator aborts a transaction. */
export const abortTxn: Command = (context, _session, fields) => {
  const producer = producerNamed(context.state, fields)
  if (producer === undefined || producer.id !== fields.producer) return unknownProducer
  if (producer.epoch !== fields.epoch) return fenced(producer.id)
  if (producer.transaction === undefined) return noTransaction(false)
  context.state.workUnits += abortAndFence(context, producer)
  return undefined
}

/** Returns the epoch for the next transaction. A producer whose epochs are used up continues under a new id. */
function grantEpoch(context: ApplyContext, producer: Producer): CommandResult {
  const { user, name, timeoutMs, ended, endedId, endedEpoch } = producer
  producer.previousEpoch = endedEpoch
  if (producer.epoch < PRODUCER_EPOCH_MAX) return resultOf(producer)
  // The epochs are used up, so a new producer id replaces this one. The number of producers stays within its limit.
  kafkaOf(context.state).producers.remove(producer)
  const successor = addProducer(context.state, newProducerId(context), user, name)
  return resultOf(Object.assign(successor, { timeoutMs, ended, endedId, endedEpoch }))
}

function namesEndedTransaction({ endedId, endedEpoch }: Producer, { producer, epoch }: Fields): boolean {
  return endedEpoch >= 0 && producer === endedId && epoch === endedEpoch
}

function outcomeRejection({ ended }: Producer, isCommitted: boolean): Rejection | undefined {
  return ended === (isCommitted ? 'committed' : 'aborted') ? undefined : noTransaction(isCommitted)
}

function noTransaction(isCommitted: boolean): Rejection {
  return precondition(`the producer has no open transaction to ${isCommitted ? 'commit' : 'abort'}`)
}

function producerNamed(state: State, { name }: Fields): Producer | undefined {
  return typeof name === 'string' ? kafkaOf(state).producers.byName.get(name) : undefined
}

function countNewGroups(state: State, { offsets }: KafkaTransaction): number {
  state.workUnits += offsets.size
  let count = 0
  for (const [group, { size }] of offsets) if (size > 0 && !kafkaOf(state).consumerGroups.byName.has(group)) count++
  return count
}

function excessOfOffsets(state: State, { transaction, user }: Producer): Rejection | undefined {
  if (transaction === undefined || transaction.offsets.size === 0) return undefined
  state.workUnits += rowsOf(transaction)
  const commits = [...transaction.offsets].map(([group, offsets]) => ({ group, offsets: [...offsets.values()] }))
  return excessOfCommits(state, user, commits)
}

function onProducer(
  command: (context: ApplyContext, producer: Producer, session: Session, fields: Fields) => CommandResult,
): Command {
  return (context, session, fields) => {
    const { state } = context
    const producer = producerNamed(state, fields)
    if (producer === undefined || producer.id !== fields.producer) return unknownProducer
    const forbidden = denyProducer(state, session, producer)
    if (forbidden !== undefined) return forbidden
    if (fields.epoch !== producer.epoch) return fenced(producer.id)
    kafkaOf(state).producers.touch(producer, state.timeMs)
    return command(context, producer, session, fields)
  }
}

function newProducerId(context: ApplyContext): number {
  const { producers } = kafkaOf(context.state)
  const id = context.generateId()
  // A client may have made up this very id for its batches, without calling InitProducerId. Forget that producer.
  const madeUp = producers.get(id)
  if (madeUp !== undefined) producers.remove(madeUp)
  return id
}

function newProducer(context: ApplyContext, session: Session, name: string, timeoutMs: number): CommandResult {
  const { state } = context
  const id = newProducerId(context)
  const excess = ensureQuota(state, session.user, 1) ?? ensureCapacity(state, 1)
  if (excess !== undefined) return excess
  const producer = addProducer(state, id, session.user, name)
  producer.timeoutMs = timeoutMs
  return resultOf(producer)
}

function resultOf({ id, epoch }: Producer): CommandResult {
  return { result: { producer: id, epoch } }
}

function partitionKeysOf(state: State, session: Session, partitions: Value): string[] | Rejection {
  if (!Array.isArray(partitions) || partitions.length > limits.partitionsMax) {
    return invalid(`partitions must be a list of up to ${limits.partitionsMax} pairs of a stream and a number`)
  }
  state.workUnits += partitions.length
  const keys = new Set<string>()
  for (const pair of partitions) {
    const [name, number] = Array.isArray(pair) ? pair : []
    if (typeof name !== 'string' || !Number.isInteger(number))
      return invalid('a partition is no pair of name and number')
    if (streamNameProblem(name) !== undefined) return noSuchStream(name)
    // The transaction's marker is written to the partition, so the user needs the same permissions as for Produce.
    const forbidden = denyAppend(state, session, name)
    if (forbidden !== undefined) return forbidden
    if (state.streams.get(name)?.partitions[number] === undefined) return noSuchStream(name)
    keys.add(partitionKey(name, number))
  }
  return [...keys]
}
