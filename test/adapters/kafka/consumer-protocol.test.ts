/** Groups with `group.protocol=consumer`. The differential test compares the errors of invalid requests with Kafka's. */
import { beforeEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import type { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { restoreNode } from '../../../node/index.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { classicAssignment, classicSubscription } from '../../support/kafka-metadata.ts'
import { KAFKA, newName, useCluster, wireClientOf } from './cluster.ts'
import { TestConsumer } from './group-consumer.ts'
import { TestMember } from './group-member.ts'

const options = { tokens: ['master'], kafka: { ...KAFKA.kafka, consumerSessionTimeoutMs: 1_800_000 } }
const mesh = useCluster(1, options)

let root: Client
let client: WireClient
/** The name of the test's group, and of its topic with two partitions. */
let name: string
let a: TestConsumer
let b: TestConsumer

async function connect(user = 'root', password = 'master', to = mesh()): Promise<WireClient> {
  const connection = await wireClientOf(to)
  expect(await connection.logIn(user, password)).toBe(0)
  return connection
}

beforeEach(async () => {
  root = closeAfterTest(await mesh().client('n1', { token: 'master' }))
  client = await connect()
  name = newName()
  await client.createTopic(name, 2)
  a = new TestConsumer(client, name, 'a')
  b = new TestConsumer(client, name, 'b')
})

it('A partition moves when its owner reports the revocation, and all listings show the state', async () => {
  expect([await a.join([name]), await a.commit(name), await b.join([name])]).toEqual([[[0, 1]], 0, []])
  const delayed = Object.assign(new TestConsumer(await connect(), name, 'a'), { epoch: a.epoch })
  expect([await a.heartbeat(), await a.heartbeat({ topicPartitions: null })]).toEqual([[[0]], [[0]]])
  expect([await delayed.heartbeat(), await b.heartbeat()]).toEqual([[[0]], []])
  expect(await root.admin.consumerGroups({ stream: name })).toMatchObject([{ state: 'syncing', members: 2 }])
  expect([await a.heartbeat(), await b.heartbeat(), (await a.describe()).groupState]).toEqual([[[0]], [[1]], 'Stable'])
  const listed = async (type: string) =>
    (await client.call('ListGroups', { typesFilter: [type] })).groups.some(({ groupId }) => groupId === name)
  expect([await listed('Consumer'), await listed('classic')]).toEqual([true, false])
  const stale = [await a.commit(name, a.epoch + 1), await a.fetchOffsets(a.epoch - 1)]
  expect(stale).toEqual([Code.staleMemberEpoch, Code.staleMemberEpoch])
})

it('A member need not report the revocation of a partition that it was never told about', async () => {
  await b.join([name])
  await a.join([name])
  await b.heartbeat({ memberEpoch: -1 })
  const delayed = Object.assign(new TestConsumer(await connect(), name, 'a'), { epoch: a.epoch })
  expect([await delayed.heartbeat(), await b.join([name])]).toEqual([[[0, 1]], []])
  for (let i = 0; i < 2; i++) await a.heartbeat({ topicPartitions: null })
  expect(await b.heartbeat()).toEqual([[1]])
})

it('The next heartbeat corrects a subscription that a delayed one has restored', async () => {
  await a.join([])
  const delayed = Object.assign(new TestConsumer(await connect(), name, 'a'), { epoch: a.epoch })
  await a.heartbeat({ subscribedTopicNames: [name] })
  expect([await delayed.heartbeat({ subscribedTopicNames: [] }), await a.heartbeat()]).toEqual([[], []])
  expect(await a.heartbeat()).toEqual([[0, 1]])
})

it('A regular expression matches whole names that the user may read, and follows the topics', async () => {
  const password = 'a long password'
  await root.admin.setUser(name, { password, rights: { read: [name, `${name}.new`, `${name}.new-1`], write: ['#'] } })
  a.client = await connect(name, password)
  expect(await a.join([], { subscribedTopicRegex: 'a)(b' })).toBe(Code.invalidRegularExpression)
  await client.createTopic(`${name}.secret`, 4)
  expect(await a.join([], { subscribedTopicRegex: `(?i)${name}\\.[A-Z]+` })).toEqual([])
  for (const suffix of ['new', 'new-1']) await client.createTopic(`${name}.${suffix}`)
  expect(await a.heartbeat()).toEqual([[0]])
  await client.call('CreatePartitions', { topics: [{ name: `${name}.new`, count: 3, assignments: null }] })
  expect(await a.heartbeat()).toEqual([[0, 1, 2]])
  await client.call('DeleteTopics', { topics: [{ name: `${name}.new` }] })
  expect(await a.heartbeat()).toEqual([])
})

it('A member keeps consuming when its topic outgrows the quota committedOffsets', async () => {
  const password = 'a long password'
  const setQuota = (committedOffsets: number) =>
    root.admin.setUser(name, { password, rights: { read: [name] }, quotas: { committedOffsets } })
  await setQuota(2)
  a.client = await connect(name, password)
  await a.join([name])
  await client.call('CreatePartitions', { topics: [{ name, count: 3, assignments: null }] })
  expect([await a.heartbeat(), await a.commit(name)]).toEqual([[[0, 1]], 0])
  await setQuota(3)
  a.client = await connect(name, password)
  expect(await a.heartbeat()).toEqual([[0, 1, 2]])
})

describe('A topic that a response omits while its member still revokes other partitions', () => {
  let other: string

  beforeEach(async () => {
    other = newName()
    await client.createTopic(other)
    await a.join([name, other])
    await b.join([name])
    expect(await a.heartbeat()).toEqual([[0], [0]])
  })

  /** As after a timeout, this heartbeat asks for the whole assignment. It confirms no revocation. */
  const repeated = { rebalanceTimeoutMs: 3_600_000, topicPartitions: null }

  it('is assigned again when the member subscribes to it again', async () => {
    expect(await a.heartbeat({ ...repeated, subscribedTopicNames: [name] })).toEqual([[0]])
    await a.heartbeat({ subscribedTopicNames: [name, other] })
    expect([await a.heartbeat(), await b.heartbeat()]).toEqual([[[0], [0]], [[1]]])
  })

  it('needs no second report of its revocation after it was deleted', async () => {
    await client.call('DeleteTopics', { topics: [{ name: other }] })
    expect([await a.heartbeat(repeated), await a.heartbeat()]).toEqual([[[0]], [[0]]])
    await a.heartbeat({ topicPartitions: null })
    expect([await b.heartbeat(), (await a.describe()).groupState]).toEqual([[[1]], 'Stable'])
  })
})

it('A topic that is created again is revoked under its old id, and assigned under its new one', async () => {
  await a.join([name])
  const topicPartitions = a.assigned
  await client.call('DeleteTopics', { topics: [{ name }] })
  const { topicId } = await client.createTopic(name, 2)
  expect([await a.heartbeat(), await a.heartbeat({ topicPartitions })]).toEqual([[], []])
  await a.heartbeat()
  expect(a.assigned).toEqual([{ topicId, partitions: [0, 1] }])
})

it('A restored topic is assigned and revoked under the id that it had before the backup', async () => {
  await a.join([name])
  const topicPartitions = a.assigned
  const restored = closeAfterTest(await LoopbackMesh.prepare(options, 1))
  const place = { id: 'n1', cluster: { n1: restored.url('n1') }, dataDir: restored.dataDir('n1') }
  await restoreNode({ file: root.admin.backup(), ...place })
  await (await restored.startNode('n1')).ready()
  a.client = b.client = await connect('root', 'master', restored)
  await a.join([name])
  expect(a.assigned).toEqual(topicPartitions)
  await b.join([name])
  await a.heartbeat()
  expect([await a.heartbeat({ topicPartitions }), await b.heartbeat()]).toEqual([[[0]], []])
  expect([await a.heartbeat(), await b.heartbeat()]).toEqual([[[0]], [[1]]])
})

it('A transaction with an epoch of its own commits offsets only for partitions that the member still owns', async () => {
  const transactionalId = name
  const given = await client.call('InitProducerId', { transactionalId, transactionTimeoutMs: 900_000 })
  const producer = { transactionalId, producerId: given.producerId, producerEpoch: given.producerEpoch }
  await a.join([name])
  const member = a.commitOf(name)
  const commit = async (partitionIndex: number, committedOffset: number) => {
    const topics = [{ name, partitions: [{ partitionIndex, committedOffset }] }]
    const response = await client.call('TxnOffsetCommit', { ...producer, ...member, topics }, 5)
    return response.topics[0]!.partitions[0]!.errorCode
  }
  await b.join([name])
  expect([await a.heartbeat(), await commit(1, 5)]).toEqual([[[0]], 0])
  expect([await a.heartbeat(), await commit(1, 6), await commit(0, 7)]).toEqual([[[0]], Code.illegalGeneration, 0])
  await client.call('EndTxn', { ...producer, committed: true }, 5)
  expect(await commit(0, 8)).toBe(Code.invalidProducerEpoch)
  expect(await root.admin.consumerGroups({ stream: name })).toMatchObject([{ offsets: [{ offset: 7 }, { offset: 5 }] }])
})

it("A regular expression may quote text, as Java's Pattern.quote does", async () => {
  for (const suffix of ['.a-1', 'xa-1']) await client.createTopic(name + suffix)
  expect(await a.join([], { subscribedTopicRegex: `\\\\Q|\\Q${name}.\\E[a-z]\\Q-1` })).toEqual([[0]])
})

it("A group with librdkafka's sticky assignor, whose assignments have user data, can change its protocol", async () => {
  const old = Object.assign(new TestMember(client, name), { metadata: classicSubscription([name]) })
  const { memberId, generationId } = await old.ask(3, 'cooperative-sticky')
  const assignments = [{ memberId, assignment: classicAssignment([[name, [0, 1]]], [7]) }]
  await client.call('SyncGroup', { groupId: name, memberId, generationId, assignments }, 3)
  expect([await a.join([name]), await old.heartbeat()]).toEqual([[], Code.rebalanceInProgress])
})

it('A classic member gets its partitions from the cluster, and leads again when it is alone', async () => {
  const old = Object.assign(new TestMember(client, name), { metadata: classicSubscription([name]) })
  const rejoin = async () => [await old.heartbeat(), (await old.join()).leader, (await old.sync()).assignment]
  const given = (...partitions: number[]) => [Code.rebalanceInProgress, '', classicAssignment([[name, partitions]])]
  await a.join([name])
  await old.lead()
  expect([await old.heartbeat(), await a.heartbeat(), await a.heartbeat()]).toEqual([0, [[0]], [[0]]])
  expect(await rejoin()).toEqual(given(1))
  await client.call('CreatePartitions', { topics: [{ name, count: 4, assignments: null }] })
  expect(await rejoin()).toEqual(given(1, 3))
  await a.heartbeat({ memberEpoch: -1 })
  expect((await rejoin()).slice(0, 2)).toEqual([Code.rebalanceInProgress, old.memberId])
})

it('DescribeGroups finds neither an unknown group nor one of this protocol, and says so from version 6 on', async () => {
  await a.join([name])
  const describe = async (version: number) =>
    (await client.call('DescribeGroups', { groups: [name, `${name}.unknown`] }, version)).groups
  const dead = { errorCode: Code.none, groupState: 'Dead' }
  expect(await describe(5)).toMatchObject([dead, dead])
  expect(await describe(6)).toMatchObject([
    { errorCode: Code.groupIdNotFound, errorMessage: 'the group is not a classic group' },
    { errorCode: Code.groupIdNotFound, errorMessage: 'there is no such group' },
  ])
})

it('Hundreds of patterns that librdkafka has joined are one subscription', async () => {
  await client.createTopic(`${name}.team-299.paid`)
  const joined = (count: number) => Array.from({ length: count }, (_, i) => `(^${name}\\.team-${i}\\..*)`).join('|')
  expect(await a.join([], { subscribedTopicRegex: joined(1_000) })).toBe(Code.invalidRegularExpression)
  expect(await a.join([], { subscribedTopicRegex: joined(300) })).toEqual([[0]])
})
