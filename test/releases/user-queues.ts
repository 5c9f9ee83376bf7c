/**
 * A user's TypeScript program. It is only type-checked, against the previous release and against the present source
 * (test/releases/types.test.ts). It leans on the types of messages, topics and handlers.
 */
import {
  type Client,
  type ConnectOptions,
  connect,
  type DeadLetter,
  type Handler,
  type Message,
  type PublishOptions,
  type Queue,
  type QueueOptions,
  type QueueStats,
  type Reply,
  reply,
  type StandardSchema,
  type StoredMessage,
  type Topic,
  type Transaction,
  topic,
  type UserChanges,
} from 'meshmq'
import { TestMesh } from 'meshmq/testing'

interface Order {
  readonly id: number
}
declare const client: Client
declare const fromText: StandardSchema<Order, string>

export async function readUntypedResults(): Promise<unknown[]> {
  const stats: QueueStats = await client.queue('jobs').stats()
  const figures: Readonly<Record<string, unknown>> = stats
  const status: Readonly<Record<string, unknown>> = await client.admin.cluster()
  const cluster = await client.admin.cluster()
  const name: string = 'published'
  return [
    figures,
    status,
    stats[name],
    stats.ofALaterRelease,
    stats.published as number,
    stats.maxAttempts as number | undefined,
    stats.overridden as string[],
    stats.redrives as { moved: number }[],
    typeof stats.deadLetter === 'string',
    cluster[name],
    cluster.leader as string,
    cluster.members as { id: string; connected: boolean }[],
    cluster.alarms as string[],
    cluster.machine as { version: number },
    cluster as { leader?: string; term: number },
  ]
}

export async function useTopics(): Promise<unknown[]> {
  const parsed: Topic<Order, string> = topic<Order, string>('orders.created', fromText)
  const written: Topic<Order> = { name: 'orders.paid' }
  const all: Topic[] = [parsed, written]
  await client.publish(parsed, '{}')
  await client.publishBatch([{ topic: written, body: { id: 1 } }])
  const untyped = await client.request(written, { id: 1 })
  const named = await client.request<{ price: number }>(written, { id: 1 })
  const both = await client.request<{ price: number }, Order>(written, { id: 1 })
  const annotated: Message<{ price: number }> = await client.request(written, { id: 1 })
  const quote: Handler<Order, Promise<{ price: number }>> = async ({ body }) => ({ price: body.id })
  const withHeaders = (): Reply => reply({ price: 3 }, { headers: { currency: 'EUR' } })
  await client.respond(written, quote)
  await client.respond(parsed, ({ body }) => (body.id > 0 ? body.id : reply()))
  await client.respond('price', withHeaders)
  await client.respond<Order, Reply>(written, withHeaders)
  await client.respond<Order, { price: number }>('price', quote)
  await client.respond<Order>('price', () => {})
  return [all, untyped.body.anything, named.body.price, both.body.price, annotated]
}

export async function useTransactions(jobs: Queue<Order>, message: Message<Order>): Promise<void> {
  const forward = (tx: Pick<Transaction, 'send'>, body: unknown) => tx.send(jobs.name, body, { priority: 5 })
  forward({ send: (queue: string, body: unknown) => void [queue, body] }, 1)
  await client.transaction((tx) => {
    tx.ack(message)
    forward(tx, 'anything')
    tx.publish('orders.paid', 7)
  })
}

export async function passOptions(options: Partial<ConnectOptions>, { tokens = {} }: UserChanges): Promise<unknown[]> {
  const publish: PublishOptions = { key: 'a', delayMs: 5 }
  const settings: QueueOptions = { maxAttempts: 3, retry: { initialMs: 10 } }
  const secrets: (string | null)[] = Object.values(tokens)
  await client.queue('jobs').declare(settings)
  await client.queue('jobs').send(1, publish)
  const mesh = await TestMesh.start()
  return [await connect(options), await connect('ws://127.0.0.1:7101', options), await mesh.connect(), secrets]
}

const deadLetter: DeadLetter = { queue: 'jobs', reason: 'failed', attempts: 1, count: 1, timestamp: new Date() }

const stored: StoredMessage<Order> = {
  id: '1',
  topic: 'jobs',
  exchange: undefined,
  body: { id: 1 },
  raw: new Uint8Array(),
  headers: {},
  contentType: undefined,
  correlationId: undefined,
  replyTo: undefined,
  key: undefined,
  priority: 4,
  timestamp: new Date(),
  attempt: 1,
  deadLetters: [deadLetter],
}

/** A message for the unit test of a handler. */
export const fakeMessage: Message<Order> = {
  ...stored,
  fencingToken: undefined,
  signal: new AbortController().signal,
  ack: async () => {},
  nack: async () => {},
  reject: async () => {},
  extend: async () => {},
}
