/** The handlers of the requests that need a login. The connection answers all other requests itself (login.ts). */

import { createAcls, deleteAcls, describeAcls } from './acls/administration.ts'
import { apis } from './codec/specification.ts'
import type { ApiName, Response } from './codec/types.ts'
import { updateFeatures } from './features.ts'
import { consumerGroupDescribe, deleteGroups, describeGroups, listGroups } from './groups/administration.ts'
import { consumerGroupHeartbeat } from './groups/consumer-protocol.ts'
import { heartbeat, joinGroup, leaveGroup, syncGroup } from './groups/members.ts'
import { offsetCommit, offsetDelete, offsetFetch } from './groups/offsets.ts'
import { fetch } from './partitions/fetch.ts'
import { listOffsets } from './partitions/list-offsets.ts'
import { describeLogDirs } from './partitions/log-dirs.ts'
import { produce } from './partitions/produce.ts'
import { alterPartitionReassignments, electLeaders, listPartitionReassignments } from './partitions/replicas.ts'
import type { Handler } from './request-context.ts'
import { createPartitions, createTopics, deleteRecords, deleteTopics } from './topics/administration.ts'
import { alterConfigs, describeConfigs, incrementalAlterConfigs } from './topics/configs.ts'
import { describeCluster, findCoordinator, metadata } from './topics/metadata.ts'
import {
  describeProducers,
  describeTransactions,
  listTransactions,
  writeTxnMarkers,
} from './transaction-administration.ts'
import { addOffsetsToTxn, addPartitionsToTxn, endTxn, initProducerId, txnOffsetCommit } from './transactions.ts'
import {
  alterClientQuotas,
  alterUserScramCredentials,
  describeClientQuotas,
  describeUserScramCredentials,
} from './user-configs.ts'

export const handlers: { readonly [Name in ApiName]?: Handler<Name> } = {
  Metadata: metadata,
  DescribeCluster: describeCluster,
  FindCoordinator: findCoordinator,
  Produce: produce,
  Fetch: fetch,
  ListOffsets: listOffsets,
  JoinGroup: joinGroup,
  SyncGroup: syncGroup,
  Heartbeat: heartbeat,
  LeaveGroup: leaveGroup,
  ConsumerGroupHeartbeat: consumerGroupHeartbeat,
  ConsumerGroupDescribe: consumerGroupDescribe,
  OffsetCommit: offsetCommit,
  OffsetFetch: offsetFetch,
  OffsetDelete: offsetDelete,
  ListGroups: listGroups,
  DescribeGroups: describeGroups,
  DeleteGroups: deleteGroups,
  CreateTopics: createTopics,
  CreatePartitions: createPartitions,
  DeleteTopics: deleteTopics,
  DeleteRecords: deleteRecords,
  DescribeConfigs: describeConfigs,
  AlterConfigs: alterConfigs,
  IncrementalAlterConfigs: incrementalAlterConfigs,
  InitProducerId: initProducerId,
  AddPartitionsToTxn: addPartitionsToTxn,
  AddOffsetsToTxn: addOffsetsToTxn,
  TxnOffsetCommit: txnOffsetCommit,
  EndTxn: endTxn,
  WriteTxnMarkers: writeTxnMarkers,
  DescribeProducers: describeProducers,
  DescribeTransactions: describeTransactions,
  ListTransactions: listTransactions,
  DescribeLogDirs: describeLogDirs,
  UpdateFeatures: updateFeatures,
  AlterPartitionReassignments: alterPartitionReassignments,
  ElectLeaders: electLeaders,
  ListPartitionReassignments: listPartitionReassignments,
  AlterClientQuotas: alterClientQuotas,
  AlterUserScramCredentials: alterUserScramCredentials,
  DescribeClientQuotas: describeClientQuotas,
  DescribeUserScramCredentials: describeUserScramCredentials,
  DescribeAcls: describeAcls,
  CreateAcls: createAcls,
  DeleteAcls: deleteAcls,
}

/**
 * The APIs and versions that ApiVersions advertises. Produce is listed from version 0, as Kafka does, because older
 * librdkafka otherwise stops compressing.
 */
export const apiKeys: NonNullable<Response<'ApiVersions'>['apiKeys']> = Object.values(apis).map(
  ({ key, from, to }) => ({
    apiKey: key,
    minVersion: key === apis.Produce.key ? 0 : from,
    maxVersion: to,
  }),
)
