import { describe, expect, it } from 'vitest'
import { noProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import type { Method } from '../../../node/adapters/amqp/codec/types.ts'
import { STREAM_BUFFERS_BYTES_MAX } from '../../../node/adapters/amqp/methods/stream-buffers.ts'
import { STREAM_CONSUMERS_PER_CONNECTION_MAX } from '../../../node/adapters/amqp/methods/stream-consumer.ts'
import { eventually } from '../../support/eventually.ts'
import { connect, openRaw, sdk } from './rabbit.ts'
import { describeStreamQueues, Scene } from './stream-cases.ts'

describeStreamQueues(connect)

const scene = async (virtualHost?: string) => await Scene.on(await connect(virtualHost))
const stream = async (messages = 0) => await (await (await scene()).declare()).fill(messages)
const qos = (prefetchCount: number): Method => ({ name: 'basic.qos', prefetchSize: 0, prefetchCount, global: false })
const consume = (queue: string, offset: string): Method => {
  const flags = { noLocal: false, noAck: false, exclusive: false, noWait: false }
  return { name: 'basic.consume', queue, consumerTag: '', ...flags, arguments: { 'x-stream-offset': offset } }
}
const publish = (routingKey: string): Method => {
  return { name: 'basic.publish', exchange: '', routingKey, mandatory: false, immediate: false }
}
const message = (body: string) => ({ properties: noProperties, body: Buffer.from(body) })

describe('the retention', () => {
  it('comes from the arguments, and a refused declaration does not change it', async () => {
    const s = await (await scene()).declare({ 'x-max-age': '2D', 'x-max-length-bytes': 5000 })
    expect(await s.codeOf(s.declare({ 'x-max-age': '3D' }))).toBe(406)
    const { retention } = await (await sdk()).stream(s.name).stats()
    expect(retention).toEqual({ ageMs: 172_800_000, bytes: 5000 })
  })

  it('moves a start that it has removed to the oldest message', async () => {
    const s = await stream(5)
    await (await sdk()).stream(s.name).setRetention({ count: 2 })
    expect(await s.channel.checkQueue(s.name)).toMatchObject({ messageCount: 2 })
    expect(await (await s.read(1)).until(2)).toEqual([3, 4])
  })

  it('closes the channel of a consumer that it overtakes, which skips nothing', async () => {
    const s = await stream(2)
    const reading = await s.read('first', 1)
    await reading.until(1)
    await s.fill(3)
    await (await sdk()).stream(s.name).setRetention({ count: 1 })
    s.channel.ack(reading.messages[0]!)
    await reading.until(2)
    s.channel.ack(reading.messages[1]!)
    expect(await s.error).toMatchObject({ code: 406, message: expect.stringContaining('offsets 2 to 3 were removed') })
    expect(reading.offsets).toEqual([0, 1])
  })
})

describe('consumers', () => {
  it.each(['latest', 1.5, true, null])('with the offset %o fail with 406', async (offset) => {
    const s = await stream()
    expect(await s.codeOf(s.read(offset))).toBe(406)
  })

  it('read many pages in order', async () => {
    const s = await stream()
    for (let i = 0; i < 3000; i++) s.channel.sendToQueue(s.name, Buffer.alloc(1000, `${i} `))
    const seen: string[] = []
    await s.channel.prefetch(700)
    await s.channel.consume(
      s.name,
      (each) => {
        seen.push(`${each!.properties.headers!['x-stream-offset']} ${parseInt(String(each!.content), 10)}`)
        s.channel.ack(each!)
      },
      { arguments: { 'x-stream-offset': 'first' } },
    )
    await eventually(() => seen.length >= 3000)
    expect(seen).toEqual(Array.from({ length: 3000 }, (_, i) => `${i} ${i}`))
  })

  it('with `next` get none of the earlier publishes of their channel, and consume-ok first', async () => {
    const [s, client] = [await stream(), await openRaw()]
    client.send(1, qos(10))
    client.send(1, publish(s.name), message('before'))
    client.send(1, consume(s.name, 'next'))
    client.send(1, publish(s.name), message('after'))
    await client.next('basic.qos-ok')
    await client.next('basic.consume-ok')
    expect(String((await client.next('basic.deliver')).content!.body)).toBe('after')
  })

  it('get their credit from a transaction at its commit, which also appends', async () => {
    const [s, client] = [await stream(1), await openRaw()]
    for (const method of [qos(1), { name: 'tx.select' } as const, consume(s.name, 'first')]) client.send(1, method)
    for (const name of ['basic.qos-ok', 'tx.select-ok', 'basic.consume-ok', 'basic.deliver'] as const)
      await client.next(name)
    const ack = { name: 'basic.ack', deliveryTag: 1, multiple: false } as const
    for (const [body, end] of [
      ['dropped', 'tx.rollback'],
      ['kept', 'tx.commit'],
    ] as const) {
      client.send(1, ack)
      client.send(1, publish(s.name), message(body))
      client.send(1, { name: end })
      await client.next(`${end}-ok`)
    }
    expect(String((await client.next('basic.deliver')).content!.body)).toBe('kept')
  })

  it('wait for a client that does not read, whatever its prefetch, and continue when it does', async () => {
    const [s, client] = [await stream(), await openRaw()]
    client.send(1, qos(100))
    client.send(1, consume(s.name, 'first'))
    for (const name of ['basic.qos-ok', 'basic.consume-ok'] as const) await client.next(name)
    client.socket.pause()
    for (let i = 0; i < 24; i++) s.channel.sendToQueue(s.name, Buffer.alloc(2 ** 20, i))
    await s.channel.waitForConfirms()
    const fast = await s.read('first')
    await fast.until(24)
    // A consumer that had sent everything would not notice this.
    await (await sdk()).stream(s.name).setRetention({ count: 1 })
    client.socket.resume()
    await eventually(() => client.methods.some(({ name }) => name === 'channel.close'))
    const delivered = client.methods.filter(({ name }) => name === 'basic.deliver').length
    expect(client.methods.at(-1)).toMatchObject({ replyText: expect.stringContaining(`offsets ${delivered} to 22`) })
  })

  it('read nothing without credit', async () => {
    const s = await stream(1)
    const reading = await s.read('first', 1)
    await reading.until(1)
    await s.fill(2)
    await s.settle()
    // A consumer that had read ahead would still have the next message.
    await (await sdk()).stream(s.name).setRetention({ count: 1 })
    s.channel.ack(reading.messages[0]!)
    const next = await Promise.race([s.error, new Promise((resolve) => void reading.until(2).then(resolve, () => {}))])
    expect(next).toMatchObject({ message: expect.stringContaining('offsets 1 to 1 were removed') })
  })

  it('that have waited longest drop their buffers when the node has too many, and read them again', async () => {
    const [kept, trimmed, large] = [await stream(3), await stream(3), await stream(1)]
    const readings = [await kept.read('first', 1), await trimmed.read('first', 1)] as const
    for (const each of readings) await each.until(1)
    await (await sdk()).stream(trimmed.name).setRetention({ count: 1 })
    large.channel.sendToQueue(large.name, Buffer.alloc(500_000))
    await large.channel.waitForConfirms()
    for (let i = 0; i <= STREAM_BUFFERS_BYTES_MAX / 500_000; i++) await large.read('first', 1)
    for (let i = 0; i < 2; i++) {
      kept.channel.ack(readings[0].messages[i]!)
      await readings[0].until(i + 2)
    }
    expect(readings[0].offsets).toEqual([0, 1, 2])
    trimmed.channel.ack(readings[1].messages[0]!)
    const next = await Promise.race([
      trimmed.error,
      new Promise((resolve) => void readings[1].until(2).then(resolve, () => {})),
    ])
    expect(next).toMatchObject({ message: expect.stringContaining('offsets 1 to 1 were removed') })
  })

  it('lose their channel after x-consumer-timeout', async () => {
    const s = await (await (await scene()).declare({ 'x-consumer-timeout': 1 })).fill(1)
    await s.read('first')
    expect(await s.error).toMatchObject({ code: 406, message: expect.stringContaining('timed out') })
  })

  it('are limited for each connection, and a closed channel frees its share', async () => {
    const s = await stream(1)
    for (let i = 0; i < STREAM_CONSUMERS_PER_CONNECTION_MAX; i++) await s.read()
    expect(await s.codeOf(s.read())).toBe(406)
    expect(await (await s.read('first', 1, {}, await s.connection.createChannel())).until(1)).toEqual([0])
  })

  it('are cancelled if their stream is replaced by another of its name', async () => {
    const s = await stream(2)
    const reading = await s.read('first', 1)
    const handle = (await sdk()).stream(s.name)
    await Promise.all([handle.delete(), handle.declare({ retention: 'forever' })])
    await eventually(() => reading.isCancelled)
    expect(reading.offsets).toEqual([0])
  })
})

describe('a stream', () => {
  it('that has messages survives a delete with if-empty', async () => {
    const [s, empty] = [await stream(1), await stream()]
    expect(await s.codeOf(s.channel.deleteQueue(s.name, { ifEmpty: true }))).toBe(406)
    await empty.channel.deleteQueue(empty.name, { ifEmpty: true })
    expect(await empty.channel.deleteQueue(s.name)).toEqual({ messageCount: 1 })
    expect(await empty.codeOf(empty.channel.checkQueue(empty.name))).toBe(404)
  })

  it.each(['a queue', 'nothing'])('gets a publish that was sent while its name still stood for %s', async (former) => {
    const [s, client] = [await scene(), await openRaw()]
    if (former === 'a queue') await s.channel.assertQueue(s.name)
    for (const channel of [2, 3]) await client.openChannel(channel)
    const flags = { passive: false, durable: true, exclusive: false, autoDelete: false, noWait: true }
    client.socket.cork()
    if (former === 'a queue')
      client.send(1, { name: 'queue.delete', queue: s.name, ifUnused: false, ifEmpty: false, noWait: true })
    client.send(2, {
      name: 'queue.declare',
      queue: s.name,
      ...flags,
      noWait: false,
      arguments: { 'x-queue-type': 'stream' },
    })
    client.send(3, publish(s.name), message('early'))
    client.socket.uncork()
    await client.next('queue.declare-ok')
    expect(await (await s.read('first')).until(1)).toEqual([0])
  })

  it('gets a message of x-delayed-message when it is due', async () => {
    const s = await stream()
    await s.channel.assertExchange(s.name, 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } })
    await s.channel.bindQueue(s.name, s.name, '')
    const reading = await s.read('first')
    for (const delay of [3_600_000, 1])
      s.channel.publish(s.name, '', Buffer.from(`${delay}`), { headers: { 'x-delay': delay } })
    expect(await reading.until(1)).toEqual([0])
    expect(String(reading.messages[0]!.content)).toBe('1')
  })

  it.each(['', 'amq.direct', 'amq.topic'])('gets a dead letter from the exchange %o', async (exchange) => {
    const s = await stream()
    const queue = `${s.name}.queue`
    if (exchange !== '') await s.channel.bindQueue(s.name, exchange, s.name)
    await s.channel.assertQueue(queue, { messageTtl: 0, deadLetterExchange: exchange, deadLetterRoutingKey: s.name })
    s.channel.sendToQueue(queue, Buffer.from('a'))
    await eventually(async () => (await s.channel.checkQueue(s.name)).messageCount === 1)
  })

  it('belongs to its virtual host, and is deleted with it', async () => {
    const client = await sdk()
    await client.admin.addVirtualHost('shop')
    const [s, root] = [await (await scene('shop')).declare(), await scene()]
    await s.channel.bindQueue(s.name, 'amq.topic', '#')
    root.channel.publish('amq.topic', 'a', Buffer.from('other host'))
    root.channel.sendToQueue(s.name, Buffer.from('other host'))
    await root.channel.waitForConfirms()
    s.channel.publish('amq.topic', 'a', Buffer.from('bound'))
    await s.fill(1)
    const reading = await s.read('first')
    await reading.until(2)
    expect(reading.messages.map(({ fields }) => [fields.exchange, fields.routingKey])).toEqual([
      ['amq.topic', 'a'],
      ['', s.name],
    ])
    expect(await client.stream(`shop.${s.name}`).stats()).toMatchObject({ messages: 2 })
    expect(await client.admin.virtualHosts()).toMatchObject([{ name: 'shop', queues: 1 }])
    await client.admin.removeVirtualHost('shop', { force: true })
    await expect(client.stream(`shop.${s.name}`).stats()).rejects.toMatchObject({ code: 'NotFound' })
  })
})

describe('SDK clients', () => {
  it('read what AMQP clients publish, see the bindings, and append for them', async () => {
    const [s, client] = [await stream(), await sdk()]
    await s.channel.bindQueue(s.name, 'amq.direct', s.name)
    s.channel.publish('amq.direct', s.name, Buffer.from('{"order":1}'), { contentType: 'application/json' })
    await s.channel.waitForConfirms()
    const { id } = await client.stream(s.name).append('orders.paid', { order: 2 })
    const { value } = await client.stream(s.name).read({ follow: false }).next()
    expect([value!.body, value!.exchange]).toEqual([{ order: 1 }, 'amq.direct'])
    const reading = await s.read(1)
    await reading.until(1)
    expect(reading.messages[0]).toMatchObject({
      content: Buffer.from('{"order":2}'),
      fields: { exchange: 'amq.topic', routingKey: 'orders.paid' },
      properties: { messageId: id, contentType: 'application/json' },
    })
    const boundTo = [{ exchange: 'amq.direct', key: s.name }]
    expect(await client.admin.route(s.name, { exchange: 'amq.direct' })).toMatchObject({
      streams: [{ stream: s.name, boundTo }],
    })
    const direct = (await client.admin.exchanges()).find(({ exchange }) => exchange === 'amq.direct')
    expect(direct!.bindings).toContainEqual({ stream: s.name, key: s.name })
  })

  it.each<[Record<string, unknown>, boolean]>([
    [{}, true],
    [{ 'x-max-age': '1h', 'x-stream-max-segment-size-bytes': 1000 }, true],
    [{ 'x-max-age': '2h' }, false],
    [{ 'x-max-length-bytes': 1000 }, false],
    [{ 'x-queue-type': 'classic' }, false],
  ])('create streams that AMQP clients may declare with %o: %o', async (given, isAccepted) => {
    const s = await scene()
    await (await sdk()).stream(s.name).declare({ retention: { ageMs: 3_600_000 } })
    expect(
      await s.declare(given).then(
        () => 'ok',
        async () => (await s.error).code,
      ),
    ).toBe(isAccepted ? 'ok' : 406)
  })

  it('create queues that AMQP clients cannot declare as streams', async () => {
    const s = await scene()
    await (await sdk()).queue(s.name).declare()
    expect(await s.codeOf(s.declare())).toBe(406)
  })

  it('create streams with partitions, which AMQP clients read whole, but not from one offset', async () => {
    const s = await scene()
    const handle = (await sdk()).stream(s.name)
    await handle.declare({ retention: 'forever', partitions: 3 })
    const places: unknown[] = []
    for (const key of 'abcdef') {
      const { partition, offset } = await handle.append('t', key, { key })
      places.push({ 'x-stream-partition': partition, 'x-stream-offset': offset })
    }
    const reading = await s.read('first')
    await reading.until(6)
    expect(reading.messages.map(({ properties }) => properties.headers)).toEqual(places)
    expect(await s.codeOf(s.read(0))).toBe(406)
  })
})
