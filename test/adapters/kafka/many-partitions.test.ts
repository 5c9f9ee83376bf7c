/** Requests and listings in a cluster that has as many topics as the default limit allows. */

import { beforeAll, expect, it } from 'vitest'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { limits } from '../../../wire/limits.ts'
import { defaultOf } from '../../../wire/model/cluster-limits.ts'
import { portOf, useCluster, wireClientOf } from './cluster.ts'
import { TestMember } from './group-member.ts'
import { producerOf } from './producer.ts'

const mesh = useCluster()
const names = Array.from({ length: defaultOf('partitions') }, (_, i) => `${'long-name-'.repeat(3)}${10_000 + i}`)
const codesOf = (topics: readonly { partitions: readonly { errorCode: number }[] }[]) =>
  topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))
const allSucceeded = names.map(() => 0)

beforeAll(async () => {
  const client = await WireClient.open(portOf(mesh()))
  for (let i = 0; i < names.length; i += 1_000) {
    const topics = names.slice(i, i + 1_000).map((name) => ({ name, numPartitions: 1, replicationFactor: -1 }))
    await client.call('CreateTopics', { topics })
  }
  await client.close()
})

async function committedOffsets(client: WireClient, groupId: string): Promise<number[]> {
  const topics = names.map((name) => ({ name, partitionIndexes: [0] }))
  const response = await client.call('OffsetFetch', { groupId, topics }, 7)
  return response.topics.map(({ partitions }) => partitions[0]!.committedOffset)
}

const offsets = names.map((name, i) => ({ name, partitions: [{ partitionIndex: 0, committedOffset: i }] }))

it('A consumer of all topics joins its group, finds them, and fetches from them', async () => {
  const client = await wireClientOf(mesh())
  const member = Object.assign(new TestMember(client, 'joining'), { metadata: Buffer.from(names.join('..')) })
  expect((await member.ask(3)).errorCode).toBe(0)
  const described = await client.call('Metadata', { topics: names.map((name) => ({ name })) })
  expect(described.topics.map(({ name }) => name)).toEqual(names)
  const ends = names.map((name) => ({ name, partitions: [{ timestamp: -1 }] }))
  expect(codesOf((await client.call('ListOffsets', { topics: ends })).topics)).toEqual(allSucceeded)
  const topics = names.map((topic) => ({ topic, partitions: [{ partitionMaxBytes: 100 }] }))
  expect(codesOf((await client.call('Fetch', { topics })).responses)).toEqual(allSucceeded)
})

it('A group commits and deletes the offsets of all topics at once', async () => {
  const [client, groupId] = [await wireClientOf(mesh()), 'committing']
  const committed = await client.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics: offsets })
  expect(codesOf(committed.topics)).toEqual(allSucceeded)
  expect(await committedOffsets(client, groupId)).toEqual([...names.keys()])
  // The group's rows fill several pages of the listing.
  const rows = await (await mesh().client('n1')).admin.consumerGroups()
  expect(rows.filter(({ group }) => group === groupId).map(({ stream }) => stream)).toEqual(names)
  expect(codesOf((await client.call('OffsetDelete', { groupId, topics: offsets })).topics)).toEqual(allSucceeded)
  expect(await committedOffsets(client, groupId)).toEqual(names.map(() => -1))
})

it('A transaction has as many topics as it may, and commits the offsets of all topics', async () => {
  const [client, groupId] = [await wireClientOf(mesh()), 'transacting']
  const { transactionalId, producerId, producerEpoch, produce, end } = await producerOf(client)
  const written = names.slice(0, limits.transactionPartitionsMax)
  await client.call('AddPartitionsToTxn', {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producerId,
    v3AndBelowProducerEpoch: producerEpoch,
    v3AndBelowTopics: written.map((name) => ({ name, partitions: [0] })),
  })
  expect(await produce(written.at(-1)!, ['a'])).toBe(0)
  const ofGroup = { transactionalId, producerId, producerEpoch, groupId }
  await client.call('AddOffsetsToTxn', ofGroup)
  expect(codesOf((await client.call('TxnOffsetCommit', { ...ofGroup, topics: offsets })).topics)).toEqual(allSucceeded)
  expect(await end(true)).toBe(0)
  expect(await committedOffsets(client, groupId)).toEqual([...names.keys()])
})

it('The SDK lists all streams, although they exceed the size of one answer, and exports them', async () => {
  const client = await mesh().client('n1')
  const { admin } = client
  const bind = Array.from({ length: 1_000 }, (_, i) => `${'x'.repeat(240)}${i}`)
  for (const name of names.slice(0, 9)) await Promise.all(bind.map((pattern) => client.stream(name).bind(pattern)))
  expect((await admin.streams({ consistent: true })).map((each) => each.stream)).toEqual(names)
  expect((await admin.exportDefinitions()).streams).toHaveLength(names.length)
})
