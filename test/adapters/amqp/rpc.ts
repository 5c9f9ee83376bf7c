/** AMQP callers and workers, for the tests of request queues. */
import type { Channel, ConsumeMessage, Options } from 'amqplib'
import type { MeshError } from '../../../client/index.ts'

export const HOUR_MS = 3_600_000
export const REPLY_TO = 'amq.rabbitmq.reply-to'
export const json = { contentType: 'application/json' }
export const bytesOf = (value: unknown) => Buffer.from(JSON.stringify(value))
export const jsonIn = ({ content }: ConsumeMessage) => JSON.parse(String(content))

export function errorOf(call: Promise<unknown>): Promise<MeshError & { cause: Record<string, unknown> }> {
  return call.then(
    () => Promise.reject(new Error('the call has succeeded')),
    (error) => error,
  )
}

/** Consumes a queue, and hands out its deliveries in order. */
export async function inbox(channel: Channel, queue: string, options?: Options.Consume) {
  const unread: ConsumeMessage[] = []
  const readers: ((message: ConsumeMessage) => void)[] = []
  const take = (message: ConsumeMessage | null) => (readers.shift() ?? ((each) => unread.push(each)))(message!)
  const { consumerTag } = await channel.consume(queue, take, options)
  const next = async () =>
    unread.length > 0 ? unread.shift()! : await new Promise<ConsumeMessage>((resolve) => readers.push(resolve))
  return { consumerTag, unread, next }
}

/** Returns a function that calls a request queue, and resolves with the channel's next reply. */
export async function caller(channel: Channel, replyTo = REPLY_TO, noAck = true) {
  const replies = await inbox(channel, replyTo, { noAck })
  return (queue: string, body: Buffer, options?: Options.Publish) => {
    channel.sendToQueue(queue, body, { replyTo, ...options })
    return replies.next()
  }
}

export function replyTo(channel: Channel, { properties }: ConsumeMessage, body: Buffer, options?: Options.Publish) {
  channel.sendToQueue(properties.replyTo, body, { correlationId: properties.correlationId, ...options })
}

/** Starts a worker that replies with the body and the content type of each request. */
export async function echo(channel: Channel, queue: string): Promise<void> {
  await channel.consume(queue, (request) => {
    if (request === null) return
    replyTo(channel, request, request.content, { contentType: request.properties.contentType })
    channel.ack(request)
  })
}

/** Resolves when the node has read all that the channel has sent. */
export async function roundTrip(channel: Channel): Promise<void> {
  await channel.checkQueue(REPLY_TO)
}

/** Puts the channel in transaction mode. amqplib has no calls for that, but encodes the methods. */
export async function transacted(channel: Channel) {
  const TX_CLASS = 90 << 16
  const { rpc } = channel as unknown as { rpc(method: number, fields: object, expected: number): Promise<unknown> }
  const call = (method: number) => rpc.call(channel, TX_CLASS + method, {}, TX_CLASS + method + 1)
  await call(10)
  return { commit: () => call(20), rollback: () => call(30) }
}
