/** Cases for `group.protocol=consumer`. Each returns what its clients have seen, without ids and epochs. */
import { type HeartbeatFields, TestConsumer } from '../../adapters/kafka/group-consumer.ts'
import { TestMember } from '../../adapters/kafka/group-member.ts'
import { classicAssignment, classicSubscription } from '../../support/kafka-metadata.ts'
import { type Broker, poll, Side } from './side.ts'

interface Scene {
  readonly side: Side
  /** It has four partitions. */
  readonly topic: string
  readonly groupId: string
  readonly a: TestConsumer
  readonly b: TestConsumer
}

export async function runCase(name: string, broker: Broker): Promise<unknown> {
  const side = new Side(broker, `case${Object.keys(consumerProtocolCases).indexOf(name)}-`, 0)
  const [topic, groupId] = [side.name('t'), side.name('g')]
  try {
    await (await side.client()).createTopic(topic, 4)
    await side.settle()
    const [a, b] = [new TestConsumer(side, groupId, 'a'), new TestConsumer(side, groupId, 'b')]
    return await consumerProtocolCases[name]!({ side, topic, groupId, a, b })
  } finally {
    await side.close()
  }
}

/** Sends heartbeats until the group is stable with this many partitions, and describes it. */
async function stable(partitions: number, first: TestConsumer, ...others: { heartbeat(): Promise<unknown> }[]) {
  await poll('a stable group', async () => {
    for (const member of [first, ...others]) await member.heartbeat()
    const { state, members } = await describe(first)
    return state === 'Stable' && members.reduce((sum, { count }) => sum + count, 0) === partitions
  })
  return await describe(first)
}

async function describe(consumer: TestConsumer) {
  const { errorCode, groupState, assignorName, members } = await consumer.describe()
  const described = members.map(({ memberId, memberEpoch, assignment, targetAssignment: _, ...others }) => ({
    ...others,
    id: others.memberType === 0 ? 'classic' : memberId,
    isAway: memberEpoch === -2,
    count: assignment.topicPartitions.flatMap(({ partitions }) => partitions).length,
  }))
  return { errorCode, state: groupState, assignorName, members: described.sort((x, y) => x.id.localeCompare(y.id)) }
}

async function listed({ side, groupId }: Scene) {
  const { port } = await side.call('FindCoordinator', { key: groupId }, 3)
  const coordinator = new Side({ port }, '', 0)
  const { groups } = await coordinator.call('ListGroups', {})
  await coordinator.close()
  return groups.filter((each) => each.groupId === groupId)
}

export const consumerProtocolCases: Readonly<Record<string, (scene: Scene) => Promise<unknown>>> = {
  async 'invalid heartbeats'({ topic, a, b }) {
    const seen: unknown[] = [(await a.describe()).errorCode]
    await a.join([topic])
    const invalid: HeartbeatFields[] = [
      ...[{ groupId: '' }, { memberId: '' }, { instanceId: '' }, { rackId: '' }, { rebalanceTimeoutMs: -1 }],
      ...[{ topicPartitions: null }, { subscribedTopicNames: null }, { serverAssignor: 'other' }],
      ...[{ subscribedTopicRegex: '(' }, { memberId: 'a', memberEpoch: 99 }, { memberEpoch: 1, instanceId: 'i' }],
      ...[-3, -2, -1, 1].map((memberEpoch) => ({ memberEpoch })),
    ]
    for (const fields of invalid) seen.push([fields, await b.join([topic], fields)])
    return seen
  },

  async 'members join and leave, and a topic grows'(scene) {
    const { side, topic, groupId, a, b } = scene
    const remove = async () => (await side.call('DeleteGroups', { groupsNames: [groupId] })).results
    await a.join([topic], { rackId: 'r' })
    const seen: unknown[] = [await stable(4, a), await b.join([topic])]
    await poll('the revocation', async () => [await a.heartbeat()].flat(2).length === 2)
    seen.push(await b.heartbeat(), await describe(a), await stable(4, a, b), await listed(scene), await remove())
    for (const version of [5, 6]) {
      const { groups } = await side.call('DescribeGroups', { groups: [groupId] }, version)
      seen.push(groups.map(({ errorMessage, ...group }) => group))
    }
    await side.call('CreatePartitions', { topics: [{ name: topic, count: 6, assignments: null }], timeoutMs: 60_000 })
    seen.push(await stable(6, a, b))
    await a.heartbeat({ memberEpoch: -1 })
    seen.push(await stable(6, b))
    await b.heartbeat({ memberEpoch: -1 })
    return [...seen, await describe(a), await listed(scene), await remove()]
  },

  async 'static members with the range assignor'({ side, topic, groupId, a, b }) {
    await (await side.client()).createTopic(`${topic}2`, 3)
    await side.settle()
    const join = (member: TestConsumer, instanceId: string) =>
      member.join([topic, `${topic}2`], { instanceId, serverAssignor: 'range' })
    const restarted = new TestConsumer(side, groupId, 'c')
    await join(a, 'y')
    await join(b, 'x')
    await stable(7, a, b)
    const seen: unknown[] = [await a.heartbeat(), await b.heartbeat(), await join(restarted, 'y')]
    await a.heartbeat({ memberEpoch: -2, instanceId: 'y' })
    seen.push((await describe(b)).members.map(({ isAway, count }) => [isAway, count]))
    seen.push(
      await join(restarted, 'y'),
      restarted.epoch === b.epoch,
      await a.heartbeat({ memberEpoch: b.epoch, instanceId: 'y' }),
    )
    seen.push((await side.call('LeaveGroup', { groupId, members: [{ groupInstanceId: 'y' }] })).members[0]!.errorCode)
    return [...seen, (await stable(7, b)).assignorName]
  },

  async 'member epochs fence offsets'({ side, topic, groupId, a, b }) {
    const seen: unknown[] = [await a.commit(topic, 1)]
    await a.join([topic])
    await stable(4, a)
    const first = a.epoch
    await a.heartbeat({ subscribedTopicNames: [topic, 'missing'] })
    await stable(4, a)
    const init = { transactionalId: groupId, transactionTimeoutMs: 600_000 }
    const producer = { ...init, ...(await side.call('InitProducerId', init, 4)) }
    await side.call('AddOffsetsToTxn', { ...producer, groupId }, 3)
    for (const member of [a, b]) {
      for (const epoch of [a.epoch, first, 0, 99]) {
        const { topics } = await side.call('TxnOffsetCommit', { ...producer, ...member.commitOf(topic, epoch) }, 3)
        seen.push([await member.commit(topic, epoch), await member.fetchOffsets(epoch), topics[0]!.partitions])
      }
    }
    seen.push(await a.commit(topic, a.epoch, 8), await new TestConsumer(side, groupId, '').commit(topic, -1))
    return [...seen, await side.call('OffsetDelete', a.commitOf(topic))]
  },

  async 'a regular expression matches whole names'({ side, topic, a }) {
    for (const suffix of ['1', '1x']) await (await side.client()).createTopic(topic + suffix)
    await side.settle()
    await a.join([], { subscribedTopicRegex: `${topic}\\d?` })
    const matched = await stable(5, a)
    await a.heartbeat({ subscribedTopicRegex: '', subscribedTopicNames: [topic] })
    return [matched, await stable(4, a)]
  },

  async 'a classic group changes its protocol and back'(scene) {
    const { side, topic, groupId, a } = scene
    const old = Object.assign(new TestMember(await side.client(), groupId), { metadata: classicSubscription([topic]) })
    const { memberId, generationId } = await old.join()
    const assignments = [{ memberId, assignment: classicAssignment([[topic, [0, 1, 2, 3]]]) }]
    await side.call('SyncGroup', { groupId, memberId, generationId, assignments }, 3)
    const seen: unknown[] = [await listed(scene), (await a.describe()).errorCode, await a.join([topic])]
    await old.rebalancing()
    seen.push(await old.commit(topic, [1]), (await old.join()).leader, (await old.sync()).errorCode)
    const heartbeat = async () => (await old.heartbeat()) === 0 || (await old.lead())
    seen.push(await stable(4, a, { heartbeat }), await listed(scene))
    await a.heartbeat({ memberEpoch: -1 })
    return [...seen, await listed(scene), await old.heartbeat(), (await old.join()).leader === memberId]
  },
}
