/** Request queues with users, several nodes, full disks, and workers or callers that hang. */
import { once } from 'node:events'
import amqp from 'amqplib'
import { describe, expect, it } from 'vitest'
import type { MeshError } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { fitHeaders } from '../../../node/adapters/amqp/codec/fit-headers.ts'
import { readProperties, writeProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import { NODE_REQUEST_BYTES_MAX } from '../../../node/adapters/amqp/request-memory.ts'
import { encodeProperties } from '../../../wire/message/message.ts'
import { encodeBytes } from '../../../wire/message/raw-message.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { metricOf } from '../../support/admin.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { IdentityProvider } from '../../support/identity-provider.ts'
import { NO_DELAY } from './rabbit.ts'
import { bytesOf, caller, echo, errorOf, HOUR_MS, inbox, json, jsonIn, replyTo, roundTrip } from './rpc.ts'

const listen = '127.0.0.1:0'
const patient = { timeoutMs: HOUR_MS }
const MEGABYTE = Buffer.alloc(1_000_000)

async function start(options: Parameters<typeof LoopbackMesh.start>[0] = {}, count = 1) {
  const mesh = closeAfterTest(await LoopbackMesh.start({ amqp: { listen }, ...options }, count))
  const open = async (id = 'n1', login = '') => {
    const connection = await amqp.connect(`amqp://${login}127.0.0.1:${mesh.node(id).amqpPort}`, NO_DELAY)
    return (await connection.on('error', () => {}).createConfirmChannel()).on('error', () => {})
  }
  return { mesh, open }
}

describe('With users', () => {
  async function shop() {
    const provider = closeAfterTest(await IdentityProvider.listen())
    const { mesh, open } = await start({ tokens: ['root-token'], issuers: provider.issuers })
    const root = await mesh.client('n1', { token: 'root-token' })
    const rights = { publish: ['shop.{{sub}}.#'], queues: ['amq.#'] }
    await root.admin.setUser('customer', { rights, trust: { 'corp:aud=meshmq': true } })
    const workerRights = { respond: ['shop.#'] }
    await root.admin.setUser('worker', { tokens: { main: 'the-token-of-the-worker' }, rights: workerRights })
    const token = provider.token({ sub: 'ann' })
    const [ann, worker] = [await open('n1', `ann:${token}@`), await open('n1', 'worker:the-token-of-the-worker@')]
    return { mesh, open, root, token, ann, worker, call: await caller(ann) }
  }

  it('a worker learns who calls, and needs only the permission respond', async () => {
    const { worker, call } = await shop()
    const requests = await inbox(worker, 'amq.request.shop.#')
    const replying = call('amq.request.shop.ann.cart', bytesOf(1), { headers: { 'x-caller': { user: 'root' } } })
    const request = await requests.next()
    const expected = { user: 'customer', issuer: 'corp', subject: 'ann', placeholders: { sub: 'ann' } }
    expect(request.properties.headers!['x-caller']).toMatchObject(expected)
    replyTo(worker, request, bytesOf('yours'))
    expect(jsonIn(await replying)).toBe('yours')
    expect(jsonIn(await call('amq.request.shop.bob.cart', bytesOf(1))).err.code).toBe('Forbidden')
    await expect(worker.consume('amq.request.payroll', () => {})).rejects.toThrow('403')
  })

  it("a worker gets the property user_id only if that is the caller's user", async () => {
    const { mesh, token, worker, call } = await shop()
    const requests = await inbox(worker, 'amq.request.shop.#')
    void call('amq.request.shop.ann.cart', bytesOf(1), { userId: 'customer' })
    expect((await requests.next()).properties.userId).toBe('customer')
    const forged = encodeProperties({ amqp: writeProperties({ userId: 'worker' }) } as never)
    const message = encodeBytes(forged, bytesOf(1), Buffer.alloc)
    const page = RawClient.of(await mesh.client('n1', { token }))
    const replying = page.request('shop.ann.cart', message, HOUR_MS, new AbortController().signal)
    const request = await requests.next()
    replyTo(worker, request, bytesOf(1))
    await replying
    expect(request.properties.userId).toBeUndefined()
  })

  it('a customer gets only the errors that are answers', async () => {
    const { worker, call } = await shop()
    const requests = await inbox(worker, 'amq.request.shop.#')
    const errorWith = async (headers: object) => {
      const replying = call('amq.request.shop.ann.cart', bytesOf(1))
      replyTo(worker, await requests.next(), bytesOf('db.internal is down'), { ...json, type: 'error', headers })
      return String((await replying).content)
    }
    expect(await errorWith({})).toSatisfy((text: string) => text.includes('failed') && !text.includes('db.internal'))
    expect(await errorWith({ 'x-error-code': 'DOWN' })).toContain('db.internal')
  })

  it("a caller's reply_to reaches no queue that it may not write to", async () => {
    const { root, ann } = await shop()
    await root.queue('payroll').declare()
    await root.respond('shop.#', () => 'a raise')
    const closed = once(ann, 'error')
    ann.sendToQueue('amq.request.shop.ann.cart', bytesOf(1), { replyTo: 'payroll' })
    expect((await closed)[0].code).toBe(403)
    expect((await root.queue('payroll').stats({ consistent: true })).ready).toBe(0)
  })

  it('a worker that loses the permission gets no more requests', async () => {
    const { root, worker, call } = await shop()
    await echo(worker, 'amq.request.shop.#')
    await root.admin.setUser('worker', { rights: { respond: ['other'] } })
    expect(jsonIn(await call('amq.request.shop.ann.cart', bytesOf({}))).err?.code).toBe('NoResponders')
  })
})

it('a caller cannot push x-caller out of a small frame with headers of its own', () => {
  const padding = Object.fromEntries(Array.from({ length: 1_000 }, (_, i) => [`h${i}`, true]))
  const properties = writeProperties({ headers: { ...padding, 'x-caller': { user: 'customer' } } })
  expect(readProperties(fitHeaders(properties, 4_000)).headers!['x-caller']).toEqual({ user: 'customer' })
})

it('a reply or an error works through any node, and a stream only through the node of its worker', async () => {
  const { mesh, open } = await start({}, 3)
  const [client, worker, near, far] = [await mesh.client('n1'), await open('n2'), await open('n2'), await open('n3')]
  const requests = await inbox(worker, 'amq.request.price')
  const replying = client.request('price', 1, patient)
  replyTo(far, await requests.next(), bytesOf(21), json)
  expect((await replying).body).toBe(21)
  const failing = errorOf(client.request('price', 1, patient))
  replyTo(far, await requests.next(), Buffer.from('no ink'), { type: 'error' })
  expect((await failing).cause.message).toBe('no ink')

  const read = () => Array.fromAsync(client.requestStream('price', 1, patient), ({ body }) => body)
  const reading = read()
  replyTo(near, await requests.next(), bytesOf(21), json)
  expect(await reading).toEqual([21])
  const refused = errorOf(read())
  replyTo(far, await requests.next(), bytesOf(21), json)
  expect((await refused).message).toContain('through the node that has delivered')
  expect(await metricOf(mesh.url('n1'), 'meshmq_requests_total{pattern="price",outcome="failed"}')).toBe(2)
})

it('a node warns of another node that has a different option amqp.requests', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.prepare({}, 3))
  const warned = new Map<string, unknown>()
  const startWith = (id: string, requests: string[]) => {
    const warn = (text: string, fields: { nodes?: string[] }) =>
      void (text.includes('amqp.requests') && warned.set(id, fields.nodes!.toSorted()))
    const logger = { debug() {}, info() {}, error() {}, warn }
    return mesh.startNode(id, { amqp: { listen, requests }, logger } as never)
  }
  await Promise.all([startWith('n1', ['a', 'b']), startWith('n2', ['b', 'a']), startWith('n3', [])])
  await eventually(() => String(warned.get('n3')) === 'n1,n2')
  expect([...warned.keys()]).toEqual(['n3'])
})

it.each([['a b'], ['a..b'], ['price*'], [7]])('the option amqp.requests refuses %j', async (pattern) => {
  const mesh = closeAfterTest(await LoopbackMesh.prepare({}, 1))
  const starting = mesh.startNode('n1', { amqp: { listen, requests: [pattern as string] } })
  await expect(starting).rejects.toThrow('amqp.requests')
})

it('full disks block no request and no reply', async () => {
  // No disk has this much free space.
  const { open } = await start({ diskReserveBytes: 2 ** 52 })
  const [worker, channel, blocked] = [await open(), await open(), await open()]
  const isBlocked = once(blocked.connection as never, 'blocked')
  blocked.sendToQueue('orders', bytesOf(1))
  await isBlocked
  await echo(worker, 'amq.request.price')
  const { queue } = await channel.assertQueue('', { exclusive: true })
  for (const call of [await caller(channel), await caller(channel, queue)])
    expect(jsonIn(await call('amq.request.price', bytesOf(21)))).toBe(21)
})

it("requests for a worker that hangs are declined at its share of the node's memory, which is freed again", async () => {
  const { mesh, open } = await start()
  const [hanging, other] = [await open(), await open()]
  await hanging.prefetch(1)
  const requests = await inbox(hanging, 'amq.request.slow')
  await echo(other, 'amq.request.fast')
  const fitting = Math.floor(NODE_REQUEST_BYTES_MAX / 2 / MEGABYTE.length)
  // A node keeps only 32 MiB of requests for each caller.
  const clients = await Promise.all(Array.from({ length: 6 }, () => mesh.client('n1')))
  const leaving = new AbortController()
  const codes: string[] = []
  for (let i = 0; i < fitting + 4; i++) {
    const client = clients[i % clients.length]!
    client.request('slow', MEGABYTE, { ...patient, signal: leaving.signal }).catch((e: MeshError) => codes.push(e.code))
    await client.request('fast', 0)
  }
  await eventually(() => codes.length >= 3)
  expect(codes).toEqual(Array(3).fill('Overloaded'))
  expect((await clients[0]!.request('fast', MEGABYTE)).body).toHaveLength(MEGABYTE.length)

  leaving.abort()
  await Promise.all(clients.map((client) => client.request('fast', 0)))
  const replying = clients[0]!.request('slow', MEGABYTE, patient)
  hanging.ack(await requests.next())
  replyTo(hanging, await requests.next(), bytesOf('at last'), json)
  expect((await replying).body).toBe('at last')
})

describe('A worker without confirms that is far ahead of its caller', () => {
  async function ahead() {
    const { mesh, open } = await start()
    const [client, worker] = [await mesh.client('n1'), await open()]
    const requests = await inbox(worker, 'amq.request.film')
    const stream = client.requestStream('film', 1, patient)
    const first = stream.next()
    const request = await requests.next()
    const blast = () => {
      for (let i = 0; i < 40; i++) replyTo(worker, request, MEGABYTE, { type: 'chunk' })
      replyTo(worker, request, Buffer.alloc(0))
    }
    return { client, worker, requests, stream, first, blast }
  }

  it('is not read until the caller has caught up', async () => {
    const { worker, stream, first, blast } = await ahead()
    blast()
    let read = 1
    const readAtRoundTrip = roundTrip(worker).then(() => read)
    await first
    for await (const _ of stream) read++
    expect(read).toBe(40)
    expect(await readAtRoundTrip).toBeGreaterThan(15)
  })

  it('loses that stream if its other requests wait', async () => {
    const { client, worker, requests, stream, first, blast } = await ahead()
    const replying = client.request('film', 2, patient)
    const second = await requests.next()
    blast()
    replyTo(worker, second, bytesOf('heard'), json)
    await first
    expect((await replying).body).toBe('heard')
    expect((await errorOf(Array.fromAsync(stream))).message).toContain('reads too slowly')
  })
})
