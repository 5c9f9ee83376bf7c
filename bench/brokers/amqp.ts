/** Code for all brokers that are used through AMQP. Each queue is a quorum queue. */
import { type Channel, type ChannelModel, connect } from 'amqplib'
import { EXCHANGE } from '../clients/amqp.ts'
import type { BenchOptions } from '../options.ts'
import type { Broker } from './broker.ts'

const REPLICAS = 3

export abstract class AmqpBroker implements Broker {
  abstract readonly version: string
  abstract readonly confirms: string
  abstract readonly urls: readonly string[]
  abstract readonly pids: readonly number[]
  abstract readonly directory: string
  /** The node on which queues are declared, which makes it their leader. */
  protected leader = 0
  readonly #on: BenchOptions['on']
  #connection: ChannelModel | undefined
  #channel: Channel | undefined

  constructor({ on }: BenchOptions) {
    this.#on = on
  }

  async declare(topic: string, queues: readonly string[]): Promise<void> {
    const isFirst = this.#connection === undefined
    this.#connection ??= await this.#connect()
    this.#channel ??= await this.#connection.createChannel()
    for (const queue of queues) {
      await this.#channel.assertQueue(queue, { durable: true, arguments: { 'x-queue-type': 'quorum' } })
      await this.#channel.bindQueue(queue, EXCHANGE, topic)
    }
    const replicas = isFirst ? await this.replicas(queues[0]!) : REPLICAS
    if (replicas !== REPLICAS) throw new Error(`the queue has ${replicas} replicas instead of ${REPLICAS}`)
  }

  async clientUrl(): Promise<string> {
    return this.urls[this.#on === 'leader' ? this.leader : (this.leader + 1) % this.urls.length]!
  }

  async messagesIn(queue: string): Promise<number> {
    return (await this.#channel!.checkQueue(queue)).messageCount
  }

  async delete(queues: readonly string[]): Promise<void> {
    for (const queue of queues) await this.#channel!.deleteQueue(queue)
  }

  async stop(): Promise<void> {
    // Closing a connection that is already lost throws.
    await this.#connection?.close().catch(() => {})
    await this.stopNodes()
  }

  async #connect(): Promise<ChannelModel> {
    const connection = await connect(this.urls[this.leader]!)
    // The next call reports a lost connection. An unhandled 'error' event would end the benchmark.
    connection.on('error', () => {})
    return connection
  }

  /** The number of replicas of the queue. */
  protected abstract replicas(queue: string): Promise<number>
  protected abstract stopNodes(): Promise<void>
}
