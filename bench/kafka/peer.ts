/** The brokers of Apache Kafka, each of which is also a controller. */
import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import kafkajs from 'kafkajs'
import { refuseUsedPorts } from '../../node/cli/local/dev-ports.ts'
import { nodeNumbers } from '../brokers/broker.ts'
import { ServerProcess } from '../brokers/server-process.ts'
import type { BenchOptions } from '../options.ts'
import type { Server } from '../protocols/servers.ts'
import { sleep } from '../stats/figures.ts'
import { bytesIn } from '../stats/system.ts'
import type { KafkaTools } from './tools.ts'

const LEADER_ATTEMPTS = 100
const LEADER_POLL_MS = 100

/** Runs `work` with an admin client of these brokers. */
export async function withAdmin<T>(server: string, work: (admin: kafkajs.Admin) => Promise<T>): Promise<T> {
  const admin = new kafkajs.Kafka({ brokers: [server], logLevel: kafkajs.logLevel.NOTHING }).admin()
  await admin.connect()
  return await work(admin).finally(() => admin.disconnect())
}

/**
 * Resolves when the leader of each partition answers. Kafka confirms a new topic before that, and a producer that starts
 * earlier can stall until its delivery timeout.
 */
export async function leadersOf(admin: kafkajs.Admin, topic: string): Promise<unknown> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await admin.fetchTopicOffsets(topic)
    } catch (error) {
      if (attempt === LEADER_ATTEMPTS) throw error
    }
    await sleep(LEADER_POLL_MS)
  }
}

/** Takes six ports. Resolves when all brokers are registered. */
export async function startKafka(options: BenchOptions, tools: KafkaTools): Promise<Server> {
  const { port } = options
  const directory = path.join(options.directory, 'kafka')
  const ids = nodeNumbers(options).map((i) => i + 1)
  await refuseUsedPorts({ port, nodes: 2 * ids.length })
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  const clusterId = `A${randomBytes(16).toString('base64url').slice(1)}`
  const files = ids.map((id) => writeSettings(port, directory, ids, id))
  for (const file of files) await tools.run('kafka.tools.StorageTool', ['format', '-t', clusterId, '-c', file])
  const addresses = ids.map((id) => `127.0.0.1:${port + id - 1}`)
  const startedMs = performance.now()
  const brokers = files.map(
    (file) => new ServerProcess('Kafka', [...tools.java, '-Xmx1g', 'kafka.Kafka', file], `${file}.log`),
  )
  const stopBrokers = () => Promise.all(brokers.map((broker) => broker.stop()))
  try {
    await brokers[0]!.ready(async () => {
      const cluster = await withAdmin(addresses[0]!, (admin) => admin.describeCluster())
      if (cluster.brokers.length < ids.length) throw new Error('a broker has not registered')
    })
  } catch (error) {
    await stopBrokers()
    throw error
  }
  return {
    addresses,
    pids: brokers.map(({ pid }) => pid),
    startMs: performance.now() - startedMs,
    storedBytes: (topic) => bytesOfTopic(path.join(directory, '1'), topic),
    stop: () => stopBrokers().then(() => rmSync(directory, { recursive: true, force: true })),
  }
}

/** A broker has a directory `TOPIC-N` for each partition. */
async function bytesOfTopic(data: string, topic: string): Promise<number> {
  const partitions = readdirSync(data).filter((name) => name.startsWith(`${topic}-`))
  const sizes = await Promise.all(partitions.map((name) => bytesIn(path.join(data, name))))
  return sizes.reduce((sum, size) => sum + size, 0)
}

function writeSettings(port: number, directory: string, ids: readonly number[], id: number): string {
  const controller = (each: number) => `127.0.0.1:${port + ids.length + each - 1}`
  const settings = {
    'node.id': id,
    'process.roles': 'broker,controller',
    'log.dirs': path.join(directory, `${id}`),
    listeners: `PLAINTEXT://127.0.0.1:${port + id - 1},CONTROLLER://${controller(id)}`,
    'controller.listener.names': 'CONTROLLER',
    'controller.quorum.voters': ids.map((each) => `${each}@${controller(each)}`).join(','),
    'default.replication.factor': ids.length,
    'min.insync.replicas': Math.ceil(ids.length / 2),
    'offsets.topic.replication.factor': ids.length,
    'transaction.state.log.replication.factor': ids.length,
    'transaction.state.log.min.isr': Math.ceil(ids.length / 2),
    'transaction.state.log.num.partitions': 3,
    'offsets.topic.num.partitions': 3,
    'group.initial.rebalance.delay.ms': 0,
    'log.segment.delete.delay.ms': 0,
    'controlled.shutdown.enable': false,
  }
  const file = path.join(directory, `${id}.properties`)
  writeFileSync(
    file,
    Object.entries(settings)
      .map(([name, value]) => `${name}=${value}\n`)
      .join(''),
  )
  return file
}
