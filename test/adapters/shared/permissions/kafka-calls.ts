/** The Kafka requests in the table of permissions. */
import type { WireClient } from '../../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../../node/adapters/kafka/errors.ts'
import { type Calls, listed, type Names, type Run, type Setup, WITHOUT_TEXT } from './scene.ts'

const REFUSALS: number[] = [
  Code.topicAuthorizationFailed,
  Code.groupAuthorizationFailed,
  Code.clusterAuthorizationFailed,
  Code.transactionalIdAuthorizationFailed,
]
const HOUR_MS = 3_600_000
const ANY_ACL = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: 'User:root',
  hostFilter: null,
  operation: 1,
  permissionType: 1,
}

/** Throws for the first error in the response, except for `expected`. */
function checked<Response>(response: Response, expected = 0): Response {
  JSON.stringify(response, (_, value) => {
    const code = value?.errorCode ?? value?.partitionErrorCode ?? 0
    if (code === 0 || code === expected) return value
    throw new Error(REFUSALS.includes(code) ? value.errorMessage || WITHOUT_TEXT : `Kafka's error ${code}`)
  })
  return response
}

function request(send: (kafka: WireClient, names: Names) => Promise<unknown>, expected?: number): Run {
  return async ({ kafka }, names) => checked(await send(kafka, names), expected)
}

const offsetsOf = ({ object, group }: Names, committedOffset: number) => ({
  groupId: group,
  generationIdOrMemberEpoch: -1,
  topics: [{ name: object, partitions: [{ partitionIndex: 0, committedOffset }] }],
})
const topic: Setup = async ({ kafka }, { object }) => {
  await kafka.createTopic(object)
  await kafka.produce(object, ['a', 'b'])
}
const group: Setup = ({ kafka }, names) => kafka.call('OffsetCommit', offsetsOf(names, 1))

async function producerOf(kafka: WireClient, { object }: Names) {
  const { producerId, producerEpoch } = checked(
    await kafka.call('InitProducerId', { transactionalId: object, transactionTimeoutMs: 60_000 }),
  )
  return { transactionalId: object, producerId, producerEpoch }
}

const transactionalId: Setup = ({ kafka }, names) => producerOf(kafka, names)

const config = (resourceName: string) => ({
  resources: [{ resourceType: 2, resourceName, configs: [{ name: 'retention.ms', value: `${HOUR_MS}` }] }],
})
const member = ({ group }: Names) => ({ groupId: group, memberId: 'nobody' })
const joinAsConsumer = (kafka: WireClient, names: Names) =>
  kafka.call('ConsumerGroupHeartbeat', {
    ...member(names),
    rebalanceTimeoutMs: HOUR_MS,
    subscribedTopicNames: [names.object],
    topicPartitions: [],
  })

export const kafkaCalls: Calls = {
  FindCoordinator: [[], request((kafka, { group }) => kafka.call('FindCoordinator', { coordinatorKeys: [group] }))],
  DescribeCluster: [[], request((kafka) => kafka.call('DescribeCluster', { endpointType: 1 }))],
  Metadata: [
    [topic],
    request((kafka, { object }) =>
      kafka.call('Metadata', { topics: [{ name: object }], allowAutoTopicCreation: false }),
    ),
  ],
  'Metadata of all topics': [
    [topic],
    async ({ kafka }, { object }) => listed(await kafka.call('Metadata', { topics: null }), object),
  ],
  'Metadata that creates the topic': [
    [],
    request((kafka, { object }) => kafka.call('Metadata', { topics: [{ name: object }] })),
  ],
  DescribeConfigs: [
    [topic],
    request((kafka, { object }) =>
      kafka.call('DescribeConfigs', {
        resources: [{ resourceType: 2, resourceName: object, configurationKeys: null }],
      }),
    ),
  ],
  Produce: [[topic], request((kafka, { object }) => kafka.produce(object, ['c']))],
  InitProducerId: [[topic], request((kafka, names) => producerOf(kafka, names))],
  'InitProducerId without a transactional id': [
    [],
    request((kafka) => kafka.call('InitProducerId', { transactionalId: null })),
  ],
  AddPartitionsToTxn: [
    [topic],
    request(async (kafka, names) => {
      const { transactionalId, producerId, producerEpoch } = await producerOf(kafka, names)
      return await kafka.call('AddPartitionsToTxn', {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: producerEpoch,
        v3AndBelowTopics: [{ name: names.object, partitions: [0] }],
      })
    }),
  ],
  AddOffsetsToTxn: [
    [],
    request(async (kafka, names) =>
      kafka.call('AddOffsetsToTxn', { ...(await producerOf(kafka, names)), groupId: names.group }),
    ),
  ],
  TxnOffsetCommit: [
    [topic],
    request(async (kafka, names) => {
      const producer = await producerOf(kafka, names)
      checked(await kafka.call('AddOffsetsToTxn', { ...producer, groupId: names.group }))
      return await kafka.call('TxnOffsetCommit', { ...producer, ...offsetsOf(names, 2) })
    }),
  ],
  EndTxn: [
    [],
    request(
      async (kafka, names) => kafka.call('EndTxn', { ...(await producerOf(kafka, names)), committed: false }),
      Code.invalidTxnState,
    ),
  ],
  ListTransactions: [
    [transactionalId],
    async ({ kafka }, { object }) => listed(await kafka.call('ListTransactions', {}), object),
  ],
  DescribeTransactions: [
    [transactionalId],
    async ({ kafka }, { object }) => {
      const { transactionStates } = await kafka.call('DescribeTransactions', { transactionalIds: [object] })
      return listed(
        transactionStates.filter(({ errorCode }) => errorCode === 0),
        object,
      )
    },
  ],
  DescribeProducers: [
    [topic],
    request((kafka, { object }) =>
      kafka.call('DescribeProducers', { topics: [{ name: object, partitionIndexes: [0] }] }),
    ),
  ],
  WriteTxnMarkers: [
    [topic],
    request(
      (kafka, { object }) =>
        kafka.call('WriteTxnMarkers', { markers: [{ topics: [{ name: object, partitionIndexes: [0] }] }] }),
      Code.invalidTxnState,
    ),
  ],
  DescribeLogDirs: [
    [topic],
    async ({ kafka }, { object }) => listed(await kafka.call('DescribeLogDirs', { topics: null }), object),
  ],
  UpdateFeatures: [[], request((kafka) => kafka.call('UpdateFeatures', {}))],
  ElectLeaders: [
    [topic],
    request(
      (kafka, { object }) => kafka.call('ElectLeaders', { topicPartitions: [{ topic: object, partitions: [0] }] }),
      Code.electionNotNeeded,
    ),
  ],
  ListPartitionReassignments: [[], request((kafka) => kafka.call('ListPartitionReassignments', {}))],
  AlterPartitionReassignments: [
    [],
    request((kafka) => kafka.call('AlterPartitionReassignments', {}), Code.unsupportedVersion),
  ],
  DescribeClientQuotas: [[], request((kafka) => kafka.call('DescribeClientQuotas', {}))],
  AlterClientQuotas: [[], request((kafka) => kafka.call('AlterClientQuotas', {}))],
  DescribeUserScramCredentials: [
    [],
    request((kafka) => kafka.call('DescribeUserScramCredentials', {}), Code.unsupportedVersion),
  ],
  AlterUserScramCredentials: [[], request((kafka) => kafka.call('AlterUserScramCredentials', {}))],
  'DescribeConfigs of a broker': [
    [],
    request(async (kafka) => {
      const resourceName = `${(await kafka.call('DescribeCluster', {})).controllerId}`
      return await kafka.call('DescribeConfigs', { resources: [{ resourceType: 4, resourceName }] })
    }),
  ],
  // This fetch finds no records, so only the check of the offsets can refuse it.
  Fetch: [[topic], request((kafka, { object }) => kafka.fetch(object, 2, { maxWaitMs: 0 }))],
  ListOffsets: [
    [topic],
    request((kafka, { object }) =>
      kafka.call('ListOffsets', { topics: [{ name: object, partitions: [{ partitionIndex: 0, timestamp: -1 }] }] }),
    ),
  ],
  JoinGroup: [
    [],
    request(
      (kafka, { group }) =>
        kafka.call('JoinGroup', {
          groupId: group,
          sessionTimeoutMs: 60_000,
          rebalanceTimeoutMs: 60_000,
          protocolType: 'consumer',
          protocols: [{ name: 'range' }],
        }),
      Code.memberIdRequired,
    ),
  ],
  SyncGroup: [[], request((kafka, names) => kafka.call('SyncGroup', member(names), 4), Code.unknownMemberId)],
  Heartbeat: [[], request((kafka, names) => kafka.call('Heartbeat', member(names)), Code.unknownMemberId)],
  LeaveGroup: [[], request((kafka, names) => kafka.call('LeaveGroup', member(names), 2), Code.unknownMemberId)],
  DescribeGroups: [[topic, group], request((kafka, { group }) => kafka.call('DescribeGroups', { groups: [group] }))],
  ConsumerGroupHeartbeat: [[topic], request(joinAsConsumer)],
  ConsumerGroupDescribe: [
    [topic, ({ kafka }, names) => joinAsConsumer(kafka, names)],
    request((kafka, { group }) => kafka.call('ConsumerGroupDescribe', { groupIds: [group] })),
  ],
  ListGroups: [[topic, group], async ({ kafka }, { group }) => listed(await kafka.call('ListGroups', {}), group)],
  OffsetCommit: [[topic, group], request((kafka, names) => kafka.call('OffsetCommit', offsetsOf(names, 2)))],
  OffsetFetch: [
    [topic, group],
    request((kafka, { object, group }) =>
      kafka.call('OffsetFetch', { groupId: group, topics: [{ name: object, partitionIndexes: [0] }] }, 7),
    ),
  ],
  OffsetDelete: [[topic, group], request((kafka, names) => kafka.call('OffsetDelete', offsetsOf(names, 0)))],
  DeleteGroups: [[topic, group], request((kafka, { group }) => kafka.call('DeleteGroups', { groupsNames: [group] }))],
  CreateTopics: [
    [],
    request((kafka, { object }) =>
      kafka.call('CreateTopics', { topics: [{ name: object, numPartitions: 1, replicationFactor: 1 }] }),
    ),
  ],
  CreatePartitions: [
    [topic],
    request((kafka, { object }) =>
      kafka.call('CreatePartitions', { topics: [{ name: object, count: 2, assignments: null }] }),
    ),
  ],
  AlterConfigs: [[topic], request((kafka, { object }) => kafka.call('AlterConfigs', config(object)))],
  IncrementalAlterConfigs: [
    [topic],
    request((kafka, { object }) => kafka.call('IncrementalAlterConfigs', config(object))),
  ],
  DeleteRecords: [
    [topic],
    request((kafka, { object }) =>
      kafka.call('DeleteRecords', { topics: [{ name: object, partitions: [{ partitionIndex: 0, offset: 1 }] }] }),
    ),
  ],
  DeleteTopics: [[topic], request((kafka, { object }) => kafka.call('DeleteTopics', { topicNames: [object] }, 5))],
  DescribeAcls: [[], request((kafka) => kafka.call('DescribeAcls', ANY_ACL))],
  CreateAcls: [
    [],
    request((kafka, { object }) =>
      kafka.call('CreateAcls', {
        creations: [
          {
            resourceType: 2,
            resourceName: object,
            resourcePatternType: 3,
            principal: 'User:root',
            host: '*',
            operation: 3,
            permissionType: 3,
          },
        ],
      }),
    ),
  ],
  DeleteAcls: [
    [],
    request((kafka, { object }) => kafka.call('DeleteAcls', { filters: [{ ...ANY_ACL, resourceNameFilter: object }] })),
  ],
}
