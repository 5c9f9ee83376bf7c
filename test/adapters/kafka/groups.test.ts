import type { ConsumerGroupJoinEvent } from 'kafkajs'
import { describe, expect, it } from 'vitest'
import { apis } from '../../../node/adapters/kafka/codec/specification.ts'
import type { ApiName } from '../../../node/adapters/kafka/codec/types.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA, kafkaJsOf, newName, useCluster, wireClientOf } from './cluster.ts'
import { TestMember } from './group-member.ts'

const mesh = useCluster(3)

async function memberAt(node: string, groupId: string, instance: string | null = null): Promise<TestMember> {
  return new TestMember(await wireClientOf(mesh(), node), groupId, instance)
}

async function newTopic(partitions = 2): Promise<string> {
  const topic = newName()
  await (await wireClientOf(mesh())).createTopic(topic, partitions)
  return topic
}

function subscription(topic: string): Buffer {
  return Buffer.concat([Buffer.from([0, 0, 0, 0, 0, 1, 0, topic.length]), Buffer.from(topic), Buffer.alloc(4)])
}

describe('the members of a group', () => {
  it.each(Array.from({ length: apis.JoinGroup.to + 1 }, (_, i) => i))(
    'join, sync, commit and leave at different nodes, with the requests of version %i',
    async (version) => {
      const of = (name: ApiName) => Math.max(apis[name].from, Math.min(version, apis[name].to))
      const [topic, groupId] = [await newTopic(), `${newName()} *ü`]
      const [leader, follower] = [await (await memberAt('n1', groupId)).lead(), await memberAt('n2', groupId)]
      const joining = follower.join(version)
      await leader.rebalancing()
      const [led, followed] = [await leader.join(version), await joining]
      const generation = { errorCode: 0, generationId: 2, protocolName: 'range', leader: leader.memberId }
      const members = [leader, follower].map(({ memberId, metadata }) => ({ memberId, metadata }))
      expect([led, followed]).toMatchObject([
        { ...generation, members },
        { ...generation, members: [] },
      ])

      const synced = await Promise.all([follower.sync([], of('SyncGroup')), leader.sync(members, of('SyncGroup'))])
      expect(synced.map(({ assignment }) => assignment.toString())).toEqual([follower.memberId, leader.memberId])
      follower.client = await wireClientOf(mesh(), 'n3')
      expect(await follower.heartbeat(of('Heartbeat'))).toBe(0)
      expect(await leader.commit(topic, [[7, '№']], of('OffsetCommit'))).toEqual([0])
      expect(await follower.committed(topic, [0, 1], of('OffsetFetch'))).toEqual([`${topic} 0 7 №`, `${topic} 1 -1`])
      const described = members.map(({ memberId, metadata: memberMetadata }) => {
        return {
          memberId,
          clientId: 'test',
          clientHost: '/127.0.0.1',
          memberMetadata,
          memberAssignment: Buffer.from(memberId),
        }
      })
      const stable = {
        groupId,
        groupState: 'Stable',
        protocolType: 'consumer',
        protocolData: 'range',
        members: described,
      }
      expect(await follower.describe(of('DescribeGroups'))).toMatchObject(stable)

      const { memberId } = follower
      const leave = async () => {
        const left = await follower.client.call(
          'LeaveGroup',
          { groupId, memberId, members: [{ memberId }] },
          of('LeaveGroup'),
        )
        return (left.members[0] ?? left).errorCode
      }
      expect([await leave(), await leave(), await follower.heartbeat()]).toEqual([
        0,
        Code.unknownMemberId,
        Code.unknownMemberId,
      ])
      expect((await leader.sync()).errorCode).toBe(Code.rebalanceInProgress)
    },
  )

  it('are refused with the code for the cause, and their connection stays usable', async () => {
    const groupId = newName()
    const first = await (await memberAt('n1', groupId)).lead()
    const codeOf = async (fields: Partial<TestMember>, protocol?: string) =>
      (await Object.assign(new TestMember(first.client, groupId), fields).ask(3, protocol)).errorCode
    expect(await codeOf({ groupId: '' })).toBe(Code.invalidGroupId)
    expect(await codeOf({ sessionTimeoutMs: 5_999 })).toBe(Code.invalidSessionTimeout)
    expect(await codeOf({ memberId: 'stranger' })).toBe(Code.unknownMemberId)
    expect(await codeOf({}, 'sticky')).toBe(Code.inconsistentGroupProtocol)
    for (const bytes of [600_000, 1_500_000])
      expect(await codeOf({ metadata: Buffer.alloc(bytes) })).toBe(Code.messageTooLarge)
    expect(await first.heartbeat()).toBe(0)
  })

  it('let a static leader restart without a rebalance, and fence its former self', async () => {
    const groupId = newName()
    const first = await (await memberAt('n1', groupId, 'i')).lead()
    const [second, third] = [await memberAt('n1', groupId, 'i'), await memberAt('n3', groupId, 'i')]
    expect(await second.join(8)).toMatchObject({ generationId: 1, leader: first.memberId, members: [] })
    const skipping = { generationId: 1, skipAssignment: true, members: [{ groupInstanceId: 'i' }] }
    expect(await third.join(9)).toMatchObject({ ...skipping, leader: third.memberId })
    expect((await third.sync()).assignment.toString()).toBe(first.memberId)
    expect(await first.heartbeat()).toBe(Code.fencedInstanceId)
    await first.client.call('LeaveGroup', { groupId, members: [{ groupInstanceId: 'i' }] })
    expect((await third.describe()).groupState).toBe('Empty')
  })

  it('stay while they send heartbeats or wait for a rebalance, and time out when their connections end', async () => {
    const groupId = newName()
    const brief = async (node: string) => Object.assign(await memberAt(node, groupId), { sessionTimeoutMs: 6_000 })
    const [beating, waiting, closing] = [await (await brief('n1')).lead(), await brief('n2'), await brief('n3')]
    const count = async () => ((await beating.heartbeat()) ? (await beating.describe()).members.length : 0)
    const joining = waiting.join()
    await eventually(async () => (await count()) === 2)
    const closed = closing.join().catch(() => {})
    await eventually(async () => (await count()) === 3)
    await Promise.all([closing.client.close(), closed])
    await eventually(async () => (await count()) < 3, { pollMs: 200 })
    const { members } = await beating.join()
    expect(members.map(({ memberId }) => memberId)).toEqual([beating.memberId, (await joining).memberId])
  })
})

describe('offsets', () => {
  it('are committed for the partitions that have no error of their own', async () => {
    const [topic, outsider] = [await newTopic(3), await memberAt('n2', newName())]
    const codes = await outsider.commit(topic, [[1, 'x'.repeat(4_097)], 2, 2 ** 60, 4])
    expect(codes).toEqual([Code.offsetMetadataTooLarge, 0, Code.offsetOutOfRange, Code.unknownTopicOrPartition])
    expect(await outsider.committed()).toEqual([`${topic} 1 2`])
  })

  it('are deleted unless a member has subscribed to their topic, and with their group', async () => {
    const [read, former, member] = [await newTopic(), await newTopic(), await memberAt('n1', newName())]
    const { client, groupId } = member
    const topics = [read, former, 'none'].map((name) => ({ name, partitions: [{ partitionIndex: 0 }] }))
    const remove = async () => (await client.call('DeleteGroups', { groupsNames: [groupId] })).results[0]!.errorCode
    expect((await client.call('OffsetDelete', { groupId, topics })).errorCode).toBe(Code.groupIdNotFound)
    await Object.assign(member, { metadata: subscription(read) }).lead()
    for (const topic of [read, former]) await member.commit(topic, [5])
    const codes = (await client.call('OffsetDelete', { groupId, topics })).topics.map(
      (each) => each.partitions[0]!.errorCode,
    )
    expect(codes).toEqual([Code.groupSubscribedToTopic, 0, Code.unknownTopicOrPartition])
    expect([await member.committed(), await remove()]).toEqual([[`${read} 0 5`], Code.nonEmptyGroup])
    await client.call('LeaveGroup', { groupId, memberId: member.memberId }, 0)
    expect([await remove(), await remove(), await member.committed()]).toEqual([0, Code.groupIdNotFound, []])
  })
})

it('Each group is listed by one node, and can be filtered by its state', async () => {
  const { groupId } = await (await memberAt('n1', newName())).lead()
  const clients = await Promise.all(mesh().ids.map((id) => wireClientOf(mesh(), id)))
  await eventually(async () => (await clients[0]!.call('DescribeCluster', { endpointType: 1 })).brokers.length === 3)
  const list = async (...statesFilter: string[]) => {
    const lists = await Promise.all(clients.map((client) => client.call('ListGroups', { statesFilter })))
    return lists.flatMap(({ groups }) => groups).filter((each) => each.groupId === groupId)
  }
  const listed = [{ groupId, protocolType: 'consumer', groupState: 'Stable', groupType: 'classic' }]
  expect([await list(), await list('stable'), await list('Empty')]).toEqual([listed, listed, []])
})

it('A user needs the permission for the group and for each topic, and has a quota', async () => {
  const own = closeAfterTest(await LoopbackMesh.start({ ...KAFKA, tokens: ['a-token-of-the-operator'] }, 1))
  const { admin } = await own.client('n1', { token: 'a-token-of-the-operator' })
  const token = 'the-token-of-ann-0123456789'
  await admin.setUser('ann', { tokens: { main: token }, rights: { queues: ['ann.*'] }, quotas: { queues: 1 } })
  const [operator, ann] = [await wireClientOf(own), await wireClientOf(own)]
  await Promise.all([operator.logIn('any', 'a-token-of-the-operator'), ann.logIn('ann', token)])
  for (const topic of ['ann.t', 'secret']) await operator.createTopic(topic)
  const [hers, other] = [new TestMember(ann, 'ann.g'), new TestMember(ann, 'other')]
  expect([await hers.commit('ann.t', [1]), await hers.commit('secret', [1])]).toEqual([
    [0],
    [Code.topicAuthorizationFailed],
  ])
  for (const group of ['ann.g', 'other']) await new TestMember(operator, group).commit('secret', [2])
  expect([await hers.committed(), await hers.committed('secret')]).toEqual([['ann.t 0 1'], ['secret 0 error 29']])
  const denied = [
    (await other.ask()).errorCode,
    await other.heartbeat(),
    await other.committed(),
    (await other.describe()).errorCode,
  ]
  expect(denied).toEqual(Array(4).fill(Code.groupAuthorizationFailed))
  expect(await other.committed('ann.t', [0], 1)).toEqual(['ann.t 0 error 30'])
  expect((await ann.call('ListGroups', {})).groups).toMatchObject([{ groupId: 'ann.g' }])
  expect((await new TestMember(ann, 'ann.more').ask()).errorCode).toBe(Code.groupMaxSizeReached)
  const seen = await (await own.client('n1', { token })).admin.consumerGroups()
  expect(seen).toMatchObject([{ group: 'ann.g', stream: 'ann.t' }])
})

it("KafkaJS's consumers share the partitions, and the commit of an old generation is fenced", async () => {
  const [topic, groupId, kafka] = [await newTopic(), newName(), kafkaJsOf(mesh())]
  const joins: ConsumerGroupJoinEvent['payload'][] = []
  const read: string[] = []
  const consume = async () => {
    const consumer = await connected(kafka.consumer({ groupId, heartbeatInterval: 100, maxWaitTimeInMs: 100 }))
    consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => joins.push(payload))
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void read.push(String(message.value)) })
  }
  await consume()
  const old = Object.assign(await memberAt('n3', groupId), { memberId: joins[0]!.memberId, generationId: 1 })
  expect(await old.heartbeat()).toBe(0)
  await consume()
  await eventually(() => joins.length >= 3)
  expect(
    joins
      .slice(1)
      .map(({ memberAssignment }) => memberAssignment[topic])
      .sort(),
  ).toEqual([[0], [1]])
  for (const partition of [0, 1]) await old.client.produce(topic, [`${partition}`], { partition })
  const committed = [`${topic} 0 1`, `${topic} 1 1`]
  await eventually(async () => `${await old.committed(topic, [0, 1])}` === `${committed}`)
  expect(read.sort()).toEqual(['0', '1'])
  expect([await old.commit(topic, [0]), await old.committed(topic, [0, 1])]).toEqual([
    [Code.illegalGeneration],
    committed,
  ])
})
