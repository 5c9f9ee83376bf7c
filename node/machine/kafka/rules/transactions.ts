/**
 * Kafka transactions. The messages of a transaction get their offsets at once. All readers but Kafka's
 * `read_uncommitted` consumers stop before the first offset of an open transaction. One log entry ends a transaction in
 * all its partitions, and stores its committed offsets.
 * Queues and other streams that are bound to the topics get the messages only after the commit.
 */

import { limits } from '../../../../wire/limits.ts'
import { COMMITTED_ROUTING_COST } from '../../base/constants.ts'
import { enqueueLogged } from '../../delivery/groups.ts'
import { appendMarker, appendRange } from '../../delivery/streams.ts'
import { route } from '../../routing/route.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { type State, timerFor } from '../../state/state.ts'
import { partitionOf } from '../../stream/partitioner.ts'
import type { LoggedRange } from '../../stream/tail.ts'
import { kafkaOf } from '../state/kafka.ts'
import { type KafkaTransaction, type Producer, rowsOfOffsets, splitPartitionKey } from '../state/producers.ts'
import { ensureQuota } from './idempotence.ts'
import { storeOffsets } from './offsets.ts'

export function openTransaction(state: State, producer: Producer, timeoutAtMs: number): KafkaTransaction {
  if (producer.transaction !== undefined) return producer.transaction
  const timeout = timerFor({ type: 'transactionTimeout', producer: producer.id }, producer.id)
  state.timers.set(timeout, timeoutAtMs)
  kafkaOf(state).producers.active.add(producer)
  producer.endedId = producer.endedEpoch = -1
  producer.transaction = { partitions: new Set(), offsets: new Map(), held: [], timeout }
  return producer.transaction
}

/** Adds new partitions and a new group to the producer's transaction. Begins a transaction if none is open. */
export function extendTransaction(
  state: State,
  producer: Producer,
  keys: readonly string[],
  group?: string,
): Rejection | undefined {
  const isTooWide = (producer.transaction?.partitions.size ?? 0) + keys.length > limits.transactionPartitionsMax
  if (isTooWide && state.rules.limitsTransactionPartitions) {
    return { code: 'LimitExceeded', message: `a transaction may have ${limits.transactionPartitionsMax} partitions` }
  }
  const rows = keys.length + Number(group !== undefined)
  const excess = ensureTransactionRows(state, producer, rows)
  if (excess !== undefined) return excess
  const transaction = openTransaction(state, producer, state.timeMs + producer.timeoutMs)
  for (const key of keys) transaction.partitions.add(key)
  if (group !== undefined) transaction.offsets.set(group, new Map())
  kafkaOf(state).producers.countTransactionRows(producer, rows)
  return undefined
}

export function ensureTransactionRows(state: State, producer: Producer, rows: number): Rejection | undefined {
  return transactionRowsRejection(state, rows) ?? ensureProducerQuota(state, producer, rows)
}

/** Returns a rejection unless the user's quota `producers` allows `rows` more partitions or transaction items. */
export function ensureProducerQuota(state: State, producer: Producer, rows: number): Rejection | undefined {
  // Mark the producer as used, so that `ensureQuota` does not evict this very producer.
  kafkaOf(state).producers.touch(producer, state.timeMs)
  return rows > 0 ? ensureQuota(state, producer.user, rows) : undefined
}

/**
 * Returns a rejection if `rows` more rows would exceed `limits.transactionRowsMax`, which all transactions share. Each
 * partition, group and offset in an open transaction is one row, and an offset with long metadata is several. A range
 * of messages for bound queues or streams is also a row, until it is routed after the commit.
 */
export function transactionRowsRejection(state: State, rows: number): Rejection | undefined {
  const { producers } = kafkaOf(state)
  if (producers.transactionRows + producers.committed.size + rows <= limits.transactionRowsMax) return undefined
  const most = `${limits.transactionRowsMax} partitions, offsets and batches for queues`
  return { code: 'LimitExceeded', message: `the open transactions would have more than ${most}` }
}

/** Counts the messages that wait for a commit before they go to bound queues and streams. */
export function countHeldRange(state: State, range: LoggedRange, change: 1 | -1): void {
  kafkaOf(state).producers.heldMessages += change * range.count
  if (range.quotaOwner === undefined) return
  state.usage.diskBytes.add(range.quotaOwner, change * range.reserved!.bytes)
  state.usage.queuedMessages.add(range.quotaOwner, change * range.reserved!.messages)
}

export function rowsOf({ partitions, offsets, held }: KafkaTransaction): number {
  return [...offsets.values()].reduce(
    (sum, each) => sum + 1 + rowsOfOffsets(each.values()),
    partitions.size + held.length,
  )
}

/** Commits or aborts the producer's open transaction. Returns the amount of work done. */
export function endTransaction(context: ApplyContext, producer: Producer, isCommitted: boolean): number {
  const { state } = context
  const { producers } = kafkaOf(state)
  const transaction = producer.transaction!
  let work = rowsOf(transaction)
  producers.countTransactionRows(producer, -work)
  producers.active.delete(producer)
  state.timers.stop(transaction.timeout)
  producer.transaction = undefined
  producer.ended = isCommitted ? 'committed' : 'aborted'
  for (const key of transaction.partitions) {
    const [name, number] = splitPartitionKey(key)
    const stream = state.streams.get(name)
    const partition = stream?.partitions[number]
    // Write no marker to a partition that refused the transaction's records because its Redis entry ids are used up.
    // The marker would need an id too.
    if (partition === undefined || (partition.isOutOfIds && !partition.transactions.open.has(producer.id))) continue
    work += appendMarker(context, stream!, number, producer.id, isCommitted)
  }
  if (!isCommitted) {
    for (const range of transaction.held) countHeldRange(state, range, -1)
    return work
  }
  for (const [group, offsets] of transaction.offsets) storeOffsets(context, group, [...offsets.values()], producer.user)
  for (const range of transaction.held) producers.committed.push(range)
  if (producers.committed.size > 0) state.timers.setNoLater(kafkaOf(state).committedRelease, state.timeMs)
  return work
}

/** Aborts the open transaction, if there is one, and fences the current epoch. Returns the amount of work done. */
export function raiseEpoch(context: ApplyContext, producer: Producer): number {
  const work = producer.transaction === undefined ? 1 : endTransaction(context, producer, false)
  producer.epoch++
  producer.previousEpoch = -1
  producer.ended = 'none'
  producer.endedId = producer.endedEpoch = -1
  return work
}

/**
 * Aborts the open transaction on a timeout or at an operator's request, and returns the work units used. A producer
 * that uses KIP-890 can continue once it has sent its own abort.
 */
export function abortAndFence(context: ApplyContext, producer: Producer): number {
  const work = raiseEpoch(context, producer)
  if (context.state.rules.hasTransactionEpochs)
    [producer.endedId, producer.endedEpoch] = [producer.id, producer.epoch - 1]
  return work
}

/**
 * Routes the remaining messages of committed transactions to their bound queues and streams. Call it before the frames
 * of a log entry are applied, so that no later publish overtakes these messages.
 */
export function releaseBeforePublishes(context: ApplyContext): void {
  if (kafkaOf(context.state).producers.committed.size === 0) return
  context.routing -= COMMITTED_ROUTING_COST * releaseCommitted(context, context.routing / COMMITTED_ROUTING_COST)
}

/**
 * Aborts all open transactions and forgets all transactional ids. Call it when the state is restored into another
 * cluster. The producers may have started new transactions since the state was saved, and their epochs would not
 * distinguish the new transactions from the saved ones.
 */
export function forgetTransactionalIds(context: ApplyContext): void {
  const { producers } = kafkaOf(context.state)
  for (const producer of [...producers.named.values()]) {
    if (producer.transaction !== undefined) endTransaction(context, producer, false)
    producers.remove(producer)
  }
}

/**
 * Routes the messages of committed transactions to the queues and other streams of their topics, ignoring the limits of
 * these destinations. Stops after about `most` units of work, and returns the amount of work done.
 */
export function releaseCommitted(context: ApplyContext, most: number): number {
  const { state } = context
  const { committed } = kafkaOf(state).producers
  let work = 0
  while (work < most && committed.size > 0) {
    const range = committed.shift()!
    countHeldRange(state, range, -1)
    const { topic, key } = range.envelope
    const routed = route(state, topic)
    work += 1 + (routed.cost ?? 0)
    if ('code' in routed) continue
    for (const queue of routed.queues) {
      state.recorder?.arrived(queue, range)
      enqueueLogged(context, queue, range)
    }
    for (const stream of routed.streams ?? []) {
      // Skip a stream whose Redis entry ids are used up. This happens only if it was bound to the topic during the
      // transaction. Otherwise the Produce request would have been refused.
      if (stream.name === topic || stream.partitions[0]!.isOutOfIds) continue
      const partition = partitionOf(key, 0, stream.partitions.length)
      state.recorder?.appended(stream, range)
      appendRange(context, stream, partition, range)
    }
  }
  if (committed.size === 0) state.timers.stop(kafkaOf(state).committedRelease)
  return work
}

export function oldestTransactionMs(state: State): number {
  let oldestMs = 0
  for (const { transaction, timeoutMs } of kafkaOf(state).producers.named.values()) {
    if (transaction !== undefined) oldestMs = Math.max(oldestMs, state.timeMs - transaction.timeout.atMs + timeoutMs)
  }
  return Math.round(oldestMs)
}
