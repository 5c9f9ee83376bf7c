/** Three brokers of Apache Kafka, each of which is also a controller. */
import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import kafkajs from 'kafkajs'
import { refuseUsedPorts } from '../../node/cli/local/dev-ports.ts'
import { ServerProcess } from '../brokers/server-process.ts'
import type { Server } from '../protocols/servers.ts'
import { bytesIn } from '../stats/system.ts'
import type { KafkaTools } from './tools.ts'

const IDS = [1, 2, 3]

/** Runs `work` with an admin client of these brokers. */
export async function withAdmin<T>(server: string, work: (admin: kafkajs.Admin) => Promise<T>): Promise<T> {
  const admin = new kafkajs.Kafka({ brokers: [server], logLevel: kafkajs.logLevel.NOTHING }).admin()
  await admin.connect()
  return await work(admin).finally(() => admin.disconnect())
}

/** Takes six ports. Resolves when all brokers are registered. */
export async function startKafka(port: number, directory: string, tools: KafkaTools): Promise<Server> {
  await refuseUsedPorts({ port, nodes: 2 * IDS.length })
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  const clusterId = `A${randomBytes(16).toString('base64url').slice(1)}`
  const files = IDS.map((id) => writeSettings(port, directory, id))
  for (const file of files) await tools.run('kafka.tools.StorageTool', ['format', '-t', clusterId, '-c', file])
  const addresses = IDS.map((id) => `127.0.0.1:${port + id - 1}`)
  const startedMs = performance.now()
  const brokers = files.map(
    (file) => new ServerProcess('Kafka', [...tools.java, '-Xmx1g', 'kafka.Kafka', file], `${file}.log`),
  )
  const stopBrokers = () => Promise.all(brokers.map((broker) => broker.stop()))
  try {
    await brokers[0]!.ready(async () => {
      const cluster = await withAdmin(addresses[0]!, (admin) => admin.describeCluster())
      if (cluster.brokers.length < IDS.length) throw new Error('a broker has not registered')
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

function writeSettings(port: number, directory: string, id: number): string {
  const controller = (each: number) => `127.0.0.1:${port + IDS.length + each - 1}`
  const settings = {
    'node.id': id,
    'process.roles': 'broker,controller',
    'log.dirs': path.join(directory, `${id}`),
    listeners: `PLAINTEXT://127.0.0.1:${port + id - 1},CONTROLLER://${controller(id)}`,
    'controller.listener.names': 'CONTROLLER',
    'controller.quorum.voters': IDS.map((each) => `${each}@${controller(each)}`).join(','),
    'min.insync.replicas': 2,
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
