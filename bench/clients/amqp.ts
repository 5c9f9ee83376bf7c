/** Uses RabbitMQ, or meshmq's AMQP adapter, through amqplib. */
import { type Channel, type ChannelModel, type ConfirmChannel, type ConsumeMessage, connect } from 'amqplib'
import { sleep } from '../stats/figures.ts'
import type { BrokerClient, Source } from './client.ts'

/** Each queue is bound to this exchange with its topic. */
export const EXCHANGE = 'amq.direct'
/** Direct reply-to: replies to this address arrive on the channel that sent the request. */
const REPLIES = 'amq.rabbitmq.reply-to'
/** An incomplete batch of messages is acknowledged after this time. */
const ACK_WAIT_MS = 5
const STORING_MS = 1000

export async function openAmqp(url: string): Promise<BrokerClient> {
  const connection = await connect(url, { noDelay: true })
  return new AmqpClient(connection, await connection.createConfirmChannel(), await connection.createChannel())
}

class AmqpClient implements BrokerClient {
  readonly #connection: ChannelModel
  readonly #confirming: ConfirmChannel
  readonly #channel: Channel
  readonly #waiting = new Map<string, (reply: Buffer) => void>()
  #requests = 0
  #replies: Promise<unknown> | undefined
  /** Acknowledges the incomplete batch. */
  #ack: (() => void) | undefined
  #queue = ''

  constructor(connection: ChannelModel, confirming: ConfirmChannel, channel: Channel) {
    this.#connection = connection
    this.#confirming = confirming
    this.#channel = channel
  }

  publish(topic: string, body: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error: unknown) => (error ? reject(error) : resolve())
      this.#confirming.publish(EXCHANGE, topic, body, { persistent: true }, settle)
    })
  }

  async consume({ queue, prefetch, ackEvery }: Source, onMessage: (body: Uint8Array) => void): Promise<void> {
    let unacked = 0
    let last: ConsumeMessage | undefined
    let timer: NodeJS.Timeout | undefined
    const ack = () => {
      clearTimeout(timer)
      timer = undefined
      if (last !== undefined) this.#channel.ack(last, unacked > 1)
      last = undefined
      unacked = 0
    }
    this.#ack = ack
    this.#queue = queue
    await this.#channel.prefetch(prefetch)
    await this.#channel.consume(queue, (message) => {
      if (message === null) throw new Error('the broker has cancelled the consumer')
      onMessage(message.content)
      last = message
      unacked += 1
      if (unacked >= ackEvery) ack()
      else timer ??= setTimeout(ack, ACK_WAIT_MS)
    })
  }

  async settle(): Promise<void> {
    this.#ack?.()
    // The broker replies only after it has processed the earlier frames of the channel.
    await this.#channel.checkQueue(this.#queue)
  }

  async request(topic: string, body: Buffer): Promise<Buffer> {
    this.#replies ??= this.#channel.consume(REPLIES, (reply) => this.#settleRequest(reply!), { noAck: true })
    await this.#replies
    return new Promise((resolve) => {
      const correlationId = (this.#requests++).toString(36)
      this.#waiting.set(correlationId, resolve)
      this.#channel.sendToQueue(topic, body, { correlationId, replyTo: REPLIES })
    })
  }

  /** Requests wait in a queue of this connection, which the broker does not store. */
  async respond(topic: string): Promise<void> {
    await this.#channel.assertQueue(topic, { exclusive: true, durable: false })
    const answer = (request: ConsumeMessage | null) => {
      const { replyTo, correlationId } = request!.properties
      this.#channel.sendToQueue(replyTo, request!.content, { correlationId })
    }
    await this.#channel.consume(topic, answer, { noAck: true })
  }

  async close(): Promise<void> {
    // When a channel closes, RabbitMQ requeues messages whose acknowledgement it has not yet stored.
    if (this.#ack !== undefined) await sleep(STORING_MS)
    await this.#connection.close()
  }

  #settleRequest({ properties, content }: ConsumeMessage): void {
    const settle = this.#waiting.get(properties.correlationId)
    this.#waiting.delete(properties.correlationId)
    settle?.(content)
  }
}
