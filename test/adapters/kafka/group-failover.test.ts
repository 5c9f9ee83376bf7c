/** Consumer groups on nodes that are processes, which are killed or frozen. */
import { Kafka, logLevel } from 'kafkajs'
import { expect, it } from 'vitest'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { RAFT_DEFAULTS } from '../../../raft/base/options.ts'
import { program } from '../../cli/run-cli.ts'
import { startCluster } from '../../proof/for-test.ts'
import type { NodeProcess } from '../../proof/process-cluster.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA } from './cluster.ts'
import { TestConsumer } from './group-consumer.ts'
import { TestMember } from './group-member.ts'

const HOUR_MS = 3_600_000
const FILLER_BYTES = 900_000

async function portOf({ url }: NodeProcess): Promise<number> {
  const status = await fetch(`${url.replace('ws:', 'http:')}/status`)
  const { adapters } = (await status.json()) as { adapters: { kafka: { address: string } } }
  return Number(adapters.kafka.address.split(':').at(-1))
}

async function clientOf(node: NodeProcess): Promise<WireClient> {
  return closeAfterTest(await WireClient.open(await portOf(node)))
}

it("A group has no rebalance when its coordinator's node dies, which is also the leader", async () => {
  const cluster = await startCluster({ ...KAFKA, nodeGraceMs: HOUR_MS }, 3, program)
  const leader = await cluster.leader()
  const [port, survivor] = [await portOf(leader), cluster.nodes.find((node) => node !== leader)!]
  const client = await clientOf(survivor)
  await client.createTopic('orders')
  await eventually(async () => (await client.call('DescribeCluster', { endpointType: 1 })).brokers.length === 3)
  const coordinatorKeys = Array.from({ length: 100 }, (_, i) => `g${i}`)
  const { coordinators } = await client.call('FindCoordinator', { coordinatorKeys })
  const groupId = coordinators.find((each) => each.port === port)!.key
  const member = await new TestMember(await clientOf(leader), groupId).lead()
  const kafka = new Kafka({ brokers: [`127.0.0.1:${await portOf(survivor)}`], logLevel: logLevel.NOTHING })
  const consumer = await connected(
    kafka.consumer({ groupId: coordinators.findLast((each) => each.port === port)!.key, maxWaitTimeInMs: 100 }),
  )
  const read: string[] = []
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void read.push(String(message.value)) })
  expect(await member.commit('orders', [1])).toEqual([0])
  const modern = new TestConsumer(await clientOf(leader), 'modern', 'a')
  await modern.join(['orders'])
  const { epoch } = modern

  await leader.kill()
  await cluster.leader()
  member.client = await clientOf(survivor)
  await eventually(async () => (await member.client.call('FindCoordinator', { key: groupId }, 3)).port !== port)
  expect([await member.heartbeat(), await member.committed()]).toEqual([0, ['orders 0 1']])
  expect([await member.commit('orders', [2]), (await member.describe()).groupState]).toEqual([[0], 'Stable'])
  modern.client = member.client
  expect([await modern.heartbeat(), modern.epoch]).toEqual([[[0]], epoch])
  await member.client.produce('orders', ['after'])
  await eventually(() => read.includes('after'))
})

it('A waiting member gets its generation, and a fetch session its records, from an installed checkpoint', async () => {
  const patient = { nodeGraceMs: HOUR_MS, leaderlessCloseMs: HOUR_MS }
  const cluster = await startCluster(
    { ...KAFKA, ...patient, checkpointBytes: 65_536, trailingLogBytesMax: 0 },
    3,
    program,
  )
  const leader = await cluster.leader()
  const behind = cluster.nodes.find((node) => node !== leader)!
  const [first, second] = [new TestMember(await clientOf(leader), 'g'), new TestMember(await clientOf(behind), 'g')]
  await first.client.createTopic('filler', 1, { 'retention.bytes': '1' })
  const firstIndex = async () => {
    const metrics = await (await fetch(`${leader.url.replace('ws:', 'http:')}/metrics`)).text()
    return ['applied', 'first'].map((name) =>
      Number(new RegExp(`^meshmq_raft_${name}_index\\S* (\\d+)`, 'm').exec(metrics)![1]),
    )
  }
  const fill = () => first.client.produce('filler', ['x'.repeat(FILLER_BYTES)])
  await first.lead()
  const joining = second.join()
  await first.rebalancing()
  await new TestMember(await clientOf(behind), 'g').describe()

  await first.client.createTopic('news')
  const fetcher = await clientOf(behind)
  const topics = [{ topic: 'news', partitions: [{ partitionMaxBytes: 100 }] }]
  const { sessionId } = await fetcher.call('Fetch', { sessionEpoch: 0, topics })

  behind.freeze()
  // The entries that the leader has sent ahead must not include the join.
  for (let bytes = 0; bytes < 2 * RAFT_DEFAULTS.inflightBytesMax; bytes += FILLER_BYTES) await fill()
  await first.join()
  await first.client.produce('news', ['a'])
  const [joinedAt] = await firstIndex()
  await eventually(async () => (await fill()) && (await firstIndex())[1]! > joinedAt!)
  behind.thaw()
  expect(await joining).toMatchObject({ errorCode: 0, generationId: 2, leader: first.memberId })
  await eventually(() => behind.output.includes('checkpoint installed'))
  const fetched = await fetcher.call('Fetch', { sessionId, sessionEpoch: 1 })
  expect(fetched.responses).toMatchObject([{ topic: 'news', partitions: [{ highWatermark: 1 }] }])
})
