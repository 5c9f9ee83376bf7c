/** Uses NATS: JetStream for messages that are stored, and plain messages for requests. */
import { AckPolicy, jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect, createInbox, type Msg, type NatsConnection } from '@nats-io/transport-node'
import type { BrokerClient, OnReplayed, Source, StreamSource } from './client.ts'

/** Streams and consumers of JetStream may not have a dot in their name. */
export function natsName(name: string): string {
  return name.replaceAll('.', '_')
}

export async function openNats(url: string): Promise<BrokerClient> {
  // The library's documentation recommends this option for fast requests.
  const connection = await connect({ servers: url, noAsyncTraces: true })
  const client = new NatsClient(connection)
  await connection.flush()
  return client
}

/**
 * A publish to JetStream is a request whose reply is the confirmation. This client handles the replies itself, since
 * the library's `publish` and `request` start a timer for each call and reach half the rate.
 */
class NatsClient implements BrokerClient {
  readonly #connection: NatsConnection
  readonly #inbox = `${createInbox()}.`
  readonly #waiting = new Map<string, (reply: Msg) => void>()
  #count = 0

  constructor(connection: NatsConnection) {
    this.#connection = connection
    connection.subscribe(`${this.#inbox}*`, { callback: (_, reply) => this.#settle(reply) })
  }

  async publish(topic: string, body: Buffer): Promise<void> {
    const confirmation = (await this.request(topic, body)).string()
    if (confirmation.includes('"error"')) throw new Error(confirmation)
  }

  async consume({ topic, queue, prefetch }: Source, onMessage: (body: Uint8Array) => void): Promise<void> {
    const [stream, name] = [natsName(topic), natsName(queue)]
    const { consumers } = await jetstreamManager(this.#connection)
    await consumers.add(stream, { durable_name: name, ack_policy: AckPolicy.Explicit, max_ack_pending: 5 * prefetch })
    const consumer = await jetstream(this.#connection).consumers.get(stream, name)
    await consumer.consume({
      max_messages: prefetch,
      callback: (message) => {
        onMessage(message.data)
        message.ack()
      },
    })
  }

  /** Uses an ordered consumer, whose state is in the memory of one server. */
  async replay({ topic, prefetch }: StreamSource, onMessage: OnReplayed): Promise<void> {
    const consumer = await jetstream(this.#connection).consumers.get(natsName(topic))
    for await (const { data } of await consumer.consume({ max_messages: prefetch })) {
      const next = onMessage(data)
      if (next === false) return
      if (next !== undefined) await next
    }
  }

  settle(): Promise<void> {
    return this.#connection.flush()
  }

  request(topic: string, body: Buffer): Promise<Msg> {
    return new Promise((resolve, reject) => {
      const id = (this.#count++).toString(36)
      this.#waiting.set(id, (reply) => {
        // The server sends an empty reply if the topic has no subscriber.
        if (reply.data.length > 0) resolve(reply)
        else reject(new Error(`no responder for ${topic}`))
      })
      this.#connection.publish(topic, body, { reply: this.#inbox + id })
    })
  }

  async respond(topic: string): Promise<void> {
    this.#connection.subscribe(topic, { callback: (_, request) => void request.respond(request.data) })
    await this.#connection.flush()
  }

  close(): Promise<void> {
    return this.#connection.close()
  }

  #settle(reply: Msg): void {
    const id = reply.subject.slice(this.#inbox.length)
    const settle = this.#waiting.get(id)
    this.#waiting.delete(id)
    settle?.(reply)
  }
}
