/** Tests the SDK's interface for adapters, on an in-memory cluster. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, Message } from '../../../client/index.ts'
import { accepted, requeued } from '../../../client/message/settlement.ts'
import { RawClient } from '../../../client/raw/raw-client.ts'
import type { RawDelivery } from '../../../client/raw/raw-delivery.ts'
import { TestMesh } from '../../../node/testing/index.ts'
import type { MeshError } from '../../../wire/errors.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { exchangeDestination, queueDestination } from '../../../wire/model/destination.ts'

const HOUR_MS = 3_600_000

let mesh: TestMesh
let client: Client
let direct: RawClient

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ name: 'adapter', logger: false })
  direct = RawClient.of(client)
  await client.queue('orders').declare()
})

afterEach(() => mesh.close())

const orders = queueDestination('orders')
const bodyOf = ({ message }: RawDelivery) => decodeBody(decodeMessage(message).body)
const send = (...bodies: unknown[]) =>
  Promise.all(bodies.map((body) => direct.send(orders, encodeMessage(body, undefined))))

/** A consumer that collects its deliveries. */
async function consume(prefetch = 100, queue = 'orders') {
  const held: RawDelivery[] = []
  const errors: MeshError[] = []
  const consumer = await direct.consume(
    queue,
    { prefetch },
    { deliver: (delivery) => held.push(delivery), cancelled: (error) => errors.push(error) },
  )
  return { consumer, held, errors, bodies: () => held.map(bodyOf) }
}

it('sends encoded messages in order to topics and queues, and passes on rejections', async () => {
  await client.queue('orders').bind('orders.created')
  const sent = [direct.send('orders.created', encodeMessage(1, undefined)), ...(await Promise.all([send(2, 3)])).flat()]
  expect(new Set((await Promise.all(sent)).map(({ id }) => id)).size).toBe(3)
  const { bodies } = await consume()
  await mesh.settled()
  expect(bodies()).toEqual([1, 2, 3])
  await expect(direct.send('a b', new Uint8Array(1))).rejects.toMatchObject({ code: 'Validation' })
  await expect(direct.send(queueDestination('a b'), new Uint8Array(1))).rejects.toMatchObject({ code: 'Validation' })
  await expect(direct.send(queueDestination('none'), new Uint8Array(1))).rejects.toMatchObject({ code: 'NotFound' })
  await expect(direct.send('a', new Uint8Array(2 ** 25))).rejects.toMatchObject({ code: 'PayloadTooLarge' })
})

it('sends to exchanges, and deliveries from one have its name and the routing key', async () => {
  await direct.command({ type: 'declareExchange', exchange: 'shop', kind: 'direct' })
  await direct.command({ type: 'bindExchange', exchange: 'shop', queue: 'orders', key: 'new order' })
  const to = (exchange: string, ...keys: string[]) => exchangeDestination({ exchange, keys })
  await direct.send(to('shop', 'new order'), encodeMessage(1, undefined))
  const { consumer, held } = await consume()
  await mesh.settled()
  const messages: Message[] = []
  await consumer.close()
  await client.queue('orders').consume((message) => void messages.push(message))
  await mesh.settled()
  expect([held.length, messages.length]).toEqual([1, 1])
  for (const delivery of [held[0], messages[0]])
    expect(delivery).toMatchObject({ exchange: 'shop', topic: 'new order' })
  for (const bad of [to('a b', ''), to('shop', 'k'.repeat(256)), to('shop', '\ud800')]) {
    await expect(direct.send(bad, new Uint8Array(1))).rejects.toMatchObject({ code: 'Validation' })
  }
})

it("delivers the messages that an exchange routes to a subscription's queue, regardless of their keys", async () => {
  const seen: unknown[] = []
  const take = (name: string) => (message: Message) => void seen.push([name, message.body])
  await client.subscribe('mails.*', take('mails'), { queue: 'orders' })
  await client.subscribe('orders.*', take('orders'), { queue: 'orders' })
  await direct.command({ type: 'declareExchange', exchange: 'shop', kind: 'fanout' })
  await direct.command({ type: 'bindExchange', exchange: 'shop', queue: 'orders', key: '' })
  const to = (key: string) => exchangeDestination({ exchange: 'shop', keys: [key] })
  await direct.send(to('orders.new'), encodeMessage(1, undefined))
  await direct.send(to('a key'), encodeMessage(2, undefined))
  await mesh.settled()
  expect(seen).toEqual([
    ['orders', 1],
    ['mails', 2],
  ])
})

describe('a consumer', () => {
  it('gets only its own messages, alongside other consumers of the same client', async () => {
    await client.queue('orders').declare({ singleActive: true })
    const [first, second] = [await consume(), await consume()]
    await send(1, 2, 3)
    await mesh.settled()
    expect([first.bodies(), second.bodies()]).toEqual([[1, 2, 3], []])
  })

  it('gets no delivery before consume has resolved', async () => {
    await send(1)
    let isKnown = false
    const early: boolean[] = []
    await direct.consume('orders', { prefetch: 1 }, { deliver: () => early.push(!isKnown), cancelled: () => {} })
    isKnown = true
    await mesh.settled()
    expect(early).toEqual([false])
  })

  it('keeps its messages for days, and settles them then', async () => {
    const { held } = await consume()
    await send(1, 2)
    await mesh.settled()
    await mesh.advance(30 * HOUR_MS)
    expect(await client.queue('orders').stats()).toMatchObject({ unsettled: 2, redelivered: 0 })
    await held[0]!.forwarded.settle(accepted)
    held[1]!.forwarded.end(requeued)
    await mesh.settled()
    expect(held.map(({ attempt }) => attempt)).toEqual([1, 1, 2])
  })

  it('lets its adapter settle each message synchronously, however many there are', async () => {
    await send(...Array.from({ length: 5_000 }, (_, i) => i))
    let count = 0
    const deliver = (delivery: RawDelivery) => {
      count++
      delivery.forwarded.end(accepted)
    }
    await direct.consume('orders', { prefetch: 10 }, { deliver, cancelled: () => {} })
    await mesh.settled({ timeoutMs: 20_000 })
    expect(count).toBe(5_000)
    expect(await client.queue('orders').stats()).toMatchObject({ ready: 0, unsettled: 0 })
  })

  it('requeues its messages in order when it is closed', async () => {
    const { consumer, held } = await consume()
    await send(1, 2, 3)
    await mesh.settled()
    await held[1]!.forwarded.settle(accepted)
    await consumer.close()
    const next = await consume()
    await mesh.settled()
    expect(next.bodies()).toEqual([1, 3])
    await expect(held[0]!.forwarded.settle(accepted)).rejects.toMatchObject({ code: 'Closed' })
  })

  it('does not requeue messages that its adapter settled just before the close', async () => {
    await send(1, 2)
    const { consumer, held } = await consume()
    await mesh.settled()
    held[0]!.forwarded.end(accepted)
    await consumer.close()
    expect(await client.queue('orders').stats()).toMatchObject({ ready: 1, unsettled: 0 })
  })

  it('keeps its unsettled messages when it is cancelled, and gets no further ones', async () => {
    const { consumer, held, errors } = await consume()
    await send(1, 2)
    await mesh.settled()
    await consumer.cancel()
    await send(3)
    await mesh.advance(30 * HOUR_MS)
    expect(await client.queue('orders').stats()).toMatchObject({ ready: 1, unsettled: 2 })
    await held[0]!.forwarded.settle(accepted)
    held[1]!.forwarded.end(requeued)
    const next = await consume()
    await mesh.settled()
    expect(next.bodies()).toEqual([2, 3])
    expect(held).toHaveLength(2)
    expect(errors).toEqual([])
    expect(await client.queue('orders').consumers()).toHaveLength(1)
  })

  it('is notified when its queue is deleted or its client is closed', async () => {
    await client.queue('mails').declare()
    const [one, other] = [await consume(), await consume(1, 'mails')]
    await client.queue('orders').delete()
    await mesh.settled()
    expect(one.errors).toMatchObject([{ code: 'Cancelled' }])
    expect(other.errors).toEqual([])
    await client.close()
    expect(one.errors).toHaveLength(1)
    expect(other.errors).toMatchObject([{ code: 'Closed' }])
  })
})

it('receives one message at a time, and keeps it until it is settled', async () => {
  expect(await direct.receive('orders')).toBeUndefined()
  await send(1, 2)
  const first = await direct.receive('orders')
  expect(bodyOf(first!)).toBe(1)
  await mesh.advance(30 * HOUR_MS)
  first!.forwarded.end(requeued)
  expect(bodyOf((await direct.receive('orders'))!)).toBe(1)
})

it('applies a transaction atomically, and leaves the deliveries of a rejected one open', async () => {
  const { held, bodies } = await consume()
  await send(1, 2)
  await mesh.settled()
  const to = (destination: string) => ({ destination, bytes: encodeMessage('paid', undefined), attributes: undefined })
  await expect(
    direct.transaction(
      held.map(({ forwarded }) => forwarded),
      [to(queueDestination('none'))],
    ),
  ).rejects.toMatchObject({ code: 'NotFound' })
  await direct.transaction(
    held.map(({ forwarded }) => forwarded),
    [to(orders)],
  )
  await mesh.settled()
  expect(bodies()).toEqual([1, 2, 'paid'])
  expect(await client.queue('orders').stats()).toMatchObject({ ready: 0, unsettled: 1 })
  await expect(direct.transaction([held[2]!.forwarded, held[0]!.forwarded], [])).rejects.toThrow('was settled before')
  await held[2]!.forwarded.settle(accepted)
})
