/** One broker of Kafka 4.4 on loopback, with its files in a temporary folder. */
import { execFile } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { ServerProcess } from '../../../bench/brokers/server-process.ts'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { poll } from './side.ts'

/** Where scripts/install-programs.js puts Kafka. */
const JARS = path.resolve(import.meta.dirname, '../../../node_modules/.cache/kafka-4.4.0/libs')
export const javaOptions = (jars: string) => [
  ...['-cp', path.join(jars, '*'), '-Xmx384m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'],
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=error',
]
const JAVA_OPTIONS = javaOptions(JARS)
const CLUSTER_ID = 'bWVzaG1xLWRpZmYtdGVzdA'
const DAY_MS = 86_400_000
const BARRIER = 'barrier'

export interface Kafka {
  readonly port: number
  /** Resolves when the partitions and the coordinators have all earlier changes of topics and configs. */
  settle(): Promise<void>
  close(): Promise<void>
}

/** `ports` are two: for clients, and for the controller. */
export async function startKafka(ports: readonly number[], overrides: Record<string, number> = {}): Promise<Kafka> {
  if (!existsSync(JARS)) throw new Error('Kafka is missing: run `node scripts/install-programs.js kafka`')
  const [port, controllerPort] = ports as [number, number]
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-kafka-'))
  const file = path.join(folder, 'server.properties')
  const settings = Object.entries({ ...settingsOf(port, controllerPort, path.join(folder, 'data')), ...overrides })
  writeFileSync(file, settings.map(([name, value]) => `${name}=${value}\n`).join(''))
  const format = ['kafka.tools.StorageTool', 'format', '--cluster-id', CLUSTER_ID, '--config', file]
  await promisify(execFile)('java', [...JAVA_OPTIONS, ...format])
  const server = new ServerProcess('Kafka', ['java', ...JAVA_OPTIONS, 'kafka.Kafka', file], path.join(folder, 'out'))
  const kafka = await attachKafka(await server.ready(() => WireClient.open(port)))
  const close = async () => {
    await kafka.close()
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  }
  return { ...kafka, close }
}

/** Waits until both coordinators run, which Kafka starts at their first use. */
export async function attachKafka(client: WireClient): Promise<Kafka> {
  const readOffsets = () => client.call('OffsetFetch', { groupId: BARRIER, topics: null, requireStable: true }, 7)
  const initProducer = () => client.call('InitProducerId', { transactionalId: BARRIER, transactionTimeoutMs: 1000 })
  await client.createTopic(BARRIER)
  await poll('the coordinators', async () => {
    for (const keyType of [0, 1]) await client.call('FindCoordinator', { keyType, key: BARRIER }, 3)
    return (await readOffsets()).errorCode === 0 && (await initProducer()).errorCode === 0
  })
  let count = Date.now()
  const resource = { resourceType: 2, resourceName: BARRIER }
  const change = async () => {
    const wanted = ++count
    const configs = [{ name: 'retention.ms', value: `${wanted}` }]
    await client.call('IncrementalAlterConfigs', { resources: [{ ...resource, configs }] })
    await poll('the metadata', async () => {
      const resources = [{ ...resource, configurationKeys: ['retention.ms'] }]
      return Number((await client.call('DescribeConfigs', { resources })).results[0]!.configs[0]!.value) >= wanted
    })
  }
  // The broker shows a batch of changes before it has applied the batch. Once it shows the next one, it has.
  const settle = async () => {
    await change()
    await change()
    await readOffsets()
  }
  return { port: client.socket.remotePort!, settle, close: () => client.close() }
}

function settingsOf(port: number, controllerPort: number, folder: string): Record<string, string | number> {
  return {
    'node.id': 1,
    'process.roles': 'broker,controller',
    listeners: `PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}`,
    'controller.listener.names': 'CONTROLLER',
    'controller.quorum.voters': `1@127.0.0.1:${controllerPort}`,
    'controller.quorum.append.linger.ms': 0,
    'log.dirs': folder,
    'offsets.topic.num.partitions': 1,
    'offsets.topic.replication.factor': 1,
    'transaction.state.log.num.partitions': 1,
    'transaction.state.log.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    'group.consumer.assignment.interval.ms': 0,
    'transaction.max.timeout.ms': 3_600_000,
    'group.initial.rebalance.delay.ms': 0,
    'group.coordinator.append.linger.ms': 0,
    // A busy machine must not fence the broker, and no timer may remove records.
    'broker.session.timeout.ms': DAY_MS,
    'log.initial.task.delay.ms': DAY_MS,
    'log.cleaner.backoff.ms': DAY_MS,
    'log.cleaner.dedupe.buffer.size': 2 ** 21,
  }
}
