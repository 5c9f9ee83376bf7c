/**
 * A worker and a caller of requests on one AMQP channel, as in RabbitMQ's tutorial on RPC. A broken connection is
 * replaced by one to the next node.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Channel, ChannelModel, ConsumeMessage } from 'amqplib'
import { type ErrorCode, MeshError } from '../../../client/index.ts'
import { fields } from '../../check/operations.ts'
import type { Json } from '../../history.ts'
import type { ClientContext } from '../../workload.ts'
import type { Body } from '../padding.ts'
import type { OtherProtocol, Serve } from '../request-reply.ts'
import { connectTo, decode, encode, JSON_TYPE } from './session.ts'

const REQUEST_QUEUE = 'amq.request.'
const REPLY_QUEUE = 'amq.rabbitmq.reply-to'
const PREFETCH = 4
/** A call ends this long after its timeout, if its node has not even sent that error, in milliseconds. */
const SILENCE_MS = 3_000
const CONNECTING_MS = 200
const CLOSE_MS = 1_000

interface Link {
  readonly connection: ChannelModel
  readonly channel: Channel
  /** Ends each open call, by its correlation id. Without a reply, the call's outcome is unknown. */
  readonly calls: Map<string, (reply?: ConsumeMessage) => void>
}

interface Failure extends Pick<MeshError, 'message' | 'outcome'> {
  readonly code: ErrorCode
  readonly cause?: { readonly message: string }
}

export class AmqpRpc implements OtherProtocol {
  readonly #context: ClientContext
  readonly #topics: readonly string[]
  readonly #serve: Serve
  #link: Promise<Link> | undefined
  /** The index of the next node in the list. */
  #next: number
  #calls = 0

  constructor(context: ClientContext, topics: readonly string[], serve: Serve) {
    this.#context = context
    this.#topics = topics
    this.#serve = serve
    this.#next = context.process
  }

  async connect(): Promise<void> {
    await this.#connected().catch(() => {})
  }

  async request(topic: string, body: Body, { timeoutMs }: { timeoutMs: number }): Promise<{ readonly body: unknown }> {
    const { connection, channel, calls } = await this.#connectedSoon().catch((cause: unknown) => {
      throw new MeshError('Connection', `not connected: ${cause}`, { outcome: 'not-applied' })
    })
    const correlationId = String(++this.#calls)
    const { promise, resolve } = Promise.withResolvers<ConsumeMessage | undefined>()
    const timer = setTimeout(resolve, timeoutMs + SILENCE_MS)
    calls.set(correlationId, resolve)
    try {
      const properties = { correlationId, replyTo: REPLY_QUEUE, expiration: timeoutMs, contentType: JSON_TYPE }
      channel.sendToQueue(REQUEST_QUEUE + topic, encode(body), properties)
    } catch {
      resolve(undefined)
    }
    const reply = await promise
    clearTimeout(timer)
    calls.delete(correlationId)
    if (reply === undefined) {
      await end(connection)
      throw new MeshError('Connection', 'the AMQP connection has ended, or is silent', { outcome: 'unknown' })
    }
    if (reply.properties.type === 'error') {
      const { code, message, outcome, cause } = fields(decode(reply.content)).err as unknown as Failure
      throw new MeshError(code, message, { outcome, cause: cause && new Error(cause.message) })
    }
    await this.#record('amqp-reply')
    return { body: decode(reply.content) }
  }

  async close(): Promise<void> {
    await this.#link?.then(({ connection }) => end(connection)).catch(() => {})
  }

  /** A node without a leader delays its login for seconds, and the process would make no other request meanwhile. */
  async #connectedSoon(): Promise<Link> {
    const link = await Promise.race([this.#connected(), sleep(CONNECTING_MS)])
    if (link === undefined) throw new Error('still connecting')
    return link
  }

  #connected(): Promise<Link> {
    if (this.#link !== undefined) return this.#link
    const forget = () => {
      if (this.#link === link) this.#link = undefined
    }
    const link = this.#open(forget)
    link.catch(forget)
    this.#link = link
    return link
  }

  async #open(onClose: () => void): Promise<Link> {
    const urls = this.#context.adapterUrls?.amqp ?? []
    const connection = await connectTo(urls[this.#next++ % urls.length])
    const calls: Link['calls'] = new Map()
    // An error is followed by the event `close`.
    connection.on('error', () => {})
    connection.on('close', () => {
      onClose()
      for (const endCall of calls.values()) endCall()
    })
    try {
      const channel = await connection.createChannel()
      channel.on('error', () => void end(connection))
      await channel.consume(REPLY_QUEUE, (reply) => reply && calls.get(reply.properties.correlationId)?.(reply), {
        noAck: true,
      })
      await channel.prefetch(PREFETCH)
      const link = { connection, channel, calls }
      for (const topic of this.#topics)
        await channel.consume(
          REQUEST_QUEUE + topic,
          (request) => void (request ? this.#work(link, request) : end(connection)),
        )
      return link
    } catch (error) {
      await end(connection)
      throw error
    }
  }

  /** After `requeues` or `leaves`, an ordinary queue would deliver the request again. */
  async #work({ connection, channel }: Link, request: ConsumeMessage): Promise<void> {
    const body: Json = decode(request.content)
    const [type, content] = await this.#serve({ topic: request.fields.routingKey, body }).then(
      (answer) => ['result', encode(answer)] as const,
      ({ message }: Error) => ['error', encode({ message })] as const,
    )
    await this.#record('amqp-serve')
    const { requeues, leaves } = fields(body)
    if (leaves === true) return await end(connection)
    try {
      if (requeues === true) return channel.nack(request, false, true)
      const { replyTo, correlationId } = request.properties
      channel.sendToQueue(replyTo, content, { type, correlationId, contentType: JSON_TYPE })
      channel.ack(request)
    } catch {
      // The channel has closed meanwhile, which has failed the request.
    }
  }

  #record(f: string): Promise<void> {
    return this.#context.emit(`${this.#context.process} amqp`, f, null)
  }
}

async function end(connection: ChannelModel): Promise<void> {
  // Closing a broken connection fails, and a silent one ends by its heartbeats.
  await Promise.race([connection.close().catch(() => {}), sleep(CLOSE_MS)])
}
