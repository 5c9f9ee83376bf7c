/** The methods `tx`, which few libraries have, and others that no library sends. */

import { describe, expect, it } from 'vitest'
import { noProperties, readProperties, writeProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import type { Method } from '../../../node/adapters/amqp/codec/types.ts'
import { messageOf } from '../../../node/adapters/amqp/mapping/message.ts'
import { detached } from '../../../node/adapters/amqp/methods/publisher.ts'
import { acksSize } from '../../../wire/frames/transaction-acks.ts'
import { limits } from '../../../wire/limits.ts'
import { eventually } from '../../support/eventually.ts'
import { bodiesOf, fill, newName, openChannel, openRaw } from './rabbit.ts'
import type { RawClient } from './raw-client.ts'
import { root } from './root-host.ts'

function publish(client: RawClient, routingKey: string, body: string, more: object = {}): void {
  const method = {
    name: 'basic.publish',
    exchange: '',
    routingKey,
    mandatory: false,
    immediate: false,
    ...more,
  } as const
  client.send(1, method, { properties: noProperties, body: Buffer.from(body) })
}

async function take(client: RawClient, queue: string): Promise<number> {
  client.send(1, { name: 'basic.get', queue, noAck: false })
  return (await client.next('basic.get-ok')).deliveryTag
}

async function transactional(): Promise<RawClient> {
  const client = await openRaw()
  client.send(1, { name: 'tx.select' })
  await client.next('tx.select-ok')
  return client
}

describe('A transaction', () => {
  it('keeps no view of the chunk in which a message arrived', () => {
    const encoded = writeProperties({ headers: { raw: Buffer.from('abc') } })
    const chunk = Buffer.concat([encoded, Buffer.from('body'), Buffer.alloc(60_000)])
    const content = {
      properties: chunk.subarray(0, encoded.length),
      body: chunk.subarray(encoded.length, encoded.length + 4),
    }
    const method = { name: 'basic.publish', exchange: '', routingKey: 'q', mandatory: true, immediate: false } as const
    const properties = readProperties(content.properties)
    const bytes = messageOf(root, content)
    const copy = detached({
      method,
      content,
      forwarded: content,
      keys: ['q'],
      properties,
      bytes,
      attributes: undefined,
    })
    const views = [
      copy.bytes,
      ...Object.values(copy.content),
      ...Object.values(copy.forwarded),
      copy.properties.headers!.raw as Uint8Array,
    ]
    expect(views.map((view) => view.buffer.byteLength <= bytes.length)).toEqual(Array(6).fill(true))
    expect(Buffer.from(copy.content.body).toString()).toBe('body')
  })

  it('publishes and acknowledges at its commit, and returns unroutable messages', async () => {
    const watcher = await openChannel()
    const [source, target] = [newName(), newName()]
    for (const queue of [source, target]) await watcher.assertQueue(queue)
    await fill(watcher, source, 'a')
    const client = await transactional()
    const deliveryTag = await take(client, source)
    publish(client, target, 'b')
    publish(client, 'missing', 'c')
    publish(client, 'missing', 'd', { mandatory: true })
    client.send(1, { name: 'basic.ack', deliveryTag, multiple: false })
    client.send(1, { name: 'queue.declare', queue: target, passive: true } as Method)
    expect(await client.next('queue.declare-ok')).toMatchObject({ messageCount: 0 })
    client.send(1, { name: 'tx.commit' })
    expect(await client.next('basic.return')).toMatchObject({ replyCode: 312, routingKey: 'missing' })
    await client.next('tx.commit-ok')
    await client.close()
    expect([await bodiesOf(watcher, source), await bodiesOf(watcher, target)]).toEqual([[], ['b']])
  })

  it('publishes to exchanges that compare headers', async () => {
    const watcher = await openChannel()
    const { queue } = await watcher.assertQueue(newName())
    await watcher.bindQueue(queue, 'amq.headers', '', { queue })
    const client = await transactional()
    const method = { name: 'basic.publish', exchange: 'amq.headers', routingKey: '', mandatory: false } as const
    const properties = writeProperties({ headers: { queue } })
    client.send(1, { ...method, immediate: false }, { properties, body: Buffer.from('a') })
    client.send(1, { name: 'tx.commit' })
    await client.next('tx.commit-ok')
    expect(await bodiesOf(watcher, queue)).toEqual(['a'])
  })

  it('leaves deliveries unacknowledged at a rollback, and discards its messages', async () => {
    const watcher = await openChannel()
    const { queue } = await watcher.assertQueue(newName())
    await fill(watcher, queue, 'a', 'b')
    const client = await transactional()
    const tags = [await take(client, queue), await take(client, queue)]
    publish(client, queue, 'c')
    client.send(1, { name: 'basic.ack', deliveryTag: tags[1]!, multiple: true })
    client.send(1, { name: 'tx.rollback' })
    await client.next('tx.rollback-ok')
    client.send(1, { name: 'basic.reject', deliveryTag: tags[0]!, requeue: false })
    client.send(1, { name: 'basic.nack', deliveryTag: tags[1]!, multiple: false, requeue: true })
    client.send(1, { name: 'tx.commit' })
    await client.next('tx.commit-ok')
    expect(await bodiesOf(watcher, queue)).toEqual(['b'])
  })

  it('is rolled back when its channel closes', async () => {
    const watcher = await openChannel()
    const { queue } = await watcher.assertQueue(newName())
    await fill(watcher, queue, 'a')
    const client = await transactional()
    client.send(1, { name: 'basic.ack', deliveryTag: await take(client, queue), multiple: false })
    client.send(1, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
    await client.next('channel.close-ok')
    expect(await bodiesOf(watcher, queue)).toEqual(['a'])
  })

  it('gives its deliveries back when its commit fails', async () => {
    const watcher = await openChannel()
    const { queue } = await watcher.assertQueue(newName())
    const { queue: full } = await watcher.assertQueue(newName(), { maxLength: 1, overflow: 'reject-publish' })
    await fill(watcher, full, 'a')
    await fill(watcher, queue, 'a', 'b')
    const client = await transactional()
    client.send(1, { name: 'basic.ack', deliveryTag: await take(client, queue), multiple: false })
    client.send(1, { name: 'basic.reject', deliveryTag: await take(client, queue), requeue: false })
    publish(client, full, 'c')
    client.send(1, { name: 'tx.commit' })
    await client.next('channel.close')
    await eventually(async () => (await watcher.checkQueue(queue)).messageCount === 2)
  })
})

describe('An open transaction', () => {
  const MIB = 1024 * 1024

  /** The reply to this method shows that the earlier methods have not closed the channel. */
  async function expectOpen(client: RawClient, channel = 1): Promise<void> {
    client.send(channel, { name: 'tx.select' })
    await client.next('tx.select-ok')
  }

  async function expectClosed(client: RawClient, text: string, channel = 1): Promise<void> {
    client.send(channel, { name: 'tx.select' })
    expect(await client.next('channel.close')).toMatchObject({
      replyCode: 406,
      replyText: expect.stringContaining(text),
    })
  }

  it('holds as many messages as a transaction of the cluster, and one more closes the channel', async () => {
    const watcher = await openChannel()
    const { queue } = await watcher.assertQueue(newName())
    const client = await transactional()
    for (let i = 0; i < limits.frameMessagesMax; i++) publish(client, queue, 'a')
    client.send(1, { name: 'tx.commit' })
    await client.next('tx.commit-ok')
    for (let i = 0; i <= limits.frameMessagesMax; i++) publish(client, queue, 'b')
    await expectClosed(client, `the transaction has more than ${limits.frameMessagesMax} messages`)
    expect((await watcher.checkQueue(queue)).messageCount).toBe(limits.frameMessagesMax)
  })

  it('closes the channel when its messages have too many bytes', async () => {
    const client = await transactional()
    publish(client, 'q', 'a'.repeat(9 * MIB))
    client.send(1, { name: 'tx.rollback' })
    await client.next('tx.rollback-ok')
    publish(client, 'q', 'a'.repeat(9 * MIB))
    await expectOpen(client)
    publish(client, 'q', 'a'.repeat(9 * MIB))
    await expectClosed(client, `the transaction has more than ${limits.frameBytesMax} bytes`)
  })

  it('counts acknowledgements too, and their messages are requeued when the channel closes', async () => {
    const watcher = await openChannel()
    const { queue } = await watcher.assertQueue(newName())
    await fill(watcher, queue, 'a', 'b')
    const client = await transactional()
    const tags = [await take(client, queue), await take(client, queue)]
    const overhead = messageOf(root, { properties: noProperties, body: Buffer.alloc(MIB) }).length - MIB
    const bodyBytes = (limits.frameBytesMax - acksSize(1)) / 2 - overhead
    for (let i = 0; i < 2; i++) publish(client, 'q', 'a'.repeat(bodyBytes))
    client.send(1, { name: 'basic.ack', deliveryTag: tags[0]!, multiple: false })
    await expectOpen(client)
    client.send(1, { name: 'basic.ack', deliveryTag: tags[1]!, multiple: false })
    await expectClosed(client, `the transaction has more than ${limits.frameBytesMax} bytes`)
    expect(await bodiesOf(watcher, queue)).toEqual(['a', 'b'])
  })

  it("shares a limit with those of the connection's other channels, until it ends", async () => {
    const client = await openRaw()
    const content = { properties: noProperties, body: Buffer.alloc(15 * MIB) }
    const publishOn = (channel: number) => {
      const method = { exchange: '', routingKey: 'missing', mandatory: false, immediate: false }
      client.send(channel, { name: 'basic.publish', ...method }, content)
    }
    for (let channel = 2; channel <= 9; channel++) {
      await client.openChannel(channel)
      await expectOpen(client, channel)
      publishOn(channel)
    }
    for (const end of ['tx.commit', 'tx.rollback'] as const) {
      client.send(9, { name: end })
      await client.next(`${end}-ok`)
      publishOn(9)
    }
    await expectOpen(client, 9)
    await expectOpen(client, 1)
    publishOn(1)
    await expectClosed(client, 'the open transactions of this connection have more than')
  })
})

describe('A method', () => {
  it.each<[string, number, Method]>([
    ['tx.commit outside of transactions', 406, { name: 'tx.commit' }],
    ['basic.qos with a size', 540, { name: 'basic.qos', prefetchSize: 1, prefetchCount: 0, global: false }],
    ['channel.flow that stops deliveries', 540, { name: 'channel.flow', active: false }],
    ['basic.recover to the same consumer', 540, { name: 'basic.recover', requeue: false }],
    ['one that only servers send', 503, { name: 'queue.bind-ok' }],
  ])('%s is rejected with %i', async (_, replyCode, method) => {
    const client = await openRaw()
    client.send(1, method)
    const close = replyCode === 406 ? 'channel.close' : 'connection.close'
    expect(await client.next(close)).toMatchObject({ replyCode })
  })

  it('cannot make a channel confirm and transactional at once', async () => {
    const client = await transactional()
    client.send(1, { name: 'confirm.select', noWait: false })
    expect(await client.next('channel.close')).toMatchObject({ replyCode: 406 })
    const other = await openRaw()
    other.send(1, { name: 'confirm.select', noWait: false })
    await other.next('confirm.select-ok')
    other.send(1, { name: 'tx.select' })
    expect(await other.next('channel.close')).toMatchObject({ replyCode: 406 })
  })

  it('with no-wait gets no reply', async () => {
    const client = await openRaw()
    client.send(1, { name: 'confirm.select', noWait: true })
    client.send(1, { name: 'basic.recover-async', requeue: true })
    client.send(1, { name: 'basic.qos', prefetchSize: 0, prefetchCount: 1, global: false })
    await client.next('basic.qos-ok')
    client.send(1, { name: 'basic.recover', requeue: true })
    await client.next('basic.recover-ok')
  })

  it('that publishes with immediate is rejected with 540', async () => {
    const client = await openRaw()
    publish(client, 'x', '', { immediate: true })
    expect(await client.next('connection.close')).toMatchObject({ replyCode: 540 })
  })
})

it('a client without consumer_cancel_notify gets no basic.cancel', async () => {
  const watcher = await openChannel()
  const { queue } = await watcher.assertQueue(newName())
  const client = await openRaw()
  const fields = { consumerTag: 'c', noLocal: false, noAck: true, exclusive: false, noWait: false, arguments: {} }
  client.send(1, { name: 'basic.consume', queue, ...fields })
  await client.next('basic.consume-ok')
  await watcher.deleteQueue(queue)
  client.send(1, { name: 'basic.qos', prefetchSize: 0, prefetchCount: 1, global: false })
  await client.next('basic.qos-ok')
})
