/**
 * The table of what Kafka, Redis and SQS add to the machine. No other file of the core imports their folders (ADR 40).
 * The core's own tables of commands, timers and checkpoint sections include the rows from here.
 */

import { userNameOf } from '../../wire/model/permissions/principal.ts'
import * as audit from './commands/audit.ts'
import * as passes from './commands/memory-alarm.ts'
import * as needs from './commands/permissions.ts'
import type { CommandRow } from './commands/result.ts'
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
import { hasKafkaGroups, kafkaGroupSource } from './kafka/group-view.ts'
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
import { residentBytes, setResidentPrefixes } from './redis/directory.ts'
import { FrameworkState, frameworkSections } from './redis/frameworks/index.ts'
import { redisGroupSource } from './redis/group-view.ts'
import { redisLags } from './redis/lag.ts'
import { residentSections } from './redis/resident/checkpoint.ts'
import { dropStalledConversions } from './redis/resident/conversion.ts'
import { residentNameConflict } from './redis/resident/forms.ts'
import { ResidentState } from './redis/resident/state.ts'
import { markSharedName, storeOf } from './redis/rules/key-names.ts'
import { RedisGroupTotals } from './redis/state/group.ts'
import { groupCountsOf, groupsOf } from './redis/state/redis.ts'
import { deleteOrChangeVisibility, receiveMessage } from './sqs/commands.ts'
import type { ApplyContext, TimerRules } from './state/apply-context.ts'
import { recordCreation } from './state/record-creation.ts'
import { State, Stream } from './state/state.ts'

// Re-exports for the core: the protocols' frame handlers, the hooks that machine.ts and apply/ call, and read access.
export { applyProduce } from './kafka/produce.ts'
export { describeTransaction, hasWritten, partitionProducers, transactionsOf } from './kafka/producer-queries.ts'
export { noteDisruption } from './kafka/rules/rebalance.ts'
export { releaseBeforePublishes } from './kafka/rules/transactions.ts'
export { kafkaOf } from './kafka/state/kafka.ts'
export { raiseDefaultLimits } from './redis/directory.ts'
export { applyPipeline, entryStallMsMax, hasExpensivePipeline } from './redis/pipeline.ts'
export { markSharedNames } from './redis/rules/key-names.ts'
export { RedisView } from './redis/view.ts'

export const protocolLags = [kafkaLags, redisLags]
export const protocolGroups = { kafka: kafkaGroupSource, redis: redisGroupSource }

export const protocolSections = {
  ...kafkaGroupSections,
  ...assignmentSections,
  ...producerSections,
  ...redisSections,
  ...residentSections,
  ...frameworkSections,
}

/** The commands that the protocols add to the command table. commands/table.ts explains the columns. */
export const protocolCommands = {
  // Kafka
  initProducer: [5, initProducerId, needs.initProducer, audit.never, passes.unlessCritical],
  addToTransaction: [5, addPartitionsOrOffsetsToTxn, needs.checkedByHandler, audit.never, passes.unlessCritical],
  commitInTransaction: [5, txnOffsetCommit, needs.checkedByHandler, audit.never, passes.unlessCritical],
  abortTransaction: [6, abortTxn, needs.manage, audit.always('name'), passes.always],
  endTransaction: [5, endTxn, needs.checkedByHandler, audit.never, passes.always],
  joinConsumerGroup: [5, joinGroup, needs.checkedByHandler, audit.ifForbidden('group'), passes.unlessCritical],
  syncConsumerGroup: [5, syncGroup, needs.checkedByHandler, audit.ifForbidden('group'), passes.unlessCritical],
  leaveConsumerGroup: [5, leaveGroup, needs.checkedByHandler, audit.ifForbidden('group'), passes.always],
  commitOffsets: [5, offsetCommit, needs.checkedByHandler, audit.ifForbidden('group'), passes.unlessCritical],
  deleteOffsets: [5, offsetDelete, needs.checkedByHandler, audit.always('group'), passes.always],
  deleteConsumerGroup: [5, deleteGroup, needs.checkedByHandler, audit.always('group'), passes.always],
  reconcileGroupMember: [6, reconcileMember, needs.checkedByHandler, audit.ifForbidden('group'), passes.unlessCritical],
  releaseGroupMember: [6, releaseMember, needs.checkedByHandler, audit.ifForbidden('group'), passes.always],
  // Redis
  setResidentPrefixes: [7, setResidentPrefixes, needs.admin, audit.always('type'), passes.always, 'dryRun'],
  // SQS
  take: [5, receiveMessage, needs.readQueue, audit.ifForbidden('queue'), passes.withinReserve],
  settleDetached: [5, deleteOrChangeVisibility, needs.readQueue, audit.ifForbidden('queue'), passes.always],
} satisfies Record<string, CommandRow>

export const protocolNodeCommands = { membersHeard: applyHeartbeats }

export const protocolTimers = {
  // Kafka
  consumerGroup: (context, { group }) => checkDeadlines(context, group),
  producerExpiry: ({ state }, _due, most) => expireProducers(state, most),
  transactionTimeout: (context, { producer }) =>
    abortAndFence(context, kafkaOf(context.state).producers.get(producer)!),
  committedRelease: (context, _due, most) => releaseCommitted(context, most),
  // Redis
  conversionExpiry: ({ state }) => dropStalledConversions(state),
  listExpiry: (context, { object }) => expireKey(context, object),
  streamExpiry: (context, { object }) => expireKey(context, object),
} satisfies Partial<TimerRules>

/** How much is in use of each cluster limit that concerns only Kafka or Redis. */
export const protocolUsage = {
  consumerGroups: (state: State) => kafkaOf(state).consumerGroups.byName.size,
  committedOffsets: (state: State) => kafkaOf(state).consumerGroups.offsets,
  producers: (state: State) => kafkaOf(state).producers.rows,
  transactionMs: oldestTransactionMs,
  redisKeys: (state: State) => storeOf(state)?.compacted?.values ?? 0,
  redisBytes: (state: State) => storeOf(state)?.compacted?.valueBytes ?? 0,
  redisMemory: residentBytes,
  redisScriptUnits: () => 0,
  redisGroups: (state: State) => groupCountsOf(state).groups,
  redisPendingEntries: (state: State) => groupCountsOf(state).pending,
}

/**
 * Returns the limits `redisKeys` and `redisBytes`. They are read from the store that holds Redis's values, because
 * declaring that store can raise them.
 */
export function protocolLimits(state: State): Record<'redisKeys' | 'redisBytes', number | undefined> {
  return { redisKeys: storeOf(state)?.maxKeys, redisBytes: storeOf(state)?.maxBytes }
}

export function createState(): State {
  const redis = new RedisGroupTotals()
  const kafka = new KafkaState()
  return new State({
    kafka,
    redis,
    resident: new ResidentState(),
    frameworks: new FrameworkState(),
    hasKafkaOffsets: ({ name }) => [...kafka.consumerGroups.byName.values()].some(({ offsets }) => offsets.has(name)),
    hasKafkaGroups,
    usage: {
      redisGroups: (user) => redis.byCreator.get(userNameOf(user))?.groups ?? 0,
      redisConsumers: (user) => redis.byCreator.get(userNameOf(user))?.consumers ?? 0,
      redisPendingEntries: (user) => redis.byCreator.get(userNameOf(user))?.pending ?? 0,
      committedOffsets: () => kafka.consumerGroups.offsetsByUser,
      groupMembers: () => kafka.consumerGroups.membersByUser,
      producers: () => kafka.producers.rowsByUser,
    },
    nameConflict: residentNameConflict,
    afterCreation(state, created) {
      markSharedName(state, created)
      if (created instanceof Stream) recordCreation(state, created.name)
    },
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
