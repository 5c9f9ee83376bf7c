/**
 * Follows "Move your data" and "The way back" in docs/migrate/from-kafka.md, with a real Kafka and the page's own
 * configurations of MirrorMaker.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { ServerProcess } from '../../../bench/brokers/server-process.ts'
import { connect } from '../../../client/index.ts'
import { type FetchedRecord, WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { connected } from '../../adapters/kafka/cluster.ts'
import { program } from '../../cli/run-cli.ts'
import { startCluster } from '../../proof/for-test.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/place.ts'
import { javaOptions, startKafka } from './broker.ts'

const JARS = path.resolve(import.meta.dirname, '../../../node_modules/.cache/mirror-maker-4.4.0/libs')
const PARTITIONS = [
  ['orders', 0],
  ['orders', 1],
  ['accounts', 0],
] as const
const CONFIGS = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '604800000' }
const POLLING = { withinMs: 400_000, pollMs: 500 }

/** The records of each partition before the way back begins. */
const BACKLOG = 5_000
/** The test's Kafka has one broker. */
const ONE_REPLICA = ['', 'checkpoints.topic.', 'heartbeats.topic.', 'offset-syncs.topic.']
  .concat('config.storage.', 'offset.storage.', 'status.storage.')
  .map((prefix) => `${prefix}replication.factor = 1\n`)
  .join('')

async function startMirrorMaker(target: 'meshmq' | 'kafka', kafkaPort: number, meshPorts: readonly number[]) {
  const page = readFileSync(new URL('../../../docs/migrate/from-kafka.md', import.meta.url), 'utf8')
  const settings = Array.from(page.matchAll(/```properties\n(.*?)```/gs), (match) => match[1]!)
    .find((each) => each.includes(`->${target}.enabled`))!
    .replace('kafka.example:9092', `127.0.0.1:${kafkaPort}`)
    .replace('meshmq.example:9092', `127.0.0.1:${meshPorts[0]}`)
    .replace(/n(\d)\.example:9092/g, (_, number) => `127.0.0.1:${meshPorts[number - 1]}`)
    .replace(':8083', `:${await freePorts(1)}`)
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-mirror-'))
  const file = path.join(folder, 'mm2.properties')
  writeFileSync(file, settings + (target === 'kafka' ? ONE_REPLICA : ''))
  const main = ['org.apache.kafka.connect.mirror.MirrorMaker', file, '--clusters', target]
  const server = new ServerProcess('MirrorMaker', ['java', ...javaOptions(JARS), ...main], path.join(folder, 'out'))
  onTestFinished(async () => {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  })
  return server
}

/** Appends records to each partition. Their values count up from `from`. */
async function produce(client: WireClient, from: number, length = 100) {
  const records = Array.from({ length }, (_, i) => ({
    key: `key-${i % 7}`,
    value: `${from + i}`,
    headers: [['trace', `${i}`] as const],
  }))
  for (const [topic, partition] of PARTITIONS) {
    expect(await client.produce(topic, records, { partition })).toMatchObject({ errorCode: 0 })
  }
}

/** A committed record follows an aborted one. */
async function transact(port: number) {
  const kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING })
  const producer = await connected(kafka.producer({ transactionalId: 'shop' }))
  for (const end of ['abort', 'commit'] as const) {
    const transaction = await producer.transaction()
    await transaction.send({ topic: 'orders', messages: [{ partition: 1, value: end }] })
    await transaction[end]()
  }
}

/** Kafka leaves it to its clients to drop aborted records. Here only one producer writes at a time. */
async function committedOf(client: WireClient, topic: string, partition: number, from = 0) {
  const all: Omit<FetchedRecord, 'offset'>[] = []
  for (let position = from; ;) {
    const answer = await client.fetch(topic, position, { partition, isolationLevel: 1 })
    expect(answer.errorCode).toBe(0)
    if (answer.next === undefined) return all
    const aborted = (answer.abortedTransactions ?? []).map(({ firstOffset }) => ({
      firstOffset,
      end: answer.markers.find((marker) => marker > firstOffset) ?? answer.next!,
    }))
    for (const { offset, ...record } of answer.records) {
      if (offset >= position && !aborted.some(({ firstOffset, end }) => offset >= firstOffset && offset < end))
        all.push(record)
    }
    position = answer.next
  }
}

function contentsOf(client: WireClient) {
  return Promise.all(PARTITIONS.map(([topic, partition]) => committedOf(client, topic, partition)))
}

async function configsOf(client: WireClient) {
  const resources = [{ resourceType: 2, resourceName: 'accounts', configurationKeys: Object.keys(CONFIGS) }]
  const { configs } = (await client.call('DescribeConfigs', { resources })).results[0]!
  return Object.fromEntries(configs.map(({ name, value }) => [name, value]))
}

type Sides = Awaited<ReturnType<typeof startBoth>>

async function startBoth() {
  const [broker, ports] = [closeAfterTest(await startKafka(await freePorts(2))), await freePorts(3)]
  const options = ports.map((port) => ({ kafka: { listen: `127.0.0.1:${port}` } }))
  return { broker, ports, cluster: await startCluster(options, 3, program) }
}

const open = async (port: number) => closeAfterTest(await WireClient.open(port))

function commit(kafka: WireClient, groupId: string, committedOffset: number) {
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset }] }]
  return kafka.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics }, 8)
}

/** The values that the group reads next. Rejects while it has no offset. */
async function unreadBy(client: WireClient, groupId: string) {
  const { topics } = await client.call('OffsetFetch', { groupId, topics: null }, 7)
  return (await committedOf(client, 'orders', 0, topics[0]!.partitions[0]!.committedOffset)).map(({ value }) => value)
}

async function moveIn({ broker, ports, cluster }: Sides) {
  const [kafka, meshmq] = [await open(broker.port), await open(ports[1]!)]
  const untilCopied = () =>
    eventually(async () => {
      expect(await contentsOf(meshmq)).toEqual(await contentsOf(kafka))
      return true
    }, POLLING)
  await kafka.createTopic('orders', 2)
  await kafka.createTopic('accounts', 1, CONFIGS)
  await broker.settle()
  await produce(kafka, 0)
  for (const group of ['finished', 'behind']) await commit(kafka, group, 60)

  const mirrorMaker = await startMirrorMaker('meshmq', broker.port, ports)
  await untilCopied()
  await produce(kafka, 100)
  await transact(broker.port)
  await commit(kafka, 'finished', 200)
  await untilCopied()
  const { admin } = closeAfterTest(await connect({ servers: cluster.urls }))
  await eventually(async () => {
    const lags = new Map((await admin.consumerGroups({ stream: 'orders' })).map(({ group, lag }) => [group, lag]))
    return lags.get('finished') === 0 && lags.has('behind')
  }, POLLING)
  await mirrorMaker.stop()

  await meshmq.produce('orders', ['after the move'])
  expect(await unreadBy(meshmq, 'finished')).toEqual(['after the move'])
  const expected = [...(await unreadBy(kafka, 'behind')), 'after the move']
  expect((await unreadBy(meshmq, 'behind')).slice(-expected.length)).toEqual(expected)
  expect(await configsOf(meshmq)).toEqual(CONFIGS)
}

async function moveBack({ broker, ports, cluster }: Sides) {
  const kafka = await open(broker.port)
  let meshmq = await open(ports[0]!)
  await kafka.call('DeleteTopics', { topicNames: ['orders', 'accounts'], timeoutMs: 60_000 }, 5)
  await broker.settle()
  await produce(meshmq, 200, BACKLOG)
  await transact(ports[0]!)
  const mirrorMaker = await startMirrorMaker('kafka', broker.port, ports)
  await eventually(async () => (await kafka.offsetAt('orders', -1)).offset > 0, POLLING)
  // Each node is killed in turn, and so the leader is too. MirrorMaker has just got new records each time.
  for (const [i, node] of cluster.nodes.entries()) {
    await produce(meshmq, 200 + (i + 1) * BACKLOG, BACKLOG)
    await node.kill()
    node.start()
    await cluster.ready()
    meshmq = await open(ports[0]!)
  }
  const { offset: end } = await meshmq.offsetAt('orders', -1)
  await commit(meshmq, 'finished', end)
  const expected = await contentsOf(meshmq)
  await eventually(
    async () => {
      const copied = await contentsOf(kafka)
      return copied.every((records, i) => records.length >= expected[i]!.length)
    },
    { ...POLLING, pollMs: 2_000 },
  )
  await eventually(async () => (await unreadBy(kafka, 'finished')).length === 0, POLLING)
  await mirrorMaker.stop()

  expect(await contentsOf(kafka)).toEqual(expected)
  await kafka.produce('orders', ['after the way back'])
  expect(await unreadBy(kafka, 'finished')).toEqual(['after the way back'])
  const skipped = (await unreadBy(meshmq, 'behind')).length - (await unreadBy(kafka, 'behind')).length
  expect(skipped).toBeLessThan(0)
  expect(await configsOf(kafka)).toEqual(CONFIGS)
}

it('MirrorMaker moves records, configs and group offsets from Kafka, and back', { timeout: 1_800_000 }, async () => {
  const sides = await startBoth()
  await moveIn(sides)
  await moveBack(sides)
})
