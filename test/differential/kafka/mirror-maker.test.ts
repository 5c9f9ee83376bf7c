/**
 * Follows "Move your data" in docs/migrate/from-kafka.md, with a real Kafka and the page's own configuration of
 * MirrorMaker.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { ServerProcess } from '../../../bench/brokers/server-process.ts'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { connected, portOf, useCluster, wireClientOf } from '../../adapters/kafka/cluster.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/place.ts'
import { javaOptions, startKafka } from './broker.ts'

const JARS = path.resolve(import.meta.dirname, '../../../node_modules/.cache/mirror-maker-4.1.0/libs')
const PARTITIONS = [
  ['orders', 0],
  ['orders', 1],
  ['accounts', 0],
] as const
const CONFIGS = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '604800000' }
const POLLING = { withinMs: 400_000, pollMs: 500 }

const mesh = useCluster(3)

function startMirrorMaker(kafkaPort: number, restPort: number): ServerProcess {
  const page = readFileSync(new URL('../../../docs/migrate/from-kafka.md', import.meta.url), 'utf8')
  const settings = /```properties\n(.*?)```/s
    .exec(page)![1]!
    .replace('kafka.example:9092', `127.0.0.1:${kafkaPort}`)
    .replace('meshmq.example:9092', `127.0.0.1:${portOf(mesh())}`)
    .replace(':8083', `:${restPort}`)
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-mirror-'))
  const file = path.join(folder, 'mm2.properties')
  writeFileSync(file, settings)
  const program = ['org.apache.kafka.connect.mirror.MirrorMaker', file, '--clusters', 'meshmq']
  const server = new ServerProcess('MirrorMaker', ['java', ...javaOptions(JARS), ...program], path.join(folder, 'out'))
  onTestFinished(async () => {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  })
  return server
}

/** Appends 100 records to each partition. Their values are their offsets in Kafka. */
async function produce(kafka: WireClient, from: number) {
  const records = Array.from({ length: 100 }, (_, i) => ({
    key: `key-${i % 7}`,
    value: `${from + i}`,
    headers: [['trace', `${i}`] as const],
  }))
  for (const [topic, partition] of PARTITIONS) {
    expect(await kafka.produce(topic, records, { partition })).toMatchObject({ errorCode: 0, baseOffset: from })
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

async function contentsOf(client: WireClient) {
  const all = await Promise.all(
    PARTITIONS.map(([topic, partition]) => client.readAll(topic, 0, { partition, isolationLevel: 1 })),
  )
  return all.map((records) => records.map(({ offset: _, ...record }) => record))
}

function commit(kafka: WireClient, groupId: string, committedOffset: number) {
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset }] }]
  return kafka.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics }, 8)
}

/** The values that the group reads next. Rejects while it has no offset. */
async function unreadBy(client: WireClient, groupId: string) {
  const { topics } = await client.call('OffsetFetch', { groupId, topics: null }, 7)
  return (await client.readAll('orders', topics[0]!.partitions[0]!.committedOffset)).map(({ value }) => value)
}

it('MirrorMaker moves records, configs and group offsets from Kafka', { timeout: 900_000 }, async () => {
  const [restPort, ...ports] = await freePorts(3)
  const broker = closeAfterTest(await startKafka(ports))
  const [kafka, meshmq] = [closeAfterTest(await WireClient.open(broker.port)), await wireClientOf(mesh(), 'n2')]
  const untilCopied = () =>
    eventually(async () => {
      // Kafka leaves it to its clients to drop aborted records.
      const committed = (await contentsOf(kafka)).map((records) => records.filter(({ value }) => value !== 'abort'))
      expect(await contentsOf(meshmq)).toEqual(committed)
      return true
    }, POLLING)
  await kafka.createTopic('orders', 2)
  await kafka.createTopic('accounts', 1, CONFIGS)
  await broker.settle()
  await produce(kafka, 0)
  for (const group of ['finished', 'behind']) await commit(kafka, group, 60)

  const mirrorMaker = startMirrorMaker(broker.port, restPort!)
  await untilCopied()
  await produce(kafka, 100)
  await transact(broker.port)
  await commit(kafka, 'finished', 200)
  await untilCopied()
  const { admin } = await mesh().client('n1')
  await eventually(async () => {
    const lags = new Map((await admin.consumerGroups({ stream: 'orders' })).map(({ group, lag }) => [group, lag]))
    return lags.get('finished') === 0 && lags.has('behind')
  }, POLLING)
  await mirrorMaker.stop()

  await meshmq.produce('orders', ['after the move'])
  expect(await unreadBy(meshmq, 'finished')).toEqual(['after the move'])
  const expected = [...(await unreadBy(kafka, 'behind')), 'after the move']
  expect((await unreadBy(meshmq, 'behind')).slice(-expected.length)).toEqual(expected)
  const resources = [{ resourceType: 2, resourceName: 'accounts', configurationKeys: Object.keys(CONFIGS) }]
  const { configs } = (await meshmq.call('DescribeConfigs', { resources })).results[0]!
  expect(Object.fromEntries(configs.map(({ name, value }) => [name, value]))).toEqual(CONFIGS)
})
