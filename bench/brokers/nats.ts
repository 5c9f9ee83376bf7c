/** The nodes of an installed NATS server. A queue is a durable consumer of a JetStream stream with a replica on each. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type JetStreamManager, jetstreamManager, RetentionPolicy, StorageType } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { natsName } from '../clients/nats.ts'
import type { BenchOptions } from '../options.ts'
import { type Broker, nodeNumbers, topicOf, whenReady } from './broker.ts'
import { ServerProcess } from './server-process.ts'

/** By the value of `sync_interval`. The first is the server's default. */
const meanings = {
  '2m': 'a majority has the message in its page cache, which the server syncs every two minutes',
  always: 'a majority has synced the message',
}
type Sync = keyof typeof meanings

/** The limits of the server are raised, so that it takes large messages and disconnects no consumer of them. */
export async function startNats(options: BenchOptions, program: string, sync: Sync): Promise<Broker> {
  const directory = path.join(options.directory, 'nats')
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  const address = (i: number) => `127.0.0.1:${options.port + i}`
  const numbers = nodeNumbers(options)
  const routes = numbers.map((i) => `nats://${address(options.nodes + i)}`).join(', ')
  const nodes = numbers.map((i) => {
    const cluster = `cluster { name: bench, listen: ${address(options.nodes + i)}, routes: [${routes}] }`
    const file = path.join(directory, `n${i}`)
    writeFileSync(
      `${file}.conf`,
      `server_name: n${i}
listen: ${address(i)}
max_payload: 17MB
max_pending: 512MB
jetstream { store_dir: "${file}", sync_interval: "${sync}" }
${options.nodes > 1 ? cluster : ''}
`,
    )
    return new ServerProcess(`NATS node ${i + 1}`, [program, '-c', `${file}.conf`], `${file}.log`)
  })
  return whenReady(new NatsBroker(options, directory, nodes, meanings[sync]))
}

class NatsBroker implements Broker {
  readonly confirms: string
  readonly urls: readonly string[]
  readonly directory: string
  readonly #options: BenchOptions
  readonly #nodes: readonly ServerProcess[]
  #connection: NatsConnection | undefined
  #manager: JetStreamManager | undefined

  constructor(options: BenchOptions, directory: string, nodes: readonly ServerProcess[], confirms: string) {
    this.confirms = confirms
    this.#options = options
    this.directory = directory
    this.#nodes = nodes
    this.urls = nodes.map((_, i) => `nats://127.0.0.1:${options.port + i}`)
  }

  get version(): string {
    return this.#connection?.info?.version ?? ''
  }

  get pids(): number[] {
    return this.#nodes.map(({ pid }) => pid)
  }

  async ready(): Promise<void> {
    for (const [i, node] of this.#nodes.entries()) {
      const connection = await node.ready(() => connect({ servers: this.urls[i]!, maxReconnectAttempts: -1 }))
      if (i === 0) this.#connection = connection
      else await connection.close()
    }
    // JetStream answers once its nodes have elected a leader.
    this.#manager = await this.#nodes[0]!.ready(() => jetstreamManager(this.#connection!))
    await this.#nodes[0]!.ready(() => this.#create('ready'))
    await this.#manager.streams.delete('ready')
  }

  async declare(topic: string): Promise<void> {
    await this.#create(topic)
  }

  async clientUrl(topic: string): Promise<string> {
    const { cluster } = await this.#manager!.streams.info(natsName(topic))
    const leader = nodeNumbers(this.#options).find((i) => cluster?.leader === `n${i}`)
    if (leader === undefined) throw new Error('the stream has no leader')
    return this.urls[this.#options.on === 'leader' ? leader : (leader + 1) % this.urls.length]!
  }

  async messagesIn(queue: string): Promise<number> {
    const { streams, consumers } = this.#manager!
    const stream = natsName(topicOf(queue))
    // Until a consumer exists, the queue holds all messages of the stream.
    for await (const { name, num_pending, num_ack_pending } of consumers.list(stream)) {
      if (name === natsName(queue)) return num_pending + num_ack_pending
    }
    return (await streams.info(stream)).state.messages
  }

  async delete([queue]: readonly string[]): Promise<void> {
    await this.#manager!.streams.delete(natsName(topicOf(queue!)))
  }

  async stop(): Promise<void> {
    await this.#connection?.close()
    await Promise.all(this.#nodes.map((node) => node.stop()))
  }

  #create(topic: string): Promise<unknown> {
    return this.#manager!.streams.add({
      name: natsName(topic),
      subjects: [topic],
      storage: StorageType.File,
      num_replicas: this.urls.length,
      retention: RetentionPolicy.Limits,
    })
  }
}
