/** Declaring, binding and deleting queues and exchanges over AMQP. */
import type { ConfirmChannel } from 'amqplib'
import { describe, expect, it } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import {
  bodiesOf,
  codeOf,
  commitIndex,
  connect,
  fill,
  newName,
  nextOf,
  openChannel,
  rejectionOf,
  sdk,
} from './rabbit.ts'

describe('A declaration', () => {
  it('returns the counts of ready messages and consumers, including unconfirmed publishes', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName())
    for (let i = 0; i < 3; i++) channel.sendToQueue(queue, Buffer.from('x'))
    expect(await channel.checkQueue(queue)).toEqual({ queue, messageCount: 3, consumerCount: 0 })
    await channel.prefetch(2)
    await channel.consume(queue, () => {})
    expect(await channel.assertQueue(queue)).toEqual({ queue, messageCount: 1, consumerCount: 1 })
  })

  it('of an existing queue takes one log entry', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName())
    const before = await commitIndex()
    for (let i = 0; i < 50; i++) await channel.assertQueue(queue)
    // Timers may add a few entries.
    expect((await commitIndex()) - before).toBeLessThan(100)
  })

  it('generates a name if the client gives none, and an empty name then refers to the last queue', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue('', { exclusive: true })
    expect(queue).toMatch(/^amq\.gen-[\w-]{22}$/)
    await channel.bindQueue('', 'amq.direct', '')
    channel.publish('amq.direct', queue, Buffer.from('to the last one'))
    expect(await bodiesOf(channel, '')).toEqual(['to the last one'])
    expect(await codeOf((other) => other.bindQueue('', 'amq.direct', ''))).toBe(404)
  })

  it('accepts names that are invalid for SDK queues', async () => {
    const channel = await openChannel()
    for (const name of ['my queue', 'a..b', '#', '*.%20']) {
      expect(await channel.assertQueue(name, { exclusive: true })).toMatchObject({ queue: name })
      await fill(channel, name, name)
      const message = await channel.get(name)
      expect((message || undefined)?.fields).toMatchObject({ exchange: '', routingKey: name })
    }
    expect((await (await sdk()).queue('my%20queue').stats()).unsettled).toBe(1)
    expect(await channel.assertQueue('my queue\r\n', { exclusive: true })).toMatchObject({ queue: 'my queue' })
  })

  it.each([
    ['durable', { durable: false }],
    ['auto-delete', { autoDelete: true }],
    ['the type', { arguments: { 'x-queue-type': 'quorum' } }],
    ['an argument', { maxLength: 11 }],
    ['no argument', { maxLength: undefined }],
  ])('is rejected with 406 if it differs in %s', async (_, difference) => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName(), { maxLength: 10 })
    expect(await codeOf((other) => other.assertQueue(queue, { maxLength: 10, ...difference }))).toBe(406)
    await channel.assertQueue(queue, { maxLength: 10, arguments: { 'x-queue-type': 'classic', 'x-unknown': 1 } })
  })

  it('matches a queue that the SDK declared, unless an argument conflicts', async () => {
    const name = newName()
    await (await sdk()).queue(name).declare({ ttlMs: 5_000, maxAttempts: 3 })
    const channel = await openChannel()
    await channel.assertQueue(name)
    await channel.assertQueue(name, { messageTtl: 5_000 })
    expect(await codeOf((other) => other.assertQueue(name, { messageTtl: 6_000 }))).toBe(406)
  })

  it.each([
    ['a reserved name', 403, 'amq.mine', {}],
    ['a bad argument', 406, 'bad', { messageTtl: -1 }],
  ])('with %s is rejected with %i', async (_, code, name, options) => {
    expect(await codeOf((channel) => channel.assertQueue(name, options))).toBe(code)
    expect(await codeOf((channel) => channel.checkQueue(name))).toBe(404)
  })
})

describe('A quorum queue', () => {
  const declare = async (more: object) => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName(), { arguments: { 'x-queue-type': 'quorum', ...more } })
    return { channel, queue }
  }
  /** Requeues the message each time. Returns the number of its deliveries, at most 25. */
  const deliveriesOf = async (channel: ConfirmChannel, queue: string) => {
    await fill(channel, queue, 'x')
    let count = 0
    for (let found = await channel.get(queue); found !== false && ++count < 25; found = await channel.get(queue)) {
      channel.nack(found)
    }
    return count
  }

  it('delivers a message 21 times, and then it is a dead letter', async () => {
    const dead = await declare({})
    const { channel, queue } = await declare({
      'x-dead-letter-exchange': '',
      'x-dead-letter-routing-key': dead.queue,
    })
    expect(await deliveriesOf(channel, queue)).toBe(21)
    const { headers } = (await nextOf(channel, dead.queue)).properties
    expect(headers).toMatchObject({ 'x-last-death-reason': 'delivery_limit' })
  })

  it.each([
    ['without a highest one', {}, ['9', '5', 'none', '1']],
    ['up to a highest one', { 'x-max-priority': 5 }, ['5', '9', '1', 'none']],
  ])('has priorities %s', async (_, more, order) => {
    const { channel, queue } = await declare(more)
    for (const [body, priority] of [['1', 1], ['none'], ['5', 5], ['9', 9]] as const) {
      channel.sendToQueue(queue, Buffer.from(body), priority === undefined ? {} : { priority })
    }
    await channel.waitForConfirms()
    expect(await bodiesOf(channel, queue)).toEqual(order)
  })
})

describe('An exclusive queue', () => {
  it('belongs to one connection, and is deleted with it', async () => {
    const connection = await connect()
    const channel = await connection.createChannel()
    const { queue } = await channel.assertQueue(newName(), { exclusive: true })
    await channel.assertQueue(queue, { exclusive: true })
    for (const act of ['checkQueue', 'assertQueue', 'purgeQueue', 'deleteQueue', 'get'] as const) {
      expect(await codeOf((other) => other[act](queue))).toBe(405)
    }
    expect(await codeOf((other) => other.consume(queue, () => {}))).toBe(405)
    const shared = await rejectionOf((other) => other.assertQueue(queue), connection)
    expect(shared.code).toBe(405)
    await connection.close()
    expect(await codeOf((other) => other.checkQueue(queue))).toBe(404)
  })
})

describe('The length of a queue', () => {
  it('in bytes counts only bodies, and the oldest messages are dropped', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName(), { arguments: { 'x-max-length-bytes': 10 } })
    const headers = { note: 'much longer than the limit' }
    for (const body of ['aaaa', 'bbbb', 'cccc']) channel.sendToQueue(queue, Buffer.from(body), { headers })
    await channel.waitForConfirms()
    expect(await bodiesOf(channel, queue)).toEqual(['bbbb', 'cccc'])
  })
})

describe('A queue that is purged', () => {
  it('returns its message count, and keeps the messages in flight', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName())
    await fill(channel, queue, 'a', 'b', 'c')
    const taken = await nextOf(channel, queue)
    expect(await channel.purgeQueue(queue)).toEqual({ messageCount: 2 })
    channel.nack(taken)
    expect(await bodiesOf(channel, queue)).toEqual(['a'])
  })
})

describe('A queue that is deleted', () => {
  it('returns its message count, and need not exist', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName())
    await fill(channel, queue, 'a', 'b')
    expect(await codeOf((other) => other.deleteQueue(queue, { ifEmpty: true }))).toBe(406)
    const { consumerTag } = await channel.consume(queue, () => {})
    expect(await codeOf((other) => other.deleteQueue(queue, { ifUnused: true }))).toBe(406)
    await channel.cancel(consumerTag)
    await channel.recover()
    expect(await channel.deleteQueue(queue, { ifUnused: true })).toEqual({ messageCount: 2 })
    expect(await channel.deleteQueue(queue)).toEqual({ messageCount: 0 })
    expect(await codeOf((other) => other.purgeQueue(queue))).toBe(404)
  })

  it('is deleted with its last consumer if it is an auto-delete queue', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName(), { autoDelete: true })
    const tags = [await channel.consume(queue, () => {}), await channel.consume(queue, () => {})]
    await channel.cancel(tags[0]!.consumerTag)
    await channel.checkQueue(queue)
    await channel.cancel(tags[1]!.consumerTag)
    expect(await codeOf((other) => other.checkQueue(queue))).toBe(404)
  })
})

describe('Exchanges', () => {
  it('route to queues and to each other, and auto-delete ones are deleted with their last binding', async () => {
    const channel = await openChannel()
    const [first, second, queue] = [newName(), newName(), newName()]
    await channel.assertExchange(first, 'fanout', { autoDelete: true })
    await channel.assertExchange(second, 'topic', { internal: true })
    await channel.assertQueue(queue)
    await channel.bindExchange(second, first, '')
    await channel.bindQueue(queue, second, 'a.*')
    for (const key of ['a.b', 'a.b.c']) channel.publish(first, key, Buffer.from(key))
    expect(await bodiesOf(channel, queue)).toEqual(['a.b'])
    await channel.unbindExchange(second, first, '')
    expect(await codeOf((other) => other.checkExchange(first))).toBe(404)
    expect(await codeOf((other) => void other.publish(second, 'a.b', Buffer.from('')))).toBe(403)
  })

  it.each<[string, number, (channel: import('amqplib').Channel, queue: string) => unknown]>([
    ['another type', 406, (channel) => channel.assertExchange('amq.topic', 'fanout')],
    ['an unknown type', 406, (channel) => channel.assertExchange('new', 'magic')],
    ['a reserved name', 403, (channel) => channel.assertExchange('amq.new', 'fanout')],
    ['a binding to the default exchange', 403, (channel, queue) => channel.bindQueue(queue, '', 'x')],
    ['a binding to a missing exchange', 404, (channel, queue) => channel.bindQueue(queue, 'missing', 'x')],
    ['a binding of a missing queue', 404, (channel) => channel.bindQueue('missing', 'amq.topic', 'x')],
    ['the deletion of a common exchange', 403, (channel) => channel.deleteExchange('amq.topic')],
  ])('reject %s with %i', async (_, code, act) => {
    const { queue } = await (await openChannel()).assertQueue(newName())
    expect(await codeOf((channel) => act(channel, queue))).toBe(code)
  })

  it('of the type headers compare the headers of messages', async () => {
    const channel = await openChannel()
    const { exchange } = await channel.assertExchange(newName(), 'headers')
    const { queue } = await channel.assertQueue(newName())
    await channel.bindQueue(queue, exchange, '', { 'x-match': 'any', kind: 'film', year: 1999 })
    for (const [i, headers] of [{ kind: 'film' }, { kind: 'book' }, {}, { year: 1999 }].entries()) {
      channel.publish(exchange, '', Buffer.from(`${i}`), { headers })
    }
    await channel.waitForConfirms()
    expect(await bodiesOf(channel, queue)).toEqual(['0', '3'])
  })

  it('pass unroutable messages to their alternate exchange', async () => {
    const channel = await openChannel()
    const { exchange: other } = await channel.assertExchange(newName(), 'fanout')
    const { exchange } = await channel.assertExchange(newName(), 'direct', { alternateExchange: other })
    const { queue } = await channel.assertQueue(newName())
    await channel.bindQueue(queue, other, '')
    channel.publish(exchange, 'nobody', Buffer.from('a'))
    await channel.waitForConfirms()
    expect(await bodiesOf(channel, queue)).toEqual(['a'])
    await channel.assertExchange(exchange, 'direct', { alternateExchange: other })
    expect(await codeOf((another) => another.assertExchange(exchange, 'direct'))).toBe(406)
  })

  it('stop routing to an unbound queue, and allow unbinding a binding that does not exist', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName())
    await channel.bindQueue(queue, 'amq.direct', queue)
    for (let i = 0; i < 2; i++) {
      channel.publish('amq.direct', queue, Buffer.from(`${i}`))
      await channel.unbindQueue(queue, 'amq.direct', queue)
    }
    await channel.unbindQueue('missing', 'amq.direct', queue)
    await channel.unbindQueue(queue, 'missing', queue)
    expect(await bodiesOf(channel, queue)).toEqual(['0'])
  })

  it.each<[string, (channel: import('amqplib').Channel, exchange: string) => unknown]>([
    [
      "inequivalent arg 'type' for exchange 'NAME' in vhost '/': received 'topic' but current is 'direct'",
      (channel, exchange) => channel.assertExchange(exchange, 'topic'),
    ],
    [
      "inequivalent arg 'durable' for exchange 'NAME' in vhost '/': received 'false' but current is 'true'",
      (channel, exchange) => channel.assertExchange(exchange, 'direct', { durable: false }),
    ],
    [
      "received none but current is the value 'amq.fanout' of type 'longstr'",
      (channel, exchange) => channel.assertExchange(exchange, 'direct'),
    ],
    ["no exchange 'missing' in vhost '/'", (channel, exchange) => channel.bindExchange(exchange, 'missing', '')],
    ["no exchange 'missing' in vhost '/'", (channel, exchange) => channel.bindExchange('missing', exchange, '')],
  ])("reject with RabbitMQ's texts: %s", async (text, act) => {
    const { exchange } = await (await openChannel()).assertExchange(newName(), 'direct', {
      alternateExchange: 'amq.fanout',
    })
    const { message } = await rejectionOf((channel) => act(channel, exchange))
    expect(message).toContain(text.replace('NAME', exchange))
  })

  it('are deleted with if-unused only if they have no bindings', async () => {
    const channel = await openChannel()
    const { exchange } = await channel.assertExchange(newName(), 'direct')
    const { queue } = await channel.assertQueue(newName())
    await channel.bindQueue(queue, exchange, 'x')
    expect(await codeOf((other) => other.deleteExchange(exchange, { ifUnused: true }))).toBe(406)
    await channel.deleteExchange(exchange)
    await channel.deleteExchange(exchange)
    await eventually(async () => (await codeOf((other) => other.checkExchange(exchange))) === 404)
  })
})
