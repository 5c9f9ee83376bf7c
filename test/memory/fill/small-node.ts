/** A real node with a small heap and all adapters, and clients of each protocol that end with it. */
import { SQS } from '@aws-sdk/client-sqs'
import amqp from 'amqplib'
import { Redis } from 'ioredis'
import { Kafka, logLevel } from 'kafkajs'
import { type Client, connect } from '../../../client/index.ts'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { settingsFor } from '../../adapters/sqs/cluster.ts'
import { type NodeProcess, ProcessCluster } from '../../proof/process-cluster.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/place.ts'

/** No wait takes this long unless the node hangs. */
export const HANG_MS = 600_000
const ADAPTERS = ['amqp', 'kafka', 'sqs', 'redis'] as const

export class SmallNode {
  readonly process: NodeProcess
  readonly ports: Record<(typeof ADAPTERS)[number], number>
  /** An operator's client. It is replaced by each restart. */
  client!: Client
  /** What the SDK's clients log in with, once the cluster has users. */
  login: { readonly user: string; readonly password: string } | undefined
  readonly #cluster: ProcessCluster
  #closers: (() => unknown)[] = []

  private constructor(cluster: ProcessCluster, ports: SmallNode['ports']) {
    this.#cluster = cluster
    this.process = cluster.nodes[0]!
    this.ports = ports
  }

  static async start(heapMib: number, more: object = {}): Promise<SmallNode> {
    const free = await freePorts(ADAPTERS.length)
    const ports = Object.fromEntries(ADAPTERS.map((name, i) => [name, free[i]!])) as SmallNode['ports']
    const options = Object.fromEntries(ADAPTERS.map((name) => [name, { listen: `127.0.0.1:${ports[name]}` }]))
    const node = new SmallNode(await ProcessCluster.start({ ...options, ...more, heapMib }, 1), ports)
    closeAfterTest({ close: () => node.#closeClients().then(() => node.#cluster.stop()) })
    node.client = await node.sdk()
    return node
  }

  async memory() {
    return (await this.client.admin.cluster()).memory!
  }

  /** Throws if the node has ended meanwhile. */
  async until(what: string, holds: () => Promise<boolean> | boolean): Promise<void> {
    const hasEnded = () => this.process.unexpectedExit !== undefined
    await eventually(async () => hasEnded() || (await holds()), { what, withinMs: HANG_MS, pollMs: 100 })
    if (hasEnded()) throw new Error(`${this.process.unexpectedExit}\n${this.process.output}`)
  }

  /** Kills the node, ends all clients, and starts the node again. */
  async restart(): Promise<void> {
    await this.process.kill()
    await this.#closeClients()
    this.process.start()
    await this.#cluster.ready()
    this.client = await this.sdk()
  }

  async sdk(): Promise<Client> {
    const options = { servers: this.process.url, logger: false, reconnect: false, ...this.login } as const
    const deadline = performance.now() + HANG_MS
    // A busy node may miss the handshake's timeout. Other errors are refusals, which the tests must see.
    const attempt = (): Promise<Client> =>
      connect(options).catch((error: Error) =>
        /no welcome within/.test(error.message) && performance.now() < deadline ? attempt() : Promise.reject(error),
      )
    const client = await attempt()
    this.#closers.push(() => client.close())
    return client
  }

  async amqp() {
    const connection = (await amqp.connect(`amqp://127.0.0.1:${this.ports.amqp}`)).on('error', () => {})
    // A blocked connection does not answer a close.
    this.#closers.push(() => (connection.connection as unknown as { stream: { destroy(): void } }).stream.destroy())
    const channel = (await connection.createConfirmChannel()).on('error', () => {})
    /** Rejects with the node's reason when it blocks or closes the connection. */
    const blocked = new Promise<never>((_, reject) => {
      connection.once('blocked', (why) => reject(new Error(why))).once('error', reject)
    })
    blocked.catch(() => {})
    return { connection, channel, blocked }
  }

  async kafka() {
    const brokers = [`127.0.0.1:${this.ports.kafka}`]
    const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 0 }, requestTimeout: HANG_MS })
    const [admin, producer] = [kafka.admin(), kafka.producer()]
    this.#closers.push(() => Promise.all([admin.disconnect(), producer.disconnect()]))
    await Promise.all([admin.connect(), producer.connect()])
    return { admin, producer }
  }

  async kafkaWire(): Promise<WireClient> {
    const client = await WireClient.open(this.ports.kafka)
    this.#closers.push(() => client.close())
    return client
  }

  sqs(maxSockets = 50): SQS {
    const settings = settingsFor(`http://127.0.0.1:${this.ports.sqs}`)
    const sqs = new SQS({ ...settings, requestHandler: { httpAgent: { maxSockets } } })
    this.#closers.push(() => sqs.destroy())
    return sqs
  }

  redis(): Redis {
    const options = { host: '127.0.0.1', port: this.ports.redis, retryStrategy: () => null, enableAutoPipelining: true }
    const redis = new Redis(options).on('error', () => {})
    this.#closers.push(() => redis.disconnect())
    return redis
  }

  async #closeClients(): Promise<void> {
    await Promise.allSettled(this.#closers.splice(0).map(async (close) => close()))
  }
}
