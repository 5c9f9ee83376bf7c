/** The exchange types that RabbitMQ has as plugins: `x-delayed-message` and `x-consistent-hash`. */
import type { ConfirmChannel, Options } from 'amqplib'
import { describe, expect, it } from 'vitest'
import { bodiesOf, codeOf, newName, nextOf, openChannel, rejectionOf, sdk } from './rabbit.ts'

const HOUR_MS = 3_600_000

async function exchangeWith(type: string, table: object, ...keys: string[]) {
  const [channel, exchange] = [await openChannel(), newName()]
  await channel.assertExchange(exchange, type, { arguments: table })
  const queues = keys.map(newName)
  for (const [i, queue] of queues.entries()) {
    await channel.assertQueue(queue)
    await channel.bindQueue(queue, exchange, keys[i]!)
  }
  return { channel, exchange, queues }
}

describe('x-delayed-message', () => {
  it('delays a message by x-delay, and routes as its x-delayed-type', async () => {
    const { channel, exchange, queues } = await exchangeWith('x-delayed-message', { 'x-delayed-type': 'topic' }, 'a.*')
    for (const delay of [HOUR_MS, `${HOUR_MS}`, -5, 'soon', undefined, 1]) {
      channel.publish(exchange, 'a.b', Buffer.from(`${delay}`), { headers: { 'x-delay': delay }, mandatory: true })
    }
    await channel.waitForConfirms()
    const delays = []
    for (let i = 0; i < 4; i++) delays.push((await nextOf(channel, queues[0]!)).properties.headers!['x-delay'])
    expect(delays).toEqual([-5, 'soon', undefined, -1])
    expect(await (await sdk()).queue(queues[0]!).stats()).toMatchObject({ ready: 0, delayed: 0 })
    expect(await codeOf((other) => other.publish(exchange, '', Buffer.of(), { headers: { 'x-delay': 1e13 } }))).toBe(
      406,
    )
  })

  it('routes when the delay ends, by key and by headers, to a queue that is bound by then', async () => {
    const { channel, exchange } = await exchangeWith('x-delayed-message', { 'x-delayed-type': 'headers' })
    for (const kind of ['wanted', 'other'])
      channel.publish(exchange, 'k', Buffer.from(kind), { headers: { 'x-delay': HOUR_MS, kind } })
    await channel.waitForConfirms()
    const queue = newName()
    await channel.assertQueue(queue)
    await channel.bindQueue(queue, exchange, '', { kind: 'wanted' })
    const waiting = (await sdk()).queue('meshmq.delayed')
    for (const { id } of (await waiting.list({ state: 'delayed' })).messages) await waiting.promote(id)
    const { content, fields } = await nextOf(channel, queue)
    expect([String(content), fields.exchange, fields.routingKey]).toEqual(['wanted', exchange, 'k'])
    expect(await channel.get(queue)).toBe(false)
  })

  it('is the only type that reads x-delay', async () => {
    const { channel, exchange, queues } = await exchangeWith('fanout', {}, '')
    channel.publish(exchange, '', Buffer.from('a'), { headers: { 'x-delay': HOUR_MS } })
    await channel.waitForConfirms()
    expect(await bodiesOf(channel, queues[0]!)).toEqual(['a'])
  })

  it('needs an x-delayed-type, and the same one at each declaration', async () => {
    const { exchange } = await exchangeWith('x-delayed-message', { 'x-delayed-type': 'direct' })
    const declare = async (type: string, table: object) =>
      (await rejectionOf((channel) => channel.assertExchange(exchange, type, { arguments: table }))).message
    expect(await declare('x-delayed-message', {})).toContain("'x-delayed-type' must be an existing exchange type")
    expect(await declare('direct', {})).toContain("received 'direct' but current is 'x-delayed-message'")
    expect(await declare('x-delayed-message', { 'x-delayed-type': 'topic' })).toContain(
      "inequivalent arg 'x-delayed-type'",
    )
  })
})

describe('x-consistent-hash', () => {
  const values = Array.from({ length: 30 }, (_, i) => `customer-${i}`)
  const ways: [string, object, (value: string) => [string, Options.Publish]][] = [
    ['the routing key', {}, (value) => [value, {}]],
    ['hash-header', { 'hash-header': 'id' }, (id) => ['', { headers: { id } }]],
    ['hash-property', { 'hash-property': 'message_id' }, (messageId) => ['', { messageId }]],
  ]

  async function contentsOf(channel: ConfirmChannel, queues: readonly string[]): Promise<string[][]> {
    await channel.waitForConfirms()
    return [await bodiesOf(channel, queues[0]!), await bodiesOf(channel, queues[1]!)]
  }

  it.each(ways)('spreads by %s, and keeps each value in one queue', async (_, table, messageOf) => {
    const { channel, exchange, queues } = await exchangeWith('x-consistent-hash', table, '10', '10')
    for (const value of [...values, ...values]) {
      const [key, options] = messageOf(value)
      channel.publish(exchange, key, Buffer.from(value), options)
    }
    await channel.assertExchange(exchange, 'x-consistent-hash', { arguments: { 'hash-header': 'ignored' } })
    const contents = await contentsOf(channel, queues)
    expect(contents.flat()).toHaveLength(2 * values.length)
    expect(contents.flatMap((bodies) => [...new Set(bodies)]).sort()).toEqual(values.toSorted())
    for (const bodies of contents) expect(bodies.length).toBeGreaterThan(10)
  })

  it('rejects a binding key that is no weight, and unclear arguments', async () => {
    const { exchange, queues } = await exchangeWith('x-consistent-hash', {}, '1')
    for (const key of ['', '0', 'x'])
      expect(await codeOf((each) => each.bindQueue(queues[0]!, exchange, key))).toBe(406)
    for (const table of [{ 'hash-property': 'type' }, { 'hash-property': 'timestamp', 'hash-header': 'a' }]) {
      expect(await codeOf((each) => each.assertExchange(newName(), 'x-consistent-hash', { arguments: table }))).toBe(
        406,
      )
    }
  })
})
