/** AMQP publishes: confirms, returns, rejections, and direct reply-to. */
import type { Message } from 'amqplib'
import { describe, expect, it } from 'vitest'
import { noProperties, writeProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import { eventually } from '../../support/eventually.ts'
import { bodiesOf, codeOf, connect, fill, newName, nextOf, openChannel, openRaw, sdk } from './rabbit.ts'

describe('A confirm', () => {
  it('is sent for each message, after the return of an unroutable one', async () => {
    const channel = await openChannel()
    const events: string[] = []
    channel.on('return', ({ fields, content }: Message) => {
      events.push(`${content} returned with ${(fields as unknown as { replyCode: number }).replyCode}`)
    })
    const publish = (exchange: string, body: string, mandatory: boolean) =>
      channel.publish(exchange, 'missing', Buffer.from(body), { mandatory }, () => events.push(`${body} confirmed`))
    publish('', 'a', true)
    publish('amq.direct', 'b', true)
    publish('amq.direct', 'c', false)
    publish('', 'd', false)
    channel.sendToQueue('', Buffer.from('e'), {}, () => events.push('e confirmed'))
    await channel.waitForConfirms()
    expect(events.filter((event) => event.includes('returned'))).toEqual(['a returned with 312', 'b returned with 312'])
    expect(events.filter((event) => event.includes('confirmed'))).toHaveLength(5)
    for (const body of ['a', 'b']) {
      expect(events.indexOf(`${body} returned with 312`)).toBeLessThan(events.indexOf(`${body} confirmed`))
    }
  })

  it('is a nack if the queue is full and rejects publishes', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName(), {
      maxLength: 1,
      arguments: { 'x-overflow': 'reject-publish' },
    })
    const answers = await Promise.all(
      ['a', 'b', 'c'].map(
        (body) => new Promise((resolve) => channel.sendToQueue(queue, Buffer.from(body), {}, resolve)),
      ),
    )
    expect(answers.map((error) => error instanceof Error)).toEqual([false, true, true])
    expect(await bodiesOf(channel, queue)).toEqual(['a'])
  })

  it('is a nack if one of several queues is full, and the others have the message', async () => {
    const channel = await openChannel()
    const { exchange } = await channel.assertExchange(newName(), 'fanout')
    const full = { maxLength: 0, arguments: { 'x-overflow': 'reject-publish' } }
    const queues = [await channel.assertQueue(newName(), full), await channel.assertQueue(newName())]
    for (const { queue } of queues) await channel.bindQueue(queue, exchange, '')
    const answer = await new Promise((resolve) => channel.publish(exchange, '', Buffer.from('a'), {}, resolve))
    expect(answer).toBeInstanceOf(Error)
    expect(await Promise.all(queues.map(({ queue }) => bodiesOf(channel, queue)))).toEqual([[], ['a']])
  })
})

describe('A publish', () => {
  const publish = (exchange: string, options?: object) => (channel: import('amqplib').Channel) =>
    void channel.publish(exchange, 'key', Buffer.from(''), options)

  it.each([
    ['to a missing exchange', 404, publish('missing')],
    ['with a bad expiration', 406, publish('', { expiration: 'soon' })],
    ['in the name of another user', 406, publish('', { userId: 'ann' })],
    ['with further keys that are none', 406, publish('', { headers: { CC: 'key' } })],
    ['that wants an answer nobody takes', 406, publish('', { replyTo: 'amq.rabbitmq.reply-to' })],
  ])('%s is rejected with %i', async (_, code, act) => {
    expect(await codeOf(act)).toBe(code)
  })

  it('after a rejected one has no effect', async () => {
    const channel = await openChannel()
    const { queue } = await channel.assertQueue(newName())
    const client = await openRaw()
    const late = { properties: noProperties, body: Buffer.from('late') }
    // Both arrive before the first one has its result.
    client.socket.cork()
    for (const exchange of ['missing', '']) {
      const flags = { mandatory: false, immediate: false }
      client.send(1, { name: 'basic.publish', exchange, routingKey: queue, ...flags }, late)
    }
    client.socket.uncork()
    expect(await client.next('channel.close')).toMatchObject({ replyCode: 404 })
    expect(await bodiesOf(channel, queue)).toEqual([])
  })

  it('reaches the queues of its CC and BCC keys, without the BCC header', async () => {
    const channel = await openChannel()
    const queues = await Promise.all([1, 2, 3].map(async () => (await channel.assertQueue(newName())).queue))
    const [to, cc, bcc] = queues as [string, string, string]
    channel.sendToQueue(to, Buffer.from('x'), { CC: [cc, to], BCC: [bcc] })
    for (const queue of queues) {
      const { fields, properties } = await nextOf(channel, queue)
      expect([fields.routingKey, properties.headers]).toEqual([to, { CC: [cc, to] }])
      expect(await bodiesOf(channel, queue)).toEqual([])
    }
  })

  it('ignores a byte array among its CC keys, as RabbitMQ does', async () => {
    const channel = await openChannel()
    const [to, cc] = [(await channel.assertQueue(newName())).queue, (await channel.assertQueue(newName())).queue]
    channel.sendToQueue(to, Buffer.from('x'), { headers: { CC: [Buffer.from(cc)] } })
    await channel.waitForConfirms()
    expect([await bodiesOf(channel, to), await bodiesOf(channel, cc)]).toEqual([['x'], []])
  })
})

describe('A direct reply', () => {
  it("reaches the requester's consumer while that exists", async () => {
    const connection = await connect()
    const requester = await connection.createChannel()
    const answers: string[] = []
    await requester.consume('amq.rabbitmq.reply-to', (message) => answers.push(String(message?.content)), {
      noAck: true,
    })
    const server = await openChannel()
    const { queue } = await server.assertQueue(newName())
    requester.sendToQueue(queue, Buffer.from('?'), { replyTo: 'amq.rabbitmq.reply-to' })
    const { replyTo } = (await nextOf(server, queue)).properties
    expect(await server.checkQueue(replyTo)).toMatchObject({ consumerCount: 1 })
    expect(await server.assertQueue(replyTo)).toMatchObject({ consumerCount: 1 })
    await fill(server, replyTo, '!')
    await eventually(() => answers.length > 0)
    expect(answers).toEqual(['!'])
    await connection.close()
    expect(await codeOf((channel) => channel.checkQueue(replyTo))).toBe(404)
  })

  it('is stored only if its client reads too slowly, and none is lost or reordered', async () => {
    const [requester, server, queue] = [await openRaw(), await openChannel(), newName()]
    await server.assertQueue(queue)
    const consumed = { queue: 'amq.rabbitmq.reply-to', consumerTag: 'c', noLocal: false, noAck: true, exclusive: false }
    requester.send(1, { name: 'basic.consume', ...consumed, noWait: false, arguments: {} })
    await requester.next('basic.consume-ok')
    const request = { properties: writeProperties({ replyTo: 'amq.rabbitmq.reply-to' }), body: Buffer.from('?') }
    const to = { exchange: '', routingKey: queue, mandatory: false, immediate: false }
    requester.send(1, { name: 'basic.publish', ...to }, request)
    const { replyTo } = (await nextOf(server, queue)).properties
    const stored = async () => (await (await sdk()).queue(replyTo).stats()).published

    const bodies = Array.from({ length: 64 }, (_, i) => String(i).padEnd(256 * 1024))
    await fill(server, replyTo, bodies[0]!)
    expect(await requester.next('basic.deliver')).toMatchObject({ routingKey: replyTo, deliveryTag: 1 })
    expect(await stored()).toBe(0)
    requester.socket.pause()
    await fill(server, replyTo, ...bodies.slice(1))
    expect(await stored()).toBeGreaterThan(0)
    requester.socket.resume()
    const answers: number[] = []
    server.sendToQueue(replyTo, Buffer.from('64'))
    while (answers.length < 64) answers.push(Number((await requester.next('basic.deliver')).content!.body.toString()))
    expect(answers).toEqual([...bodies.slice(1).map(Number), 64])
  })

  it('needs exactly one reply consumer, in no-ack mode', async () => {
    const consume = (noAck: boolean) => (channel: import('amqplib').Channel) =>
      channel.consume('amq.rabbitmq.reply-to', () => {}, { noAck })
    expect(await codeOf(consume(false))).toBe(406)
    expect(await codeOf((channel) => [consume(true)(channel), consume(true)(channel)].at(-1))).toBe(406)
    const channel = await openChannel()
    for (let i = 0; i < 2; i++) await channel.cancel((await consume(true)(channel)).consumerTag)
  })
})
