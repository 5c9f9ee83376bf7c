/** All methods that a client sends before it closes take effect. The clients here do not await replies. */

import { describe, expect, it } from 'vitest'
import { Channel } from '../../../node/adapters/amqp/channel.ts'
import type { ChannelContext } from '../../../node/adapters/amqp/channel-context.ts'
import type { Content, Method } from '../../../node/adapters/amqp/codec/types.ts'
import { UnknownArguments } from '../../../node/adapters/amqp/mapping/unknown-arguments.ts'
import { LocalReplies } from '../../../node/adapters/amqp/methods/local-replies.ts'
import { PendingWrites } from '../../../node/adapters/amqp/methods/pending-writes.ts'
import { StreamBuffers } from '../../../node/adapters/amqp/methods/stream-buffers.ts'
import type { AdapterHost } from '../../../node/adapters/shared/adapter.ts'
import type { SessionView } from '../../../node/adapters/shared/session-view.ts'
import { systemClock } from '../../../node/base/clock.ts'
import { silentLogger } from '../../../node/logging/logger.ts'
import { Machine } from '../../../node/machine/index.ts'
import { publicFactsOf } from '../../../node/session-view.ts'
import { eventually } from '../../support/eventually.ts'
import { bodiesOf, configureNode, fill, hasSlowClient, newName, openChannel, openRaw, sdk } from './rabbit.ts'
import type { RawClient } from './raw-client.ts'
import { root } from './root-host.ts'

const MIB = 1024 * 1024
const normal = { replyCode: 200, replyText: '', classId: 0, methodId: 0 }

configureNode({ clientBufferBytesMax: 4 * MIB })

const publish = (exchange: string, routingKey: string): Method => ({
  ...{ name: 'basic.publish', exchange, routingKey, mandatory: false, immediate: false },
})
const message = (body: string | Buffer): Content => ({ properties: new Uint8Array(2), body: Buffer.from(body) })
const declare = (queue: string): Method => ({
  ...{ name: 'queue.declare', queue, passive: false, durable: true, exclusive: false, autoDelete: false },
  ...{ noWait: true, arguments: {} },
})
const consume = (queue: string, noAck: boolean): Method => ({
  ...{ name: 'basic.consume', queue, consumerTag: 'c', noLocal: false, noAck, exclusive: false },
  ...{ noWait: true, arguments: {} },
})
const has = (client: RawClient, name: string) => client.methods.some((method) => method.name === name)

/** Resolves when the node has ended the raw client's session, which is its last step. */
async function sessionEnded(): Promise<void> {
  const { admin } = await sdk()
  await eventually(async () => (await admin.connections({ search: 'raw' })).connections.length === 0)
}

const closes: Record<string, (client: RawClient) => Promise<unknown>> = {
  'channel.close': (client) => {
    client.send(1, { name: 'channel.close', ...normal })
    return eventually(() => has(client, 'channel.close-ok'))
  },
  'connection.close': (client) => {
    client.send(0, { name: 'connection.close', ...normal })
    return eventually(() => has(client, 'connection.close-ok'))
  },
  'the end of the socket': (client) => {
    client.socket.end()
    return sessionEnded()
  },
}

describe.each(Object.entries(closes))('before %s', (_, close) => {
  it('publishes after declarations and after the first message to an exchange are stored', async () => {
    const [client, queue] = [await openRaw(), newName()]
    client.send(1, declare(queue))
    const binding = { queue, exchange: 'amq.direct', routingKey: queue, noWait: true, arguments: {} }
    client.send(1, { name: 'queue.bind', ...binding })
    for (const body of ['a', 'b', 'c']) client.send(1, publish('amq.direct', queue), message(body))
    await close(client)
    expect(await bodiesOf(await openChannel(), queue)).toEqual(['a', 'b', 'c'])
  })

  it.each(['basic.get', 'basic.consume'])('acks, rejects and nacks of deliveries from %s are applied', async (how) => {
    const [channel, client, queue, dead] = [await openChannel(), await openRaw(), newName(), newName()]
    await channel.assertQueue(dead)
    await channel.assertQueue(queue, { deadLetterExchange: '', deadLetterRoutingKey: dead })
    await fill(channel, queue, 'acked', 'rejected', 'nacked', 'open')
    if (how === 'basic.consume') client.send(1, consume(queue, false))
    else for (let i = 0; i < 4; i++) client.send(1, { name: 'basic.get', queue, noAck: false })
    await eventually(() => client.methods.length === 4)
    for (let i = 0; i < 5; i++) client.send(1, declare(newName()))
    client.send(1, { name: 'basic.ack', deliveryTag: 1, multiple: false })
    client.send(1, { name: 'basic.reject', deliveryTag: 2, requeue: false })
    client.send(1, { name: 'basic.nack', deliveryTag: 3, multiple: false, requeue: false })
    await close(client)
    expect(await bodiesOf(channel, queue)).toEqual(['open'])
    expect(await bodiesOf(channel, dead)).toEqual(['rejected', 'nacked'])
  })

  it('committed transactions are applied, and an open one is rolled back', async () => {
    const [client, queue] = [await openRaw(), newName()]
    client.send(1, declare(queue))
    client.send(1, { name: 'tx.select' })
    for (const body of ['a', 'b']) {
      client.send(1, publish('', queue), message(body))
      client.send(1, { name: 'tx.commit' })
    }
    client.send(1, publish('', queue), message('open'))
    await close(client)
    expect(await bodiesOf(await openChannel(), queue)).toEqual(['a', 'b'])
  })

  it('large messages that pause the socket are stored, and so are the small ones after them', async () => {
    const [client, queue] = [await openRaw(), newName()]
    client.send(1, declare(queue))
    for (let i = 0; i < 2; i++) client.send(1, publish('', queue), message(Buffer.alloc(9 * MIB)))
    for (let i = 0; i < 5; i++) client.send(1, publish('', queue), message('small'))
    await close(client)
    expect(await (await openChannel()).deleteQueue(queue)).toEqual({ messageCount: 7 })
  })

  it('a consumer without acknowledgements gets no message that it would discard', async () => {
    const [channel, client, queue] = [await openChannel(), await openRaw(), newName()]
    await channel.assertQueue(queue)
    await fill(channel, queue, 'a', 'b')
    client.socket.cork()
    client.send(1, consume(queue, true))
    for (let i = 0; i < 3; i++) client.send(1, declare(newName()))
    const closing = close(client)
    client.socket.uncork()
    await closing
    expect(has(client, 'basic.deliver')).toBe(false)
    expect(await channel.get(queue)).toMatchObject({ content: Buffer.from('a'), fields: { redelivered: false } })
    expect(await bodiesOf(channel, queue)).toEqual(['b'])
  })
})

it('connection.close finishes the methods of all channels before it ends the consumers of any', async () => {
  const [channel, client] = [await openChannel(), await openRaw()]
  const [temporary, exchange, queue] = [newName(), newName(), newName()]
  await channel.assertQueue(temporary, { autoDelete: true })
  await channel.assertExchange(exchange, 'fanout', { autoDelete: true })
  await channel.bindQueue(temporary, exchange, '')
  await client.openChannel(2)
  client.send(1, consume(temporary, false))
  await eventually(async () => (await channel.checkQueue(temporary)).consumerCount === 1)
  for (let i = 0; i < 3; i++) client.send(2, declare(queue))
  client.send(2, publish(exchange, ''), message('for the temporary queue'))
  client.send(2, publish('', queue), message('kept'))
  await closes['connection.close']!(client)
  expect(await bodiesOf(channel, queue)).toEqual(['kept'])
})

it('a method that fails while a close is pending is reported, and the close gets its reply too', async () => {
  const client = await openRaw()
  client.send(1, publish(newName(), ''), message('a'))
  client.send(1, { name: 'channel.close', ...normal })
  expect(await client.next('channel.close')).toMatchObject({ replyCode: 404 })
  await client.next('channel.close-ok')
  client.send(1, { name: 'channel.close-ok' })
  await client.openChannel(1)
})

it('a message that is too large closes the channel after the methods before it', async () => {
  const [client, queue] = [await openRaw(), newName()]
  for (let i = 0; i < 5; i++) client.send(1, declare(queue))
  client.send(1, publish('', queue), message('before'))
  client.send(1, publish('', queue), message(Buffer.alloc(17 * MIB)))
  client.send(1, publish('', queue), message('after'))
  expect(await client.next('channel.close')).toMatchObject({ replyCode: 406 })
  expect(await bodiesOf(await openChannel(), queue)).toEqual(['before'])
})

it('basic.get in no-ack mode removes no message for a disconnected client', async () => {
  const [channel, client, queue] = [await openChannel(), await openRaw(), newName()]
  await channel.assertQueue(queue)
  await fill(channel, queue, 'a')
  client.socket.cork()
  for (let i = 0; i < 3; i++) client.send(1, declare(queue))
  client.send(1, { name: 'basic.get', queue, noAck: true })
  await closes['the end of the socket']!(client)
  expect(await bodiesOf(channel, queue)).toEqual(['a'])
})

it('a close fails if a publish without a confirm was lost', async () => {
  // This client has no capacity for a second publish.
  const host = {
    client: await sdk({ maxBufferedBytes: 1 }),
    clock: systemClock,
    user: '',
    host: root,
  } as unknown as ChannelContext
  const channel = new Channel(host, 1, {
    publicFacts: publicFactsOf(new Machine()),
    // A channel that only publishes uses none of these.
    viewOf: () => ({}) as SessionView,
    cluster: {} as AdapterHost['cluster'],
    config: {} as AdapterHost['config'],
    streamBuffers: new StreamBuffers(),
    pendingWrites: new PendingWrites(),
    requestPatterns: [],
    hasRoom: () => true,
    replyStreams: { node: 'n1', open: new Map() },
    unknown: new UnknownArguments(silentLogger),
    localReplies: new LocalReplies(() => true),
    auditOf: () => undefined,
    countRefused: () => {},
  })
  await Promise.all(['a', 'b'].map((body) => channel.receive(publish('', newName()), message(body))))
  await expect(channel.close()).rejects.toMatchObject({ code: 320, message: expect.stringContaining('may be lost') })
})

describe('a client that has left its deliveries unread', () => {
  /** Returns the client, and the queue of its deliveries. */
  async function congest(): Promise<[RawClient, string]> {
    const [channel, client, films] = [await openChannel(), await openRaw(), newName()]
    await channel.assertQueue(films)
    await fill(channel, films, ...Array.from({ length: 14 }, () => 'x'.repeat(MIB)))
    client.socket.pause()
    client.send(1, consume(films, false))
    await eventually(hasSlowClient)
    // A reset would discard what Nagle's algorithm still holds back.
    client.socket.setNoDelay(true)
    return [client, films]
  }

  it.each<[string, (client: RawClient) => Promise<unknown>]>([
    [
      'reads again and closes',
      (client) => {
        client.socket.resume()
        return closes['connection.close']!(client)
      },
    ],
    [
      'resets its socket',
      (client) => {
        client.socket.resetAndDestroy()
        return sessionEnded()
      },
    ],
  ])('loses no method when it %s', async (_, close) => {
    const [[client, films], channel, queue] = [await congest(), await openChannel(), newName()]
    const observer = await sdk()
    client.send(1, declare(queue))
    client.send(1, publish('', queue), message('a'))
    await eventually(() => observer.queue(queue).stats())
    // These round trips give the rest of the declaration enough time to run into backpressure.
    for (let i = 0; i < 3; i++) await channel.checkQueue(queue)
    await close(client)
    expect(await bodiesOf(channel, queue)).toEqual(['a'])
    expect(await channel.deleteQueue(films)).toEqual({ messageCount: 14 })
  })
})

it('Methods that follow the connection.close of a client have no effect', async () => {
  const [client, queue] = [await openRaw(), newName()]
  client.socket.cork()
  client.send(0, { name: 'connection.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
  client.send(2, { name: 'channel.open' } as Method)
  client.send(2, { name: 'queue.declare', queue, durable: true } as Method)
  client.socket.uncork()
  await client.next('connection.close-ok')
  await expect((await openChannel()).checkQueue(queue)).rejects.toThrow('404')
})
