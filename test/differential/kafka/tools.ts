/** Steps for the requests with which tools inspect transactions, producers, log directories and brokers. */
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import type { Side } from './side.ts'
import { drawPlace, kind, placeOf, rarely } from './step.ts'
import { TRANSACTIONAL } from './transactions.ts'

export const describeTransaction = kind(
  'DescribeTransactions',
  (random) => ({ producer: rarely(random, random.pick(TRANSACTIONAL), 'unknown') }),
  async (side, { producer }, version) => {
    const { transactionStates } = await side.call(
      'DescribeTransactions',
      { transactionalIds: [side.name(producer)] },
      version,
    )
    const { errorCode, transactionState, transactionTimeoutMs, producerId, topics } = transactionStates[0]!
    const places = topics.flatMap(({ topic, partitions }) =>
      topic === '__consumer_offsets' ? [] : partitions.map((each) => side.short(topic) + each),
    )
    return (
      errorCode || { transactionState, transactionTimeoutMs, role: roleOf(side, producerId), places: places.sort() }
    )
  },
)

export const listTransactions = kind(
  'ListTransactions',
  (random) => ({
    producer: random.pick(TRANSACTIONAL),
    stateFilters: random.pick([[], [], ['Ongoing'], ['Empty', 'CompleteCommit'], ['Other']]),
    transactionalIdPattern: random.pick([null, '', '.*txn\\d', 'txn1', '(']),
  }),
  async (side, { producer, ...filters }, version) => {
    const { port } = await side.call('FindCoordinator', { keyType: 1, key: side.name(producer) }, 3)
    const coordinator = await WireClient.open(port)
    const request = { ...filters, producerIdFilters: [side.producers.get(producer)?.id ?? -1] }
    const { errorCode, unknownStateFilters, transactionStates } = await coordinator
      .call('ListTransactions', request, version)
      .finally(() => coordinator.close())
    return errorCode || { unknownStateFilters, states: transactionStates.map((each) => each.transactionState) }
  },
)

/** Kafka also lists a producer that has only a marker in the partition, so only open transactions are compared. */
export const describeProducers = kind(
  'DescribeProducers',
  (random) => ({ place: drawPlace(random) }),
  async (side, { place }, version) => {
    const { name, partitionIndex } = placeOf(side, place)
    const { topics } = await side.call(
      'DescribeProducers',
      { topics: [{ name, partitionIndexes: [partitionIndex] }] },
      version,
    )
    const { errorCode, activeProducers } = topics[0]!.partitions[0]!
    const open = activeProducers.filter((each) => each.currentTxnStartOffset >= 0)
    return (
      errorCode ||
      open.map((each) => [roleOf(side, each.producerId), each.lastSequence, each.currentTxnStartOffset]).sort()
    )
  },
)

export const describeLogDirs = kind(
  'DescribeLogDirs',
  (random) => ({ place: drawPlace(random) }),
  async (side, { place }, version) => {
    const { name: topic, partitionIndex } = placeOf(side, place)
    const { results } = await side.call(
      'DescribeLogDirs',
      { topics: [{ topic, partitions: [partitionIndex] }] },
      version,
    )
    return results.map(
      ({ errorCode, topics }) =>
        errorCode ||
        topics.map(({ name, partitions }) => [side.short(name), partitions.map((each) => each.partitionIndex)]),
    )
  },
)

/** The types and values of a broker's configs, and the levels of its features, by their names. */
export async function surveyBroker(side: Side): Promise<Record<string, unknown>> {
  const resourceName = `${(await side.call('DescribeCluster', {})).brokers[0]!.brokerId}`
  const { results } = await side.call('DescribeConfigs', {
    resources: [{ resourceType: 4, resourceName, configurationKeys: null }],
  })
  const { finalizedFeatures } = await side.call('ApiVersions', {
    clientSoftwareName: 'test',
    clientSoftwareVersion: '1',
  })
  return Object.fromEntries([
    ...results[0]!.configs.map(({ name, configType, value }) => [name, `${configType} ${value}`]),
    ...finalizedFeatures.map(({ name, maxVersionLevel }) => [name, maxVersionLevel]),
  ])
}

function roleOf({ producers }: Side, id: number): string | undefined {
  return [...producers].find(([, each]) => each.id === id)?.[0]
}
