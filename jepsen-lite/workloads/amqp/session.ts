/**
 * A typical RabbitMQ client: one amqplib connection, replaced by a connection to the next node when it breaks. amqplib
 * is not a dependency of the package, so it is loaded only when a run needs it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChannelModel, ConfirmChannel, ConsumeMessage } from 'amqplib'
import type { Completion, Json } from '../../history.ts'
import type { Body } from '../padding.ts'

export interface Received {
  /** The message's body. Reading this field throws if the body cannot be decoded. */
  readonly body: Json | Uint8Array
  /** The number of this delivery attempt, from 1. */
  readonly attempt: number
}

type Handle = (received: Received) => Promise<'ack' | 'nack' | 'keep'>

/** Heartbeats end a connection to a node that is partitioned or paused. */
const HEARTBEAT_SECONDS = 2
const CONNECT_MS = 5_000
/** An operation that takes longer than this many milliseconds is recorded as indeterminate. */
const PERFORM_MS = 10_000
export const JSON_TYPE = 'application/json'
const BINARY_TYPE = 'application/octet-stream'
/** The queues are quorum queues, since those report the delivery count of each message. */
const QUEUE_OPTIONS = { durable: true, arguments: { 'x-queue-type': 'quorum' } }

async function loadAmqplib(): Promise<typeof import('amqplib')> {
  return import('amqplib')
}

export async function requireAmqplib(): Promise<void> {
  await loadAmqplib().catch((cause: unknown) => {
    throw new Error("this workload needs the package amqplib: run 'npm install amqplib'", { cause })
  })
}

export async function connectTo(url: string | undefined): Promise<ChannelModel> {
  if (url === undefined) throw new Error('no node listens for AMQP')
  const { connect } = await loadAmqplib()
  return await connect(`${url}?heartbeat=${HEARTBEAT_SECONDS}`, { timeout: CONNECT_MS })
}

export class AmqpSession {
  readonly #urls: readonly string[]
  readonly #queue: string
  /** The index of the next node in the list. */
  #next: number
  #connection: ChannelModel | undefined
  /** Rejects when the connection has ended. */
  #broken: Promise<never> = new Promise(() => {})

  constructor(urls: readonly string[], first: number, queue: string) {
    this.#urls = urls
    this.#next = first
    this.#queue = queue
  }

  /** Runs `work` on an open connection, and resolves with the operation's outcome. Never rejects. */
  async perform(work: () => Promise<Json>): Promise<Completion> {
    try {
      this.#connection ??= await this.#connect()
    } catch (error) {
      return { type: 'fail', error: `NotConnected: ${error}` }
    }
    const timeout = new AbortController()
    const late = sleep(PERFORM_MS, undefined, { signal: timeout.signal }).then(() => {
      throw new Error(`no answer within ${PERFORM_MS} ms`)
    })
    try {
      return { type: 'ok', value: await Promise.race([work(), this.#broken, late]) }
    } catch (error) {
      // The state of the open calls is unknown, so the next operation uses a new connection.
      await this.close()
      return { type: 'info', error: `Unknown: ${error}` }
    } finally {
      timeout.abort()
      late.catch(() => {})
    }
  }

  /** Resolves when the message is confirmed. */
  async publish(body: Body): Promise<void> {
    const [content, contentType] = Buffer.isBuffer(body) ? [body, BINARY_TYPE] : [encode(body), JSON_TYPE]
    await this.#onChannel(async (channel) => {
      channel.sendToQueue(this.#queue, content, { persistent: true, contentType })
      await channel.waitForConfirms()
    })
  }

  /**
   * Receives up to `max` messages, and settles each as `handle` decides. Resolves when the acknowledgements are final,
   * and the unsettled messages are requeued.
   */
  async receive(max: number, waitMs: number, handle: Handle): Promise<void> {
    await this.#onChannel(async (channel) => {
      await channel.prefetch(max)
      const messages: ConsumeMessage[] = []
      const { consumerTag } = await channel.consume(this.#queue, (message) => void (message && messages.push(message)))
      const endsMs = performance.now() + waitMs
      while (messages.length < max && performance.now() < endsMs) await sleep(10)
      await channel.cancel(consumerTag)
      for (const message of messages) {
        const before = Number(message.properties.headers?.['x-delivery-count'] ?? 0)
        const as = await handle({
          get body() {
            return message.properties.contentType === BINARY_TYPE ? message.content : decode(message.content)
          },
          attempt: before + 1,
        })
        if (as === 'ack') channel.ack(message)
        if (as === 'nack') channel.nack(message)
      }
      await channel.assertQueue(this.#queue, QUEUE_OPTIONS)
    })
  }

  /** Sends a burst of numbered messages through a new queue, and returns the numbers in delivery order. */
  async train(count: number): Promise<number[]> {
    const numbers: number[] = []
    await this.#onChannel(async (channel) => {
      const { queue } = await channel.assertQueue('', { exclusive: true })
      const take = (message: ConsumeMessage | null) => void (message && numbers.push(Number(decode(message.content))))
      await channel.consume(queue, take, { noAck: true })
      for (let i = 0; i < count; i++) channel.sendToQueue(queue, encode(i))
      await channel.waitForConfirms()
      const endsMs = performance.now() + PERFORM_MS
      while (numbers.length < count && performance.now() < endsMs) await sleep(10)
      await channel.deleteQueue(queue)
    })
    return numbers
  }

  async close(): Promise<void> {
    const connection = this.#connection
    this.#connection = undefined
    // Ignore an error from closing, since a broken connection is closed already.
    await Promise.race([connection?.close().catch(() => {}), sleep(1_000)])
  }

  async #onChannel(work: (channel: ConfirmChannel) => Promise<void>): Promise<void> {
    const channel = await this.#connection!.createConfirmChannel()
    // Ignore the channel's error event, since the calls on the channel reject with the error too.
    channel.on('error', () => {})
    await work(channel)
    await channel.close()
  }

  async #connect(): Promise<ChannelModel> {
    const connection = await connectTo(this.#urls[this.#next++ % this.#urls.length])
    this.#broken = new Promise((_, reject) => {
      connection.on('error', reject)
      connection.on('close', () => {
        if (this.#connection === connection) this.#connection = undefined
        reject(new Error('the connection is closed'))
      })
    })
    this.#broken.catch(() => {})
    const channel = await connection.createChannel()
    await channel.assertQueue(this.#queue, QUEUE_OPTIONS)
    await channel.close()
    return connection
  }
}

export function encode(body: unknown): Buffer {
  return Buffer.from(JSON.stringify(body))
}

export function decode(bytes: Buffer): Json {
  return JSON.parse(bytes.toString()) as Json
}
