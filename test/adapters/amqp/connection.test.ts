/**
 * AMQP connections on real sockets, with the SDK client of a real node behind them, and channels that the test
 * controls.
 */

import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { ChannelContext, ReceivingChannel } from '../../../node/adapters/amqp/channel-context.ts'
import { AmqpError } from '../../../node/adapters/amqp/codec/errors.ts'
import type { Content, Method } from '../../../node/adapters/amqp/codec/types.ts'
import { AmqpConnection } from '../../../node/adapters/amqp/connection.ts'
import { openVirtualHost } from '../../../node/adapters/amqp/virtual-host.ts'
import { RequestBudget } from '../../../node/adapters/shared/request-budget.ts'
import { Access } from '../../../node/auth/access.ts'
import { systemClock } from '../../../node/base/clock.ts'
import { MemoryBudget } from '../../../node/base/memory-budget.ts'
import { SendBudget } from '../../../node/base/send-budget.ts'
import type { MeshNode } from '../../../node/index.ts'
import { silentLogger } from '../../../node/logging/logger.ts'
import { Machine } from '../../../node/machine/index.ts'
import { publicFactsOf } from '../../../node/session-view.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { header, type Introduction, RawClient } from './raw-client.ts'

const MIB = 1024 * 1024
/** One second on the connections' clock takes this many real milliseconds. */
const SECOND = 100
/** A test may divide the timers that are set from then on by this factor. */
let timerSpeedup = 1
const clock = {
  ...systemClock,
  now: () => (systemClock.now() * 1_000) / SECOND,
  setTimer: (ms: number, callback: () => void) => systemClock.setTimer((ms * SECOND) / 1_000 / timerSpeedup, callback),
}

/** A channel whose publishes resolve when the test calls `decideAll`. Some other methods fail on purpose. */
class TestChannel implements ReceivingChannel {
  readonly host: ChannelContext
  readonly published: Content[] = []
  isClosed = false
  #decide: (() => void)[] = []

  constructor(host: ChannelContext) {
    this.host = host
  }

  receive(method: Method, content?: Content): void | Promise<void> {
    if (method.name === 'basic.publish') {
      this.published.push(content!)
      return new Promise((resolve) => this.#decide.push(resolve))
    }
    if (method.name === 'queue.purge') throw new AmqpError(404, `no queue '${method.queue}'`)
    if (method.name === 'queue.delete') return Promise.reject(new AmqpError(540, 'not here'))
    if (method.name === 'queue.unbind') throw new Error('a bug')
  }

  decideAll(): void {
    for (const decide of this.#decide.splice(0)) decide()
  }

  async close(): Promise<void> {
    this.isClosed = true
  }
}

let mesh: LoopbackMesh
let node: MeshNode
let server: Server
let port: number
/** The node's end of the latest connection. */
let accepted: Socket
/** The connections of the current test. */
let connections: AmqpConnection[] = []
let channels: TestChannel[] = []
let isFull = false
let handshakeTimeoutMs = 100_000
const logged: unknown[] = []
const largeBodies = new MemoryBudget(20 * MIB)

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  node = mesh.node('n1')
  server = createServer((socket) => {
    accepted = socket
    socket.once('readable', () => {
      socket.read(8)
      connections.push(
        new AmqpConnection(socket, {
          clock,
          logger: { ...silentLogger, error: (_, fields) => void logged.push(fields) },
          serverProperties: { product: 'meshmq' },
          isDiskFull: () => isFull,
          memoryLevel: () => 'none',
          openVirtualHost: (name, user) =>
            openVirtualHost({ publicFacts: publicFactsOf(new Machine()), access: new Access([]) }, name, user),
          bodyBytesMax: 16 * MIB,
          largeBodies,
          requestBudget: new RequestBudget(32 * MIB),
          waitingRequests: new MemoryBudget(1 << 28),
          sendBudget: new SendBudget(clock),
          handshakeTimeoutMs,
          principalOf: () => '',
          exclusiveQueuesOf: () => [],
          throttleOf: () => undefined,
          updateSecret: async () => {},
          connect: (_, name) => node.connect({ name, token: '', reconnect: false, logger: false }),
          openChannel: (host) => {
            const channel = new TestChannel(host)
            channels.push(channel)
            return channel
          },
        }),
      )
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  port = (server.address() as AddressInfo).port
})

afterAll(async () => {
  server.close()
  await mesh.close()
})

async function open(introduction?: Introduction): Promise<RawClient> {
  connections = []
  channels = []
  return closeAfterTest(await RawClient.open(port, introduction))
}

const purge = (queue: string): Method => ({ name: 'queue.purge', queue, noWait: false })
const publish: Method = { name: 'basic.publish', exchange: '', routingKey: 'q', mandatory: false, immediate: false }
const message = (bytes: number): Content => ({ properties: new Uint8Array(2), body: Buffer.alloc(bytes) })

describe('an error', () => {
  it('that is soft closes the channel alone, and names the method', async () => {
    const client = await open()
    await client.openChannel(1)
    await client.openChannel(2)
    client.send(1, purge('gone'))
    client.send(1, purge('never read'))
    expect(await client.next('channel.close')).toMatchObject({
      ...{ channel: 1, replyCode: 404, replyText: "NOT_FOUND - no queue 'gone'", classId: 50, methodId: 30 },
    })
    expect(channels.map(({ isClosed }) => isClosed)).toEqual([true, false])
    client.send(1, { name: 'channel.close-ok' })
    await client.openChannel(1)
  })

  it('that is hard closes the connection', async () => {
    const client = await open()
    await client.openChannel(1)
    client.send(1, { name: 'queue.delete', queue: 'q', ifUnused: false, ifEmpty: false, noWait: false })
    expect(await client.next('connection.close')).toMatchObject({ replyCode: 540, classId: 50, methodId: 40 })
    client.send(0, { name: 'connection.close-ok' })
    await client.closed()
    await connections[0]!.ended
    expect(channels[0]!.isClosed).toBe(true)
  })

  it('inside the node is 541, and is logged', async () => {
    const client = await open()
    await client.openChannel(1)
    client.send(1, { name: 'queue.unbind', queue: 'q', exchange: '', routingKey: '', arguments: {} })
    expect(await client.next('connection.close')).toMatchObject({ replyCode: 541 })
    expect(logged).toEqual([{ error: new Error('a bug') }])
  })

  it('that is hard ends the connection even if the client does not reply', async () => {
    const client = await open()
    client.send(0, { name: 'connection.open', virtualHost: '/' })
    await client.next('connection.close')
    await client.closed()
  })

  it('in the order of the negotiation: 503', async () => {
    const client = closeAfterTest(new RawClient(port))
    client.socket.write(header)
    await client.next('connection.start')
    client.send(0, { name: 'connection.tune-ok', channelMax: 0, frameMax: 0, heartbeat: 0 })
    expect(await client.next('connection.close')).toMatchObject({ replyCode: 503 })
  })

  it('in the frames themselves closes the connection: 501', async () => {
    const client = await open()
    client.socket.write(Buffer.from([1, 0, 1, 0, 0, 0, 0, 0]))
    expect(await client.next('connection.close')).toMatchObject({ replyCode: 501 })
    await client.closed()
  })

  it.each<[string, number, number, Method]>([
    ['a method of a channel that is not open', 504, 1, purge('q')],
    ['a method of the negotiation', 504, 0, { name: 'connection.open', virtualHost: '/' }],
  ])('%s: %i', async (_, code, channel, method) => {
    const client = await open()
    client.send(channel, method)
    expect(await client.next('connection.close')).toMatchObject({ replyCode: code })
  })

  it('more channels than negotiated: 530', async () => {
    const client = await open({ channelMax: 1 })
    await client.openChannel(1)
    client.send(2, { name: 'channel.open' })
    expect(await client.next('connection.close')).toMatchObject({ replyCode: 530 })
  })

  it('a message above the limit: 406, and the connection stays open', async () => {
    const client = await open()
    await client.openChannel(1)
    client.send(1, publish, message(16 * MIB + 1))
    expect(await client.next('channel.close')).toMatchObject({ replyCode: 406, classId: 60, methodId: 40 })
    client.send(1, { name: 'channel.close-ok' })
    await client.openChannel(1)
  })
})

describe('a close', () => {
  it('by the client releases its channels and session before close-ok', async () => {
    const client = await open()
    await client.openChannel(1)
    client.send(0, { name: 'connection.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
    await client.next('connection.close-ok')
    expect(channels[0]!.isClosed).toBe(true)
    await client.closed()
    await connections[0]!.ended
  })

  const queue = { queue: 'q', passive: false, durable: true, autoDelete: false, noWait: true, arguments: {} }
  it.each<[Method, boolean]>([
    [{ name: 'queue.declare', ...queue, exclusive: false }, false],
    [{ name: 'queue.declare', ...queue, exclusive: true }, true],
    [{ name: 'basic.get', queue: 'q', noAck: false }, true],
  ])('after %j waits for the end of the session: %s', async (method, waits) => {
    const client = await open()
    await client.openChannel(1)
    client.send(1, method)
    const { host } = channels[0]!
    const statuses = host.client.status()
    client.send(0, { name: 'connection.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
    // The channel counts as connected until close-ok is sent.
    for await (const { type } of statuses) if (type === 'closed') expect(host.isConnected).toBe(waits)
    expect.hasAssertions()
    await client.next('connection.close-ok')
  })

  it('by the client leaves the socket open after close-ok, for two seconds', async () => {
    const client = await open()
    const fromMs = clock.now()
    const closed = client.closed().then(() => clock.now())
    client.send(0, { name: 'connection.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
    expect((await closed) - fromMs).toBeGreaterThan(1_900)
    expect(client.methods.map(({ name }) => name)).toEqual(['connection.close-ok'])
  })

  it('by the client of one channel frees its number', async () => {
    const client = await open({ channelMax: 1 })
    for (let i = 0; i < 3; i++) {
      await client.openChannel(1)
      client.send(1, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
      await client.next('channel.close-ok')
    }
  })

  it('by both sides of one channel at once frees its number', async () => {
    const client = await open({ channelMax: 1 })
    await client.openChannel(1)
    client.send(1, purge('gone'))
    client.send(1, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
    await client.next('channel.close')
    await client.next('channel.close-ok')
    client.send(1, { name: 'channel.close-ok' })
    await client.openChannel(1)
  })

  it('by a stopping node waits for the results of pending publishes', async () => {
    const client = await open()
    await client.openChannel(1)
    void connections[0]!.shutDown(100_000)
    expect(await client.next('connection.close')).toMatchObject({ replyCode: 320 })
    expect(channels[0]!.isClosed).toBe(true)
  })
})

describe('a client that leaves while its publishes are blocked', () => {
  /** More than the socket buffers in this process, so that some of them are still in the kernel. */
  const COUNT = 100

  async function block(count: number): Promise<RawClient> {
    const client = await open({ capabilities: { 'connection.blocked': true } })
    await client.openChannel(1)
    isFull = true
    client.send(1, publish, message(1))
    await client.next('connection.blocked')
    for (let i = 1; i < count; i++) client.send(1, publish, message(900))
    await new Promise((resolve) => client.socket.write('', resolve))
    return client
  }

  async function unblock(count: number): Promise<void> {
    isFull = false
    connections[0]!.unblock()
    await eventually(() => channels[0]!.published.length === count)
    channels[0]!.decideAll()
    await connections[0]!.ended
  }

  it('loses none that the node has parsed', async () => {
    const client = await block(1)
    await client.close()
    await eventually(() => accepted.closed)
    await unblock(1)
  })

  it('by a reset loses none that the socket has buffered', async () => {
    const client = await block(2)
    await eventually(() => accepted.readableLength > 900)
    client.socket.resetAndDestroy()
    await eventually(() => accepted.closed)
    await unblock(2)
  })

  it('loses none that wait in the kernel when a write to it fails', async () => {
    const client = await block(COUNT)
    await client.close()
    await eventually(() => {
      channels[0]!.host.send({ name: 'channel.flow-ok', active: true })
      return !channels[0]!.host.isConnected
    })
    await unblock(COUNT)
  })

  // Behind unread publishes, the node does not see the end of the stream.
  it.each([1, 2])('is dropped if the disks stay full, without heartbeats and after %i publishes', async (count) => {
    const client = await block(count)
    timerSpeedup = 20
    onTestFinished(() => {
      timerSpeedup = 1
    })
    await client.close()
    await connections[0]!.ended
    isFull = false
    expect(channels[0]).toMatchObject({ published: [], isClosed: true })
  })
})

it('a client that does not log in is disconnected after the handshake timeout', async () => {
  handshakeTimeoutMs = 1_000
  const client = closeAfterTest(new RawClient(port))
  client.socket.write(header)
  await client.next('connection.start')
  await client.closed()
  handshakeTimeoutMs = 100_000
})

describe('heartbeats', () => {
  it('are sent on an idle connection, and keep a client connected', async () => {
    const client = await open({ heartbeat: 1 })
    await eventually(() => {
      client.heartbeat()
      return client.heartbeats >= 8
    })
    expect(client.isClosed).toBe(false)
  })

  it('are sent early before a stall, but not during the handshake', async () => {
    const client = closeAfterTest(new RawClient(port))
    client.socket.write(header)
    await client.next('connection.start')
    const login = { mechanism: 'PLAIN', response: Buffer.from('\0guest\0guest'), locale: 'en_US' }
    client.send(0, { name: 'connection.start-ok', clientProperties: {}, ...login })
    await client.next('connection.tune')
    client.send(0, { name: 'connection.tune-ok', channelMax: 0, frameMax: 0, heartbeat: 3_600 })
    await eventually(() => accepted.bytesRead === client.socket.bytesWritten)
    connections.at(-1)!.sendHeartbeat()
    client.send(0, { name: 'connection.open', virtualHost: '/' })
    await client.next('connection.open-ok')
    expect(client.heartbeats).toBe(0)
    connections.at(-1)!.sendHeartbeat()
    await eventually(() => client.heartbeats > 0)
  })

  it('a frame that arrives byte by byte counts as activity', async () => {
    const client = await open({ heartbeat: 1 })
    await client.openChannel(1)
    // The beginning of a method frame of 10,000 bytes.
    client.socket.setNoDelay().write(Buffer.from([1, 0, 1, 0, 0, 0x27, 0x10]))
    await eventually(() => {
      client.socket.write('x')
      return client.heartbeats >= 8 || client.isClosed
    })
    expect(client.isClosed).toBe(false)
  })

  it('a client that is silent for two intervals is closed', async () => {
    const client = await open({ heartbeat: 1 })
    await client.openChannel(1)
    await client.closed()
    await connections[0]!.ended
    expect(channels[0]!.isClosed).toBe(true)
  })
})

describe('a client that publishes', () => {
  it('faster than the cluster confirms is paused', async () => {
    const client = await open({ heartbeat: 1 })
    await client.openChannel(1)
    for (let i = 0; i < 64; i++) client.send(1, publish, message(MIB))
    await eventually(() => channels[0]!.published.length > 15)
    // The client sends no heartbeats, but the timeout is suspended while reading is paused.
    await eventually(() => client.heartbeats >= 8)
    expect(channels[0]!.published.length).toBeLessThan(18)
    await eventually(() => {
      channels[0]!.decideAll()
      return channels[0]!.published.length === 64
    })
  })

  it('waits with a large message while those of other clients fill the memory', async () => {
    const first = await open()
    await first.openChannel(1)
    first.send(1, publish, message(12 * MIB))
    const busy = channels[0]!
    await eventually(() => busy.published.length === 1)
    const second = await open()
    await second.openChannel(1)
    second.send(1, publish, message(3))
    second.send(1, publish, message(12 * MIB))
    // The second client is read up to its large message.
    await eventually(() => channels[0]!.published.length === 1)
    expect(largeBodies.fits(12 * MIB)).toBe(false)
    busy.decideAll()
    await eventually(() => channels[0]!.published.length === 2)
    channels[0]!.decideAll()
    await eventually(() => largeBodies.fits(100 * MIB))
  })

  it('while the disks are full gets connection.blocked, and its message waits', async () => {
    const client = await open({ capabilities: { 'connection.blocked': true } })
    await client.openChannel(1)
    isFull = true
    client.send(1, { name: 'channel.flow', active: true })
    client.send(1, publish, message(3))
    expect(await client.next('connection.blocked')).toMatchObject({ reason: 'low on disk' })
    expect(channels[0]!.published).toEqual([])
    isFull = false
    connections[0]!.unblock()
    await client.next('connection.unblocked')
    await eventually(() => channels[0]!.published.length === 1)
  })

  it('while the disks are full gets no connection.blocked without that capability', async () => {
    const client = await open()
    await client.openChannel(1)
    isFull = true
    client.send(1, publish, message(3))
    // The node has read the first client's publish by the time that it blocks the second client.
    const other = closeAfterTest(await RawClient.open(port, { capabilities: { 'connection.blocked': true } }))
    await other.openChannel(1)
    other.send(1, publish, message(3))
    await other.next('connection.blocked')
    isFull = false
    for (const connection of connections) connection.unblock()
    await eventually(() => channels.every(({ published }) => published.length === 1))
    // No other method has arrived before the reply.
    await client.openChannel(2)
  })

  it('and leaves too many messages unfinished is closed: 506', async () => {
    const client = await open()
    const whole = message(16 * MIB)
    for (let channel = 1; channel <= 5; channel++) {
      await client.openChannel(channel)
      client.sendUnfinished(channel, publish, whole)
    }
    expect(await client.next('connection.close')).toMatchObject({ replyCode: 506 })
  })
})

it('a channel that its client has closed sends nothing more', async () => {
  const client = await open()
  await client.openChannel(1)
  await client.openChannel(2)
  client.send(1, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
  await client.next('channel.close-ok')
  const deliver = (channel: number): void => {
    const fields = { consumerTag: `c${channel}`, deliveryTag: 1, redelivered: false, exchange: '', routingKey: 'q' }
    channels[channel - 1]!.host.send({ name: 'basic.deliver', ...fields }, message(1))
  }
  deliver(1)
  deliver(2)
  expect(await client.next('basic.deliver')).toMatchObject({ consumerTag: 'c2' })
})

it('a client that does not read gets no more messages until it does', async () => {
  const client = await open()
  await client.openChannel(1)
  client.socket.pause()
  const { host } = channels[0]!
  const deliver: Method = {
    ...{ name: 'basic.deliver', consumerTag: 'c', deliveryTag: 1 },
    ...{ redelivered: false, exchange: '', routingKey: 'q' },
  }
  let sent = 0
  while (!host.isCongested) {
    host.send(deliver, message(MIB))
    sent++
    await new Promise(setImmediate)
  }
  const drained = new Promise<void>((resolve) => host.onDrain(resolve))
  client.socket.resume()
  await drained
  expect(host.isCongested).toBe(false)
  for (let i = 0; i < sent; i++) expect((await client.next('basic.deliver')).content!.body.length).toBe(MIB)
})

it('a client that does not read is not read either', async () => {
  const client = await open()
  await client.openChannel(1)
  const [channel] = channels
  client.socket.pause()
  const fields = { consumerTag: 'c', deliveryTag: 1, redelivered: false, exchange: '', routingKey: 'q' }
  for (let i = 0; i < 40; i++) channel!.host.send({ name: 'basic.deliver', ...fields }, message(MIB))
  await new Promise(setImmediate)
  client.send(1, publish, message(3))
  const other = await open()
  await other.openChannel(1)
  other.send(1, publish, message(3))
  await eventually(() => channels[0]!.published.length === 1)
  expect(channel!.published).toEqual([])
  client.socket.resume()
  await eventually(() => channel!.published.length === 1)
})

it('a client may renew its secret', async () => {
  const client = await open()
  client.send(0, { name: 'connection.update-secret', newSecret: Buffer.from('new'), reason: '' })
  await client.next('connection.update-secret-ok')
})

it('a session that the cluster ends closes the connection, so that the client reconnects', async () => {
  const client = await open()
  const other = await mesh.client('n1', { logger: false })
  // From now on the cluster requires a login.
  await other.admin.setUser('ann', { password: 'a long password', rights: { admin: true } })
  expect(await client.next('connection.close')).toMatchObject({ replyCode: 320 })
})
