/** Request queues on a node with full disks or a small heap, and with clients that stop reading. */
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import type { Socket } from 'node:net'
import amqp, { type Channel } from 'amqplib'
import { describe, expect, it } from 'vitest'
import type { MeshError } from '../../../client/index.ts'
import { Node } from '../../../node/server.ts'
import { nodeFiles } from '../../../node/storage/files/node-files.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts, realDiskFolder } from '../../support/place.ts'
import { NO_DELAY } from './rabbit.ts'
import { bytesOf, caller, echo, HOUR_MS, inbox, jsonIn, REPLY_TO, roundTrip } from './rpc.ts'

const MIB = 1024 * 1024
const MEGABYTE = Buffer.alloc(1_000_000)
const patient = { timeoutMs: HOUR_MS }

async function start(options: Parameters<typeof LoopbackMesh.start>[0] = {}) {
  const warnings: string[] = []
  const logger = { debug() {}, info() {}, error() {}, warn: (text: string) => void warnings.push(text) }
  const mesh = closeAfterTest(await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' }, logger, ...options }, 1))
  const open = async (login = '') => {
    const connection = await amqp.connect(`amqp://${login}127.0.0.1:${mesh.node('n1').amqpPort}`, NO_DELAY)
    return (await connection.on('error', () => {}).createChannel()).on('error', () => {})
  }
  return { mesh, open, hasDropped: () => warnings.includes('an AMQP client was disconnected') }
}

/** amqplib pulls its input with `read`. */
function stopReading({ connection }: Channel): void {
  const { stream } = connection as unknown as { stream: Socket }
  stream.read = () => null
  closeAfterTest({ close: async () => void stream.destroy() })
}

describe('With full disks', () => {
  // No disk has this much free space.
  const full = { diskReserveBytes: 2 ** 52 }

  async function untilFull(channel: Channel): Promise<void> {
    const isBlocked = once(channel.connection as never, 'blocked')
    channel.sendToQueue('orders', bytesOf(1))
    await isBlocked
  }

  it('a caller that acknowledges its replies gets them', async () => {
    const { open } = await start(full)
    await untilFull(await open())
    await echo(await open(), 'amq.request.price')
    const channel = await open()
    const call = await caller(channel, (await channel.assertQueue('', { exclusive: true })).queue, false)
    for (const price of [21, 22]) {
      const reply = await call('amq.request.price', bytesOf(price))
      expect(jsonIn(reply)).toBe(price)
      channel.ack(reply)
    }
    await roundTrip(channel)
  })

  it('a reply without a consumer on its node waits until there is room', async () => {
    let free = 0
    const files = Object.assign(Object.create(nodeFiles), { freeBytes: async () => free })
    const dataDir = realDiskFolder()
    const listen = `127.0.0.1:${(await freePorts(1))[0]}`
    const options = { id: 'n1', listen, cluster: { n1: `ws://${listen}` }, dataDir, amqp: { listen: '127.0.0.1:0' } }
    const node = await Node.start({ ...options, logger: false }, { files })
    closeAfterTest({ close: () => node.stop().then(() => rmSync(dataDir, { recursive: true })) })
    const open = async () => {
      const connection = await amqp.connect(`amqp://127.0.0.1:${node.adapterPorts.amqp}`, NO_DELAY)
      return await connection.on('error', () => {}).createChannel()
    }
    await untilFull(await open())
    const [worker, channel] = [await open(), await open()]
    await echo(worker, 'amq.request.price')
    await channel.assertQueue('replies')
    for (const price of [21, 22]) channel.sendToQueue('amq.request.price', bytesOf(price), { replyTo: 'replies' })
    // This reply is refused after the other two, and then goes to its consumer.
    const call = await caller(channel, (await channel.assertQueue('', { exclusive: true })).queue, false)
    await call('amq.request.price', bytesOf(0))
    free = 2 ** 40
    await eventually(async () => (await channel.checkQueue('replies')).messageCount === 2)
    const replies = await inbox(channel, 'replies')
    expect([jsonIn(await replies.next()), jsonIn(await replies.next())]).toEqual([21, 22])
  })

  it('a reply reaches one present consumer on another connection, if the caller may write to its queue', async () => {
    const { mesh, open } = await start({ ...full, tokens: ['root-token'] })
    const root = await mesh.client('n1', { token: 'root-token' })
    await root.admin.setUser('ann', { tokens: { main: 'the-token-of-ann-herself' }, rights: { publish: ['price'] } })
    const asRoot = () => open('root:root-token@')
    await untilFull(await asRoot())
    const [listener, channel, ann] = [await asRoot(), await asRoot(), await open('ann:the-token-of-ann-herself@')]
    await echo(await asRoot(), 'amq.request.price')
    await listener.assertQueue('replies')
    const inboxes = [
      await inbox(listener, 'replies'),
      await inbox(listener, 'replies'),
      await inbox(listener, 'replies'),
    ]
    await listener.cancel(inboxes[0]!.consumerTag)
    ann.sendToQueue('amq.request.price', bytesOf('forged'), { replyTo: 'replies' })
    for (const price of [21, 22]) {
      channel.sendToQueue('amq.request.price', bytesOf(price), { replyTo: 'replies' })
      expect(jsonIn(await inboxes[1]!.next())).toBe(price)
    }
    await roundTrip(listener)
    expect(inboxes.flatMap(({ unread }) => unread)).toEqual([])
  })
})

describe('Clients that stop reading are disconnected when they have filled the send budget', () => {
  // Each connection has a limit of its own too, so one alone cannot fill the budget.
  const CONNECTIONS = 6

  it('as callers', async () => {
    const { mesh, open, hasDropped } = await start()
    const client = await mesh.client('n1')
    await client.respond('film', () => MEGABYTE, { concurrency: 2 })
    const options = { replyTo: REPLY_TO, expiration: HOUR_MS }
    for (let i = 0; i < CONNECTIONS; i++) {
      const channel = await open()
      await caller(channel)
      stopReading(channel)
      for (let call = 0; call < 40; call++) channel.sendToQueue('amq.request.film', bytesOf(call), options)
    }
    await eventually(hasDropped)
    expect((await client.request('film', 0, patient)).body).toHaveLength(MEGABYTE.length)
  })

  it('as workers without acknowledgements', async () => {
    const { mesh, open, hasDropped } = await start()
    const client = await mesh.client('n1')
    await client.respond('ping', () => 0)
    for (let i = 0; i < CONNECTIONS; i++) {
      const [worker, leaving] = [await open(), new AbortController()]
      await inbox(worker, `amq.request.film.${i}`, { noAck: true })
      stopReading(worker)
      for (let call = 0; call < 30; call++) {
        client.request(`film.${i}`, MEGABYTE, { ...patient, signal: leaving.signal }).catch(() => {})
        await client.request('ping', 0, patient)
      }
      leaving.abort()
    }
    await eventually(hasDropped)
  })
})

it('a small heap has a smaller budget for waiting requests and open calls', async () => {
  const { mesh, open } = await start({ heapBudgetBytes: 768 * MIB })
  const [hanging, other] = [await open(), await open()]
  await hanging.prefetch(1)
  await inbox(hanging, 'amq.request.slow')
  await echo(other, 'amq.request.fast')
  const clients = await Promise.all(Array.from({ length: 4 }, () => mesh.client('n1')))
  const leaving = new AbortController()
  const codes: string[] = []
  for (let i = 0; i < Math.floor((96 * MIB) / MEGABYTE.length) + 4; i++) {
    const client = clients[i % clients.length]!
    client.request('slow', MEGABYTE, { ...patient, signal: leaving.signal }).catch((e: MeshError) => codes.push(e.code))
    await client.request('fast', 0)
  }
  await eventually(() => codes.length >= 3)
  expect(codes).toEqual(Array(3).fill('Overloaded'))

  // Less than a megabyte of the connection's share is left, and its own calls count toward that too.
  await inbox(other, 'amq.request.silent')
  const call = await caller(hanging)
  const refusing = call('amq.request.silent', bytesOf(0), { expiration: HOUR_MS })
  for (let i = 0; i < 300; i++) void call('amq.request.silent', bytesOf(i), { expiration: HOUR_MS })
  expect(jsonIn(await refusing).err).toMatchObject({ code: 'Overloaded', outcome: 'not-applied' })

  // The refusals also arrive as such through a queue, although the connection has no room left.
  await hanging.assertQueue('refusals')
  const refusals = await inbox(other, 'refusals')
  for (let i = 0; i < 100; i++) hanging.sendToQueue('amq.request.silent', bytesOf(i), { replyTo: 'refusals' })
  for (let i = 0; i < 100; i++) expect(jsonIn(await refusals.next()).err.code).toBe('Overloaded')
  leaving.abort()
})
