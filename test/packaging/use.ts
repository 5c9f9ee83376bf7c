/** A user's TypeScript program with the SDK. It is only type-checked, never run. The wrong lines must be errors. */
import { type Client, connect, MeshError, type Message, PermanentError, topic } from 'meshmq'

interface Order {
  readonly id: number
}

export async function use(): Promise<void> {
  const client: Client = await connect({ servers: ['ws://127.0.0.1:7101', 'ws://127.0.0.1:7102'] })
  const confirmed = await client.publish('orders.created', { id: 1 } satisfies Order, { headers: { source: 'web' } })
  confirmed.id satisfies string
  const handle = async (message: Message): Promise<void> => {
    message.topic satisfies string
    message.attempt satisfies number
    message.headers satisfies Readonly<Record<string, string>>
    const tenant: string = message.headers.tenant ?? ''
    tenant satisfies string
    if (message.attempt > 3) throw new PermanentError('enough')
  }
  await client.subscribe('orders.*', handle, { queue: 'billing', prefetch: 100 })
  for await (const message of client.subscribe('orders.#', { queue: 'audit' })) {
    await message.nack({ delayMs: 100 })
    break
  }
  const reply = await client.request('price.quote', { sku: 7 }, { timeoutMs: 1000 })
  reply.topic satisfies string
  await client.respond('price.quote', async () => ({ price: 3 }))
  // As in the README: bodies without a type may be used.
  await client.respond('price.quote', async (request) => ({ price: request.body.sku * 3 }))
  console.log('the price is', reply.body.price)
  // With types.
  await client.subscribe<Order>('orders.*', async (message) => message.body.id satisfies number)
  for await (const message of client.subscribe<Order>('orders.#')) message.body.id satisfies number
  await client.respond<{ sku: number }, { price: number }>('price.quote', ({ body }) => ({ price: body.sku }))
  const answer = await client.request<{ price: number }>('price.quote', { sku: 7 })
  answer.body.price satisfies number
  const [order] = await client.queue('billing').receive<Order>()
  order?.body.id satisfies number | undefined
  // @ts-expect-error: an order has no such field
  await client.subscribe<Order>('orders.*', (message) => message.body.total)
  // @ts-expect-error: an answer of another type
  await client.respond<{ sku: number }, { price: number }>('price.quote', () => ({ cost: 3 }))
  try {
    await client.drain()
  } catch (error) {
    if (error instanceof MeshError && error.outcome === 'unknown' && error.code === 'NoQuorum') throw error.cause
  }
  await client.close()
  // @ts-expect-error: a topic is text
  await client.publish(7, {})
  // @ts-expect-error: an address is text
  await connect({ servers: 7101 })
  const local = await connect()
  await local.close({ timeoutMs: 100 })
}

/** Programs pass the SDK's functions on, choose them by name, and replace them in tests. */
export async function passOn(client: Client, message: Message, how: 'ack' | 'nack' | 'reject'): Promise<unknown> {
  const queue = client.queue('billing')
  await queue[how === 'ack' ? 'bind' : 'unbind']('orders.*')
  await Promise.resolve({ rows: 1 }).then(message.ack.bind(message))
  await message[how]()
  const fakeClient: Pick<Client, 'publish' | 'request'> = {
    publish: async (topic: string, body: unknown) => ({ id: `${topic} ${body}` }),
    request: async <T>(topic: string, body: unknown) => ({ topic, body }) as Message<T>,
  }
  const fakeMessage: Pick<Message, 'ack' | 'nack' | 'reject'> = {
    ack: async () => {},
    nack: async () => {},
    reject: async () => {},
  }
  const publish = (...given: Parameters<Client['publish']>) => client.publish(...given)
  return [fakeClient, fakeMessage, publish]
}

/** Topics give the types of their bodies. */
export async function useTopics(client: Client): Promise<void> {
  const orderCreated = topic<Order>('orders.created')
  await client.publish(orderCreated, { id: 1 })
  await client.subscribe(orderCreated, ({ body }) => body.id satisfies number)
  // @ts-expect-error: an order has a number
  await client.publish(orderCreated, { id: 'x' })
  // @ts-expect-error: an order has no such field
  await client.subscribe(orderCreated, ({ body }) => body.total)
}
