/** AMQP consumers: deliveries, settlements and requeueing. */
import type { Channel, ConsumeMessage } from 'amqplib'
import { describe, expect, it } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { bodiesOf, codeOf, connect, fill, newName, nextOf, openChannel, rejectionOf, sdk } from './rabbit.ts'

/** A queue with these messages. */
async function queueWith(...bodies: readonly string[]) {
  const channel = await openChannel()
  const { queue } = await channel.assertQueue(newName())
  await fill(channel, queue, ...bodies)
  return { channel, queue }
}

/** Consumes on a new channel. Resolves when the first `count` messages have arrived. */
async function consuming(queue: string, count: number, options: object = {}, prefetch = 0) {
  const channel = await (await connect()).createChannel()
  const messages: (ConsumeMessage | null)[] = []
  await channel.prefetch(prefetch)
  const { consumerTag } = await channel.consume(queue, (message) => messages.push(message), options)
  await eventually(() => messages.length >= count)
  return { channel, messages, consumerTag, bodies: () => messages.map((message) => String(message?.content)) }
}

describe('An acknowledgement', () => {
  it('covers one delivery, all up to it, or all', async () => {
    const { channel: watcher, queue } = await queueWith('1', '2', '3', '4', '5', '6')
    const { channel, messages } = await consuming(queue, 6)
    channel.ack(messages[4]!)
    channel.ack(messages[2]!, true)
    channel.nack(messages[5]!, true, false)
    expect(await channel.checkQueue(queue)).toMatchObject({ messageCount: 0 })
    await fill(watcher, queue, '7', '8')
    await eventually(() => messages.length === 8)
    channel.ackAll()
    await channel.close()
    expect(await bodiesOf(watcher, queue)).toEqual([])
  })

  it.each<[string, (channel: Channel, message: ConsumeMessage) => void]>([
    ['twice', (channel, message) => [channel.ack(message), channel.ack(message)]],
    [
      'that nobody has',
      (channel, message) => channel.reject({ ...message, fields: { ...message.fields, deliveryTag: 9 } }),
    ],
  ])('of a delivery %s closes the channel with 406', async (_, settle) => {
    const { queue } = await queueWith('a')
    const code = await codeOf(async (channel) => {
      const message = await channel.get(queue)
      if (message) settle(channel, message as unknown as ConsumeMessage)
    })
    expect(code).toBe(406)
  })
})

describe('A requeued message', () => {
  it('returns to its position at once, marked as redelivered', async () => {
    const { channel, queue } = await queueWith('a', 'b', 'c')
    const first = await nextOf(channel, queue)
    await nextOf(channel, queue)
    channel.nack(first)
    const again = await channel.get(queue)
    expect(again && [String(again.content), again.fields.redelivered, again.fields.messageCount]).toEqual([
      'a',
      true,
      1,
    ])
    expect((again || undefined)?.properties.headers).toEqual({})
  })

  it('results from closing a channel, or from basic.recover', async () => {
    const { queue } = await queueWith('a', 'b', 'c')
    const first = await consuming(queue, 2, {}, 2)
    await first.channel.close()
    const second = await consuming(queue, 3)
    expect(second.bodies()).toEqual(['a', 'b', 'c'])
    expect(second.messages.map((message) => message!.fields.redelivered)).toEqual([true, true, false])
    await second.channel.recover()
    await eventually(() => second.messages.length === 6)
    expect(second.bodies().slice(3)).toEqual(['a', 'b', 'c'])
  })

  it('carries its delivery count, if its queue counts deliveries', async () => {
    const channel = await openChannel()
    const [queue, dead] = [newName(), newName()]
    await channel.assertQueue(dead)
    const limits = { 'x-queue-type': 'quorum', 'x-delivery-limit': 1, 'x-dead-letter-exchange': '' }
    await channel.assertQueue(queue, { arguments: { ...limits, 'x-dead-letter-routing-key': dead } })
    await fill(channel, queue, 'poison')
    const counts: unknown[] = []
    await channel.consume(queue, (message) => {
      counts.push(message!.properties.headers!['x-delivery-count'])
      channel.nack(message!)
    })
    const { headers } = (await nextOf(channel, dead)).properties
    expect(counts).toEqual([undefined, 1])
    expect(headers!['x-death']).toMatchObject([{ reason: 'delivery_limit', queue, count: 1 }])
  })
})

describe('A consumer', () => {
  it('keeps its unacknowledged messages when it is cancelled, and gets no more', async () => {
    const { queue } = await queueWith('a', 'b', 'c')
    const { channel, messages, consumerTag, bodies } = await consuming(queue, 2, {}, 2)
    await channel.cancel(consumerTag)
    channel.ack(messages[0]!)
    expect(await channel.checkQueue(queue)).toMatchObject({ messageCount: 1, consumerCount: 0 })
    channel.nack(messages[1]!)
    expect(await channel.checkQueue(queue)).toMatchObject({ messageCount: 2 })
    expect(bodies()).toEqual(['a', 'b'])
  })

  it('in no-ack mode gets all messages, regardless of its prefetch', async () => {
    const bodies = Array.from({ length: 50 }, (_, i) => `${i}`)
    const { channel, queue } = await queueWith(...bodies)
    expect((await consuming(queue, 50, { noAck: true }, 1)).bodies()).toEqual(bodies)
    await eventually(async () => (await (await sdk()).queue(queue).stats()).unsettled === 0)
    expect(await channel.checkQueue(queue)).toMatchObject({ messageCount: 0 })
  })

  it('is notified when its queue is deleted, and its channel stays open', async () => {
    const { channel: other, queue } = await queueWith()
    const { channel, messages, consumerTag } = await consuming(queue, 0)
    await other.deleteQueue(queue)
    await eventually(() => messages.length > 0)
    expect(messages).toEqual([null])
    await channel.cancel(consumerTag)
    await channel.assertQueue(queue)
  })

  it('can be the only one of its queue', async () => {
    const { queue } = await queueWith()
    const { channel, consumerTag } = await consuming(queue, 0, { exclusive: true })
    expect(await codeOf((other) => other.consume(queue, () => {}))).toBe(403)
    await channel.cancel(consumerTag)
    await consuming(queue, 0)
    expect(await codeOf((other) => other.consume(queue, () => {}, { exclusive: true }))).toBe(403)
  })

  it('with a higher priority gets messages first', async () => {
    const { channel, queue } = await queueWith()
    const low = await consuming(queue, 0)
    const high = await consuming(queue, 0, { priority: 1 }, 2)
    await fill(channel, queue, 'a', 'b', 'c')
    await eventually(() => low.messages.length + high.messages.length === 3)
    expect([high.bodies(), low.bodies()]).toEqual([['a', 'b'], ['c']])
  })

  it('with a non-numeric priority is rejected with 406', async () => {
    const { queue } = await queueWith()
    const options = { arguments: { 'x-priority': 'high' } }
    expect(await codeOf((channel) => channel.consume(queue, () => {}, options))).toBe(406)
  })

  it('cannot have the tag of another one of its channel', async () => {
    const { queue } = await queueWith()
    const consume = (channel: Channel) => channel.consume(queue, () => {}, { consumerTag: 'mine' })
    expect(await codeOf((channel) => [consume(channel), consume(channel)].at(-1))).toBe(530)
  })

  it('shares the limit of its channel', async () => {
    const [left, right] = [await queueWith('a', 'b', 'c'), await queueWith('a', 'b', 'c')]
    const connection = await connect()
    const channel = await connection.createChannel()
    let count = 0
    await channel.prefetch(2)
    await channel.prefetch(3, true)
    for (const { queue } of [left, right]) await channel.consume(queue, () => count++)
    await eventually(() => count === 3)
    expect(await channel.checkQueue(left.queue)).toMatchObject({ messageCount: 1 })
    expect(await channel.checkQueue(right.queue)).toMatchObject({ messageCount: 2 })
    // Deliveries in no-ack mode do not count.
    await channel.consume((await queueWith('a', 'b')).queue, () => count++, { noAck: true })
    await eventually(() => count === 5)
    await channel.close()
    expect(await left.channel.checkQueue(right.queue)).toMatchObject({ messageCount: 3 })
    // The next channel has the same number, and no limit.
    const next = await connection.createChannel()
    for (const { queue } of [left, right]) await next.consume(queue, () => count++)
    await eventually(() => count === 11)
  })
})

describe('x-consumer-timeout', () => {
  it.each([
    ['its queue', 30, {}],
    ['its consumer, which counts before that of the queue', 3_600_000, { 'x-consumer-timeout': 30 }],
  ])('closes the channel of a client that exceeds the timeout set by %s', async (_, ofQueue, ofConsumer) => {
    const [channel, queue] = [await openChannel(), newName()]
    await channel.assertQueue(queue, { arguments: { 'x-consumer-timeout': ofQueue } })
    await channel.assertQueue(queue, { arguments: { 'x-consumer-timeout': 5 } })
    await fill(channel, queue, 'slow')
    const refusal = await rejectionOf((other) => other.consume(queue, () => {}, { arguments: ofConsumer }))
    expect(refusal).toMatchObject({ code: 406, message: expect.stringContaining('timed out') })
    expect((await nextOf(channel, queue)).fields.redelivered).toBe(true)
  })

  it('also applies to basic.get', async () => {
    const { channel, queue } = await queueWith()
    const timed = newName()
    await channel.assertQueue(timed, { arguments: { 'x-consumer-timeout': 30 } })
    await fill(channel, timed, 'slow')
    expect(await codeOf((other) => nextOf(other, timed))).toBe(406)
    expect(
      await codeOf((other) => other.consume(queue, () => {}, { arguments: { 'x-consumer-timeout': 'long' } })),
    ).toBe(406)
  })
})

describe('SDK clients', () => {
  it('share topics and queues with AMQP clients', async () => {
    const client = await sdk()
    const { channel, queue } = await queueWith()
    await channel.bindQueue(queue, 'amq.topic', 'orders.*')
    await client.publish('orders.created', { id: 1 }, { headers: { tenant: 'acme' } })
    const { content, fields, properties } = await nextOf(channel, queue)
    expect(JSON.parse(String(content))).toEqual({ id: 1 })
    expect([fields.exchange, fields.routingKey]).toEqual(['amq.topic', 'orders.created'])
    expect(properties).toMatchObject({ contentType: 'application/json', headers: { tenant: 'acme' } })

    const messages: unknown[] = []
    await client.subscribe('orders.paid', ({ body, headers }) => void messages.push([body, headers]))
    const options = { contentType: 'application/json', headers: { tenant: 'acme' } }
    channel.publish('amq.topic', 'orders.paid', Buffer.from('{"id":2}'), options)
    await eventually(() => messages.length > 0)
    expect(messages).toEqual([[{ id: 2 }, { tenant: 'acme' }]])
  })
})
