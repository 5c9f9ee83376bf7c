/** Request queues on one node: AMQP callers, AMQP workers, and their streamed replies. */
import { once } from 'node:events'
import type { Channel } from 'amqplib'
import { describe, expect, it } from 'vitest'
import { reply } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { WINDOW_CHUNKS } from '../../../wire/frames/requests.ts'
import { limits } from '../../../wire/limits.ts'
import { encodeProperties } from '../../../wire/message/message.ts'
import { encodeBytes } from '../../../wire/message/raw-message.ts'
import { eventually } from '../../support/eventually.ts'
import { commitIndex, configureNode, connect, newName, openChannel, rejectionOf, sdk } from './rabbit.ts'
import {
  bytesOf,
  caller,
  echo,
  errorOf,
  HOUR_MS,
  inbox,
  json,
  jsonIn,
  REPLY_TO,
  replyTo,
  roundTrip,
  transacted,
} from './rpc.ts'

configureNode({ amqp: { listen: '127.0.0.1:0', requests: ['rpc.#', 'shop.rpc'] } })

const patient = { timeoutMs: HOUR_MS }
const chunk = { type: 'chunk', ...json }
const nothing = Buffer.alloc(0)

async function scene(prefetch = 0) {
  const [client, channel, topic] = [await sdk(), await openChannel(), newName()]
  await channel.prefetch(prefetch)
  const queue = `amq.request.${topic}`
  return { client, channel, topic, queue, requests: await inbox(channel, queue) }
}

describe('An AMQP caller', () => {
  it.each([
    ['direct reply-to', true],
    ['a queue', true],
    ['a queue', false],
  ])('with %s and noAck %s gets a value, an error, or the news that nobody responds', async (kind, noAck) => {
    const [client, channel, topic] = [await sdk(), await openChannel(), newName()]
    await client.respond(topic, ({ body, headers }) => {
      if (body.sku === 0) throw Object.assign(new Error('sold out'), { code: 'SOLD_OUT', data: { left: 0 } })
      return reply({ cents: 3 * body.sku }, { headers })
    })
    const replies = kind === 'a queue' ? (await channel.assertQueue('', { exclusive: true })).queue : REPLY_TO
    const call = await caller(channel, replies, noAck)
    const headers = { traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' }
    const value = await call(`amq.request.${topic}`, bytesOf({ sku: 7 }), { ...json, correlationId: 'a', headers })
    expect(value.properties).toMatchObject({ ...json, type: 'result', correlationId: 'a', headers })
    expect(jsonIn(value)).toEqual({ cents: 21 })
    const growsTheLog = async () => {
      const before = await commitIndex()
      await call(`amq.request.${topic}`, bytesOf({ sku: 7 }), json)
      return (await commitIndex()) > before
    }
    // A stored reply grows the log in every call. The node's own entries do that only now and then.
    if (noAck) await eventually(async () => expect(await growsTheLog()).toBe(false))
    else expect(await growsTheLog()).toBe(true)

    const error = await call(`amq.request.${topic}`, bytesOf({ sku: 0 }), { ...json, correlationId: 'b' })
    const contentType = 'application/x-meshmq-error'
    expect(error.properties).toMatchObject({ type: 'error', correlationId: 'b', contentType })
    const cause = { message: 'sold out', code: 'SOLD_OUT', data: { left: 0 } }
    expect(jsonIn(error).err).toMatchObject({ code: 'Remote', cause })
    const absent = await call(`amq.request.${newName()}`, nothing)
    expect(jsonIn(absent).err).toMatchObject({ code: 'NoResponders', outcome: 'not-applied' })
    await channel.waitForConfirms()
  })

  it('has its expiration as the deadline, and 30 seconds without one', async () => {
    const [silent, { queue, requests }] = [await scene(), await scene()]
    const call = await caller(await openChannel())
    expect(jsonIn(await call(silent.queue, nothing, { expiration: 300 })).err.code).toBe('Timeout')
    void call(queue, nothing)
    const leftMs = Number((await requests.next()).properties.expiration)
    expect([leftMs > 300, leftMs <= 30_000]).toEqual([true, true])
  })

  it('cancels its calls when its channel closes', async () => {
    const [client, channel, topic] = [await sdk(), await openChannel(), newName()]
    const started = Promise.withResolvers<AbortSignal>()
    await client.respond(topic, async ({ signal }) => {
      started.resolve(signal)
      await once(signal, 'abort')
    })
    void (await caller(channel))(`amq.request.${topic}`, nothing, { expiration: HOUR_MS })
    const signal = await started.promise
    await channel.close()
    await eventually(() => signal.aborted)
    expect(signal.reason.code).toBe('Aborted')
  })

  it('gets an error as the reply to a request that is too large, or has no topic', async () => {
    const call = await caller(await openChannel())
    const large = await call(`amq.request.${newName()}`, Buffer.alloc(limits.smallMessageBytesMax))
    expect(jsonIn(large).err.code).toBe('PayloadTooLarge')
    expect(jsonIn(await call('amq.request.', nothing)).err.code).toBe('Validation')
  })

  it('and an AMQP worker exchange their bytes unchanged, also if those do not match their type', async () => {
    const [worker, queue] = [await openChannel(), `amq.request.${newName()}`]
    await echo(worker, queue)
    const call = await caller(await openChannel())
    for (const text of ['{ "id": 12345678901234567890 }', '{no json']) {
      const { content, properties } = await call(queue, Buffer.from(text), json)
      expect([String(content), properties.type, properties.correlationId]).toEqual([text, 'result', undefined])
    }
  })

  it('gets a reply whose header CC reaches no other queue', async () => {
    const [client, channel, topic, other] = [await sdk(), await openChannel(), newName(), newName()]
    await channel.assertQueue(other)
    await client.respond(topic, () => reply('a', { headers: { CC: [other] } }))
    const call = await caller(channel, (await channel.assertQueue('', { exclusive: true })).queue, false)
    await call(`amq.request.${topic}`, nothing)
    expect((await channel.checkQueue(other)).messageCount).toBe(0)
  })
})

describe('An AMQP worker', () => {
  it('gets the topic, the body, the headers and the time left, for a pattern too', async () => {
    const [client, channel, name] = [await sdk(), await openChannel(), newName()]
    const requests = await inbox(channel, `amq.request.${name}.*`)
    const headers = { tenant: 'acme', 'x-caller': { user: 'root' }, 'x-stream': true }
    const replying = client.request(`${name}.quote`, { sku: 7 }, { ...patient, headers, correlationId: 'c' })
    const request = await requests.next()
    expect([request.fields.routingKey, jsonIn(request)]).toEqual([`${name}.quote`, { sku: 7 }])
    expect(request.properties.headers).toEqual({ tenant: 'acme' })
    expect(Number(request.properties.expiration)).toBeGreaterThan(HOUR_MS / 2)
    channel.ack(request)
    replyTo(channel, request, bytesOf({ cents: 21 }), { ...json, headers: { currency: 'EUR' } })
    expect(await replying).toMatchObject({ body: { cents: 21 }, headers: { currency: 'EUR' }, correlationId: 'c' })
    const [service] = (await client.admin.services({ search: name })).services
    expect(service).toMatchObject({ pattern: `${name}.*`, answered: 1 })
  })

  it('replies with an error, whose code and body reach the caller', async () => {
    const { client, channel, topic, requests } = await scene()
    const failing = errorOf(client.request(topic, 1, patient))
    const data = { message: 'sold out', left: 0 }
    const headers = { 'x-error-code': 'SOLD_OUT', 'x-error-name': 'StockError' }
    replyTo(channel, await requests.next(), bytesOf(data), { ...json, type: 'error', headers })
    const { code, cause } = await failing
    expect([code, cause.name, cause.message, cause.code]).toEqual(['Remote', 'StockError', 'sold out', 'SOLD_OUT'])
    expect(cause.data).toEqual(data)
  })

  it('holds at most its prefetch, and a reply alone frees no slot', async () => {
    const { client, channel, topic, requests } = await scene(2)
    const replies = [1, 2, 3].map((n) => client.request(topic, n, patient))
    const held = [await requests.next(), await requests.next()]
    for (const request of held) replyTo(channel, request, request.content, json)
    await Promise.all(replies.slice(0, 2))
    await roundTrip(channel)
    expect(requests.unread).toEqual([])
    channel.ack(held[1]!, true)
    replyTo(channel, await requests.next(), bytesOf('third'), json)
    expect((await replies[2]!).body).toBe('third')
  })

  it.each<[string, string, (channel: Channel) => unknown]>([
    ['rejects', 'Remote', (channel) => channel.nackAll(false)],
    ['requeues', 'Remote', (channel) => channel.nackAll(true)],
    ['recovers', 'Connection', (channel) => channel.recover()],
    ['closes its channel', 'Connection', (channel) => channel.close()],
  ])('that %s fails the request with %s, and no other worker gets it', async (_, code, act) => {
    const { client, channel, topic, queue, requests } = await scene()
    const failing = errorOf(client.request(topic, 1, patient))
    await requests.next()
    const other = await openChannel()
    const others = await inbox(other, queue)
    await act(channel)
    expect((await failing).code).toBe(code)
    await roundTrip(other)
    expect([...requests.unread, ...others.unread]).toEqual([])
  })

  it('that cancels keeps the request that it has, and those that wait go to another worker', async () => {
    const { client, channel, topic, queue, requests } = await scene(1)
    const [first, second] = [1, 2].map((n) => client.request(topic, n, patient))
    const held = await requests.next()
    await echo(await openChannel(), queue)
    await channel.cancel(requests.consumerTag)
    expect((await second!).body).toBe(2)
    replyTo(channel, held, bytesOf('late'), json)
    expect((await first!).body).toBe('late')
  })

  it('is heard if it closes its connection right after its reply', async () => {
    const [client, connection, topic] = [await sdk(), await connect(), newName()]
    const channel = await connection.createChannel()
    const requests = await inbox(channel, `amq.request.${topic}`, { noAck: true })
    const replying = client.request(topic, 1, patient)
    replyTo(channel, await requests.next(), bytesOf('bye'), json)
    await channel.close()
    await connection.close()
    expect((await replying).body).toBe('bye')
  })

  it.each([
    ['above the limit', Buffer.alloc(limits.smallMessageBytesMax), {}],
    ['only requestStream can read', bytesOf(1), chunk],
  ])('fails only the request with a reply that is refused as "%s"', async (text, body, options) => {
    const { client, channel, topic, requests } = await scene()
    const failing = errorOf(client.request(topic, 1, patient))
    replyTo(channel, await requests.next(), body, options)
    expect(await failing).toMatchObject({ code: 'Remote', message: expect.stringContaining(text) })
    await channel.waitForConfirms()
  })

  it('is not shown a request whose AMQP properties are malformed', async () => {
    const { client, topic, requests } = await scene()
    const message = encodeBytes(encodeProperties({ amqp: Uint8Array.of(255) } as never), nothing, Buffer.alloc)
    const error = await errorOf(RawClient.of(client).request(topic, message, HOUR_MS, new AbortController().signal))
    expect([error.code, requests.unread]).toEqual(['Remote', []])
    expect(error.message).toContain('malformed')
  })

  it("can pass a request on, so that another responder answers the request's caller", async () => {
    const { client, channel, topic, requests } = await scene()
    await client.respond(`${topic}.next`, ({ body }) => 2 * body)
    const replying = client.request(topic, 4, patient)
    const { content, properties } = await requests.next()
    channel.sendToQueue(`amq.request.${topic}.next`, content, { ...json, replyTo: properties.replyTo })
    expect((await replying).body).toBe(8)
  })
})

describe('A streamed reply', () => {
  it('has its chunks with their headers, and then the error of its worker', async () => {
    const { client, channel, topic, requests } = await scene()
    const stream = client.requestStream(topic, 1, patient)
    const first = stream.next()
    const request = await requests.next()
    expect([request.properties.headers, request.properties.expiration]).toEqual([{ 'x-stream': true }, undefined])
    for (const n of [1, 2]) replyTo(channel, request, bytesOf(n), { ...chunk, headers: { n } })
    replyTo(channel, request, Buffer.from('no ink'), { type: 'error' })
    expect((await first).value).toMatchObject({ body: 1, headers: { n: 1 } })
    expect((await stream.next()).value.body).toBe(2)
    expect(await errorOf(stream.next())).toMatchObject({ code: 'Remote', cause: { message: 'no ink' } })
  })

  it('of a worker that knows no streams has its reply as the only chunk', async () => {
    const [client, topic] = [await sdk(), newName()]
    await echo(await openChannel(), `amq.request.${topic}`)
    expect(await Array.fromAsync(client.requestStream(topic, 7), ({ body }) => body)).toEqual([7])
  })

  it('delays the confirms of chunks beyond its window, and loses none', async () => {
    const { client, channel, topic, requests } = await scene()
    const stream = client.requestStream(topic, 1, patient)
    const first = stream.next()
    const request = await requests.next()
    const count = 5 * WINDOW_CHUNKS
    let confirmed = 0
    for (let n = 0; n < count; n++)
      channel.sendToQueue(request.properties.replyTo, bytesOf(n), chunk, () => confirmed++)
    replyTo(channel, request, nothing)
    await roundTrip(channel)
    expect(confirmed).toBeLessThanOrEqual(WINDOW_CHUNKS + 1)
    const bodies = [(await first).value.body, ...(await Array.fromAsync(stream, ({ body }) => body))]
    expect(bodies).toEqual(Array.from({ length: count }, (_, n) => n))
    await channel.waitForConfirms()
  })

  it('returns a mandatory chunk once its caller has left, and keeps its slot until it is settled', async () => {
    const { client, channel, topic, requests } = await scene(1)
    const stream = client.requestStream(topic, 1, patient)
    const first = stream.next()
    const request = await requests.next()
    replyTo(channel, request, bytesOf(1), chunk)
    await first
    await stream.return!()
    const replying = client.request(topic, 2, patient)
    let isReturned = false
    channel.on('return', () => (isReturned = true))
    await eventually(async () => {
      replyTo(channel, request, bytesOf(2), { ...chunk, mandatory: true })
      await channel.waitForConfirms()
      return isReturned
    })
    expect(requests.unread).toEqual([])
    channel.ack(request)
    replyTo(channel, await requests.next(), bytesOf('next'), json)
    expect((await replying).body).toBe('next')
  })

  it('that has ended still counts toward the prefetch until it is settled', async () => {
    const { client, channel, topic, requests } = await scene(1)
    const reading = Array.fromAsync(client.requestStream(topic, 1, patient))
    const request = await requests.next()
    replyTo(channel, request, nothing)
    expect(await reading).toEqual([])
    expect((await errorOf(client.request(topic, 2, { timeoutMs: 200 }))).code).toBe('Timeout')
    // The answer to a later request shows that the node has got the cancellation.
    await errorOf(client.request(`${topic}.absent`, 0))
    expect(requests.unread).toEqual([])
    const replying = client.request(topic, 3, patient)
    channel.ack(request)
    const next = await requests.next()
    replyTo(channel, next, next.content, json)
    expect((await replying).body).toBe(3)
  })

  it('that has ended outlasts the connection of its worker, which holds nothing else meanwhile', async () => {
    const [client, connection, topic, exclusive] = [await sdk(), await connect(), newName(), newName()]
    const channel = await connection.createChannel()
    const requests = await inbox(channel, `amq.request.${topic}`)
    const called = Promise.withResolvers<AbortSignal>()
    await client.respond(`${topic}.nested`, ({ signal }) => {
      called.resolve(signal)
      return once(signal, 'abort')
    })
    await channel.assertQueue(exclusive, { exclusive: true })
    channel.sendToQueue(`amq.request.${topic}.nested`, nothing, { replyTo: exclusive, expiration: HOUR_MS })
    const nested = await called.promise
    const sessions = async () => (await client.admin.connections()).connections.length
    const before = await sessions()

    const stream = client.requestStream(topic, 1, patient)
    const first = stream.next()
    const request = await requests.next()
    const sent = Array.from({ length: 2 * WINDOW_CHUNKS }, (_, i) => i)
    for (const body of sent) replyTo(channel, request, bytesOf(body), chunk)
    replyTo(channel, request, nothing)
    await roundTrip(channel)
    await connection.close()
    await expect(client.queue(exclusive).stats({ consistent: true })).rejects.toMatchObject({ code: 'NotFound' })
    await eventually(() => nested.aborted)
    expect([(await first).value.body, ...(await Array.fromAsync(stream, ({ body }) => body))]).toEqual(sent)
    await eventually(async () => (await sessions()) < before)
  })

  it('fails when the channel of its worker closes, also after the acknowledgement', async () => {
    const { client, channel, topic, requests } = await scene()
    const failing = errorOf(Array.fromAsync(client.requestStream(topic, 1, patient)))
    const request = await requests.next()
    channel.ack(request)
    replyTo(channel, request, bytesOf(1), chunk)
    await channel.close()
    expect((await failing).code).toBe('Connection')
  })
})

it('requests and replies of a transaction count at its commit, and not after a rollback', async () => {
  const [client, topic] = [await sdk(), newName()]
  const channel = await (await connect()).createChannel()
  const seen: unknown[] = []
  await client.respond(`${topic}.sdk`, ({ body }) => void seen.push(body))
  const [requests, replies] = [
    await inbox(channel, `amq.request.${topic}`),
    await inbox(channel, REPLY_TO, { noAck: true }),
  ]
  const tx = await transacted(channel)
  const replying = client.request(topic, 1, patient)
  const request = await requests.next()
  for (const end of ['rollback', 'commit'] as const) {
    replyTo(channel, request, bytesOf(end), json)
    channel.sendToQueue(`amq.request.${topic}.sdk`, bytesOf(end), { ...json, replyTo: REPLY_TO })
    channel.ack(request)
    await tx[end]()
  }
  await replies.next()
  expect([(await replying).body, seen]).toEqual(['commit', ['commit']])
})

describe('A request queue', () => {
  it('of the option serves an unchanged program, and is not created', async () => {
    const [client, channel, name] = [await sdk(), await openChannel(), `rpc.${newName()}`]
    await channel.assertQueue(name, { durable: true, arguments: { 'x-queue-type': 'quorum' } })
    await channel.purgeQueue(name)
    await echo(channel, '')
    expect((await client.request(name, 'a')).body).toBe('a')
    expect(jsonIn(await (await caller(channel))(name, bytesOf('b')))).toBe('b')
    expect((await errorOf(client.queue(name).stats({ consistent: true }))).code).toBe('NotFound')
  })

  it.each<[string, (channel: Channel, queue: string) => unknown]>([
    ['needs reply_to', (channel, queue) => channel.sendToQueue(queue, nothing)],
    ['basic.get not supported', (channel, queue) => channel.get(queue)],
    ['queue.bind not supported', (channel, queue) => channel.bindQueue(queue, 'amq.topic', '#')],
    ['exclusive consumers not supported', (channel, queue) => channel.consume(queue, () => {}, { exclusive: true })],
  ])('closes the channel with "%s"', async (text, act) => {
    const rejection = await rejectionOf((channel) => act(channel, `amq.request.${newName()}`))
    expect(rejection).toMatchObject({ code: 406, message: expect.stringContaining(text) })
  })

  it('is refused while a real queue has its name, which can still be emptied and deleted', async () => {
    const [client, channel, name] = [await sdk(), await openChannel(), `rpc.${newName()}`]
    await client.queue(name).declare()
    await client.queue(name).send('old')
    for (const act of [
      (each: Channel) => each.assertQueue(name),
      (each: Channel) => each.consume(name, () => {}),
      (each: Channel) => each.sendToQueue(name, nothing, { replyTo: 'replies' }),
    ])
      expect(await rejectionOf(act)).toMatchObject({ code: 406, message: expect.stringContaining('amqp.requests') })
    expect(await channel.get(name, { noAck: true })).toMatchObject({ content: Buffer.from('old') })
    await client.queue(name).delete()
    await channel.assertQueue(name)
  })

  it('of a virtual host has its prefix in the topic, and no other virtual host reaches it', async () => {
    const client = await sdk()
    await client.admin.addVirtualHost('shop')
    const [shop, root] = [await openChannel('shop'), await openChannel()]
    await echo(shop, 'amq.request.#')
    expect((await client.request('shop.price', 'a')).body).toBe('a')
    expect(jsonIn(await (await caller(shop))('rpc', bytesOf('b')))).toBe('b')
    const call = await caller(root)
    for (const name of ['price', 'shop', 'shop.price'])
      expect(jsonIn(await call(`amq.request.${name}`, bytesOf({}))).err?.code, name).toBe('NoResponders')
  })
})
