/** Sequences of methods on which test/differential has shown meshmq to differ. The expected results are RabbitMQ 4's. */

import { describe, expect, it } from 'vitest'
import { noProperties, readProperties, writeProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import type { Content, Method } from '../../../node/adapters/amqp/codec/types.ts'
import { eventually } from '../../support/eventually.ts'
import { bodiesOf, codeOf, fill, newName, openChannel, openRaw, sdk } from './rabbit.ts'

const publish = (exchange: string, routingKey: string, mandatory = false): Method => {
  return { name: 'basic.publish', exchange, routingKey, mandatory, immediate: false }
}
const message = (body: string): Content => ({ properties: noProperties, body: Buffer.from(body) })

describe('publishing', () => {
  it.each(['exchange.delete', 'queue.unbind', 'queue.delete'] as const)(
    'methods after a publish to an exchange that the channel has removed by %s have no effect',
    async (name) => {
      const [channel, client] = [await openChannel(), await openRaw()]
      const [exchange, queue, other] = [newName(), newName(), newName()]
      await channel.assertExchange(exchange, 'fanout', { autoDelete: true })
      for (const each of [queue, other]) await channel.assertQueue(each)
      await channel.bindQueue(queue, exchange, '')
      client.send(1, publish(exchange, ''), message('first'))
      const flags = { ifUnused: false, ifEmpty: false, noWait: false }
      client.send(1, { name, exchange, queue, routingKey: '', arguments: {}, ...flags })
      client.send(1, publish(exchange, ''), message('fails'))
      client.send(1, publish('', other), message('too late'))
      await client.next(`${name}-ok`)
      expect(await client.next('channel.close')).toMatchObject({ replyCode: 404 })
      expect(await bodiesOf(channel, other)).toEqual([])
    },
  )

  it.each(['a binding', 'an alternate exchange'])(
    'the first message that reaches a headers exchange through %s keeps its place',
    async (path) => {
      const [channel, client] = [await openChannel(), await openRaw()]
      const [exchange, headers, queue] = [newName(), newName(), newName()]
      await channel.assertExchange(exchange, 'direct', path === 'a binding' ? {} : { alternateExchange: headers })
      await channel.assertExchange(headers, 'headers')
      await channel.assertQueue(queue)
      await channel.bindQueue(queue, exchange, 'direct')
      await channel.bindQueue(queue, headers, '')
      if (path === 'a binding') await channel.bindExchange(headers, exchange, 'indirect')
      client.send(1, publish(exchange, 'direct'), message('a'))
      client.send(1, publish(exchange, 'indirect'), message('b'))
      client.send(1, publish(exchange, 'direct'), message('c'))
      await eventually(async () => (await channel.checkQueue(queue)).messageCount === 3)
      expect(await bodiesOf(channel, queue)).toEqual(['a', 'b', 'c'])
    },
  )

  it('in a transaction, a publish to an internal exchange fails at once with 403', async () => {
    const [channel, client, exchange] = [await openChannel(), await openRaw(), newName()]
    await channel.assertExchange(exchange, 'fanout', { internal: true })
    client.send(1, { name: 'tx.select' })
    client.send(1, publish(exchange, ''), message('a'))
    client.send(1, { name: 'tx.commit' })
    await client.next('tx.select-ok')
    expect(await client.next('channel.close')).toMatchObject({ replyCode: 403, classId: 60, methodId: 40 })
  })

  it('an empty alternate exchange is none', async () => {
    const [channel, exchange, queue] = [await openChannel(), newName(), newName()]
    await channel.assertExchange(exchange, 'direct', { arguments: { 'alternate-exchange': '' } })
    await channel.assertQueue(queue)
    channel.publish(exchange, queue, Buffer.from('a'))
    await channel.waitForConfirms()
    expect(await bodiesOf(channel, queue)).toEqual([])
  })

  it('a returned message has no header BCC', async () => {
    const client = await openRaw()
    const properties = writeProperties({ headers: { BCC: ['hidden'], kept: 1 } })
    client.send(1, publish('amq.direct', newName(), true), { ...message('a'), properties })
    const { content } = await client.next('basic.return')
    expect(readProperties(content!.properties)).toEqual({ headers: { kept: 1 } })
  })
})

describe('consuming', () => {
  it.each([false, true])(
    'a purge spares the message that a disconnected client got before, noAck %s',
    async (noAck) => {
      const [channel, client, queue] = [await openChannel(), await openRaw(), newName()]
      await channel.assertQueue(queue)
      await fill(channel, queue, 'got', 'purged')
      // The node sees the end of the socket while it works on these.
      for (let i = 0; i < 10; i++)
        client.send(1, { name: 'basic.qos', prefetchSize: 0, prefetchCount: 0, global: true })
      client.send(1, { name: 'basic.get', queue, noAck })
      client.send(1, { name: 'queue.purge', queue, noWait: false })
      client.send(1, publish('', queue), message('last'))
      client.socket.end()
      const { admin } = await sdk()
      await eventually(async () => (await admin.connections({ search: 'raw' })).connections.length === 0)
      expect(await bodiesOf(channel, queue)).toEqual(['got', 'last'])
    },
  )

  it('a prefetch for each consumer lifts the earlier prefetch of the channel', async () => {
    const [channel, queue] = [await openChannel(), newName()]
    await channel.assertQueue(queue)
    await fill(channel, queue, 'a', 'b', 'c', 'd')
    await channel.prefetch(1, true)
    await channel.prefetch(3, false)
    await channel.consume(queue, () => {})
    expect(await channel.checkQueue(queue)).toMatchObject({ messageCount: 1 })
  })

  it('a queue with a single active consumer refuses an exclusive consumer with 403', async () => {
    const queue = newName()
    await (await openChannel()).assertQueue(queue, { arguments: { 'x-single-active-consumer': true } })
    expect(await codeOf((channel) => channel.consume(queue, () => {}, { exclusive: true }))).toBe(403)
  })

  it.each([true, '5', null])('x-priority %o is refused with 406, but a missing queue with 404', async (priority) => {
    const [queue, options] = [newName(), { arguments: { 'x-priority': priority } }]
    expect(await codeOf((channel) => channel.consume(queue, () => {}, options))).toBe(404)
    await (await openChannel()).assertQueue(queue)
    expect(await codeOf((channel) => channel.consume(queue, () => {}, options))).toBe(406)
  })
})
