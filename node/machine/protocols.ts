/**
 * The table of what Kafka, Redis and SQS add to the machine. No other file of the core imports their folders (ADR 40).
 * The core's own tables of commands, timers and checkpoint sections include the rows from here.
 */

import { assignmentSections } from './kafka/checkpoint/assignments.ts'
import { kafkaGroupSections } from './kafka/checkpoint/groups.ts'
import { producerSections } from './kafka/checkpoint/producers.ts'
import { reconcileMember, releaseMember } from './kafka/commands/consumer-protocol.ts'
import { joinGroup, leaveGroup, syncGroup } from './kafka/commands/members.ts'
import {
  abortTxn,
  addPartitionsOrOffsetsToTxn,
  endTxn,
  initProducerId,
  txnOffsetCommit,
} from './kafka/commands/producers.ts'
import { kafkaGroupSource } from './kafka/group-view.ts'
import { kafkaLags } from './kafka/lag.ts'
import { deleteGroup } from './kafka/rules/group-lifecycle.ts'
import { expireProducers } from './kafka/rules/idempotence.ts'
import { forgetOffsetsOf, offsetCommit, offsetDelete } from './kafka/rules/offsets.ts'
import { applyHeartbeats, checkDeadlines, removeAllMembers } from './kafka/rules/rebalance.ts'
import {
  abortAndFence,
  forgetTransactionalIds,
  oldestTransactionMs,
  releaseCommitted,
} from './kafka/rules/transactions.ts'
import { KafkaState, kafkaOf } from './kafka/state/kafka.ts'
import { redisSections } from './redis/checkpoint.ts'
import { expireKey } from './redis/commands/deletion.ts'
import { redisGroupSource } from './redis/group-view.ts'
import { redisLags } from './redis/lag.ts'
import { markSharedName, storeOf } from './redis/rules/key-names.ts'
import { RedisGroupTotals } from './redis/state/group.ts'
import { groupsOf, groupTotalsOf } from './redis/state/redis.ts'
import { deleteOrChangeVisibility, receiveMessage } from './sqs/commands.ts'
import type { ApplyContext, TimerRules } from './state/apply-context.ts'
import { State } from './state/state.ts'

// Re-exports for the core: the protocols' frame handlers, the hooks that machine.ts and apply/ call, and read access.
export { applyProduce } from './kafka/produce.ts'
export { describeTransaction, hasWritten, partitionProducers, transactionsOf } from './kafka/producer-queries.ts'
export { noteDisruption } from './kafka/rules/rebalance.ts'
export { releaseBeforePublishes } from './kafka/rules/transactions.ts'
export { kafkaOf } from './kafka/state/kafka.ts'
export { applyPipeline } from './redis/pipeline.ts'
export { markSharedNames } from './redis/rules/key-names.ts'
export { RedisView } from './redis/view.ts'

export const protocolLags = [kafkaLags, redisLags]
export const protocolGroups = { kafka: kafkaGroupSource, redis: redisGroupSource }

export const protocolSections = { ...kafkaGroupSections, ...assignmentSections, ...producerSections, ...redisSections }

export const protocolCommands = {
  // Kafka
  initProducer: { apply: initProducerId, machineVersion: 5 },
  addToTransaction: { apply: addPartitionsOrOffsetsToTxn, machineVersion: 5 },
  commitInTransaction: { apply: txnOffsetCommit, machineVersion: 5 },
  abortTransaction: { apply: abortTxn, machineVersion: 6 },
  endTransaction: { apply: endTxn, machineVersion: 5 },
  joinConsumerGroup: { apply: joinGroup, machineVersion: 5 },
  syncConsumerGroup: { apply: syncGroup, machineVersion: 5 },
  leaveConsumerGroup: { apply: leaveGroup, machineVersion: 5 },
  commitOffsets: { apply: offsetCommit, machineVersion: 5 },
  deleteOffsets: { apply: offsetDelete, machineVersion: 5 },
  deleteConsumerGroup: { apply: deleteGroup, machineVersion: 5 },
  reconcileGroupMember: { apply: reconcileMember, machineVersion: 6 },
  releaseGroupMember: { apply: releaseMember, machineVersion: 6 },
  // SQS
  take: { apply: receiveMessage, machineVersion: 5 },
  settleDetached: { apply: deleteOrChangeVisibility, machineVersion: 5 },
}

export const protocolNodeCommands = { membersHeard: applyHeartbeats }

export const protocolTimers = {
  // Kafka
  consumerGroup: (context, { group }) => checkDeadlines(context, group),
  producerExpiry: ({ state }, _due, most) => expireProducers(state, most),
  transactionTimeout: (context, { producer }) =>
    abortAndFence(context, kafkaOf(context.state).producers.get(producer)!),
  committedRelease: (context, _due, most) => releaseCommitted(context, most),
  // Redis
  listExpiry: (context, { object }) => expireKey(context, object),
  streamExpiry: (context, { object }) => expireKey(context, object),
} satisfies Partial<TimerRules>

/** The present use of the cluster's limits that concern one protocol. */
export const protocolUsage = {
  consumerGroups: (state: State) => kafkaOf(state).consumerGroups.byName.size,
  committedOffsets: (state: State) => kafkaOf(state).consumerGroups.offsets,
  producers: (state: State) => kafkaOf(state).producers.rows,
  transactionMs: oldestTransactionMs,
  redisKeys: (state: State) => storeOf(state)?.compacted?.values ?? 0,
  redisBytes: (state: State) => storeOf(state)?.compacted?.valueBytes ?? 0,
  redisGroups: (state: State) => groupTotalsOf(state).groups,
  redisPendingEntries: (state: State) => groupTotalsOf(state).pending,
}

/** The limits on Redis's values, once their store exists. A declaration of that store can raise them too. */
export function protocolLimits(state: State): Record<'redisKeys' | 'redisBytes', number | undefined> {
  return { redisKeys: storeOf(state)?.maxKeys, redisBytes: storeOf(state)?.maxBytes }
}

export function createState(): State {
  const redis = new RedisGroupTotals()
  const kafka = new KafkaState()
  return new State({
    kafka,
    redis,
    usage: {
      redisGroups: (user) => redis.byCreator.get(user)?.groups ?? 0,
      redisConsumers: (user) => redis.byCreator.get(user)?.consumers ?? 0,
      redisPendingEntries: (user) => redis.byCreator.get(user)?.pending ?? 0,
      committedOffsets: (user) => kafka.consumerGroups.offsetsByUser.of(user),
      groupMembers: (user) => kafka.consumerGroups.membersByUser.of(user),
      producers: (user) => kafka.producers.rowsByUser.of(user),
    },
    afterCreation: markSharedName,
    beforeDeletion(state, stream) {
      forgetOffsetsOf(state, stream)
      for (const group of groupsOf(stream).values()) redis.count(group, -1)
    },
  })
}

/** Removes the members of Kafka groups and the transactional producers, when the state moves to another cluster. */
export function forgetProtocolClients(context: ApplyContext): void {
  removeAllMembers(context)
  forgetTransactionalIds(context)
}
