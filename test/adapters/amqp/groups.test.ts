/** AMQP clients consume the groups of streams as queues. */
import { once } from 'node:events'
import type { ConsumeMessage, GetMessage } from 'amqplib'
import { expect, it } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { newName, openChannel, sdk } from './rabbit.ts'

it.each([
  ['the tail', undefined],
  ['segments', 16_384],
])('A group delivers from %s what was published, again after a nack and after a seek', async (_, segmentBytes) => {
  const [channel, stream] = [await openChannel(), (await sdk()).stream(newName())]
  const queue = `${stream.name}.g`
  await stream.declare({ retention: 'forever', segmentBytes })
  await channel.bindQueue(stream.name, 'amq.direct', stream.name)
  const properties = { headers: { tenant: 'acme' }, correlationId: 'c' }
  channel.publish('amq.direct', stream.name, Buffer.from('a'), properties)
  channel.sendToQueue(stream.name, Buffer.from('b'.repeat(10_000)))
  await channel.waitForConfirms()
  await stream.group('g').declare()

  const got = await channel.get(queue)
  expect(got).toMatchObject({
    fields: { exchange: 'amq.direct', routingKey: stream.name, redelivered: false },
    properties,
  })
  channel.nack(got as GetMessage)
  const seen: ConsumeMessage[] = []
  await channel.consume(queue, (message) => seen.push(message!))
  await eventually(() => seen.length >= 2)
  await stream.group('g').seek({ offset: 1 })
  await eventually(() => seen.length >= 3)
  // This acknowledges the deliveries that the seek has ended too.
  channel.ack(seen[2]!, true)
  await eventually(async () => (await stream.group('g').stats()).unsettled === 0)
  expect(await channel.checkQueue(queue)).toMatchObject({ messageCount: 0, consumerCount: 1 })
  expect(seen.map(({ content, fields }) => [content.length, fields.exchange, fields.redelivered])).toEqual([
    [1, 'amq.direct', true],
    [10_000, '', false],
    [10_000, '', false],
  ])
})

it('A publish to a group through the default exchange closes the channel', async () => {
  const [channel, stream] = [await openChannel(), (await sdk()).stream(newName())]
  await stream.declare({ retention: 'forever' })
  await stream.group('g').declare()
  const closing = once(channel, 'error')
  channel.sendToQueue(`${stream.name}.g`, Buffer.from('a'))
  await expect(channel.waitForConfirms()).rejects.toThrow()
  expect(await closing).toMatchObject([{ code: 406, message: expect.stringContaining('is a group') }])
})

it('The key that an empty routing key makes in a store can be read and deleted', async () => {
  const [channel, store] = [await openChannel(), (await sdk()).store(newName())]
  await store.declare({ maxKeys: 1 })
  await channel.assertExchange(store.name, 'fanout')
  await channel.bindQueue(store.name, store.name, '')
  channel.publish(store.name, '', Buffer.from('a'))
  await channel.waitForConfirms()
  expect(await store.keys()).toEqual([''])
  await store.delete('', { ifRevision: (await store.get(''))!.revision })
  expect(await store.keys()).toEqual([])
})

it("A consumer of a store begins at 'first' with the current values, since it would not see deletions", async () => {
  const [channel, store] = [await openChannel(), (await sdk()).store(newName())]
  await store.declare()
  await Promise.all([store.set('a', 'old'), store.set('a', 'new'), store.set('b', 'deleted')])
  await store.delete('b')
  await channel.prefetch(10)
  const got: string[] = []
  const options = { arguments: { 'x-stream-offset': 'first' } }
  await channel.consume(store.name, (message) => got.push(`${message!.content}`), options)
  await store.set('a', 'later')
  await eventually(() => got.at(-1)?.includes('later'))
  expect(got).toEqual(['new', 'later'])
})

it.each([
  [['b'], ['1']],
  [['a'], ['2']],
  [['a', 'b'], []],
])("A consumer of a store begins at 'last' with the newest current value, after deleting %j", async (keys, values) => {
  const [channel, store] = [await openChannel(), (await sdk()).store(newName())]
  await store.declare()
  await Promise.all([store.set('a', '1'), store.set('b', '2')])
  for (const key of keys) await store.delete(key)
  await channel.prefetch(10)
  const got: string[] = []
  const options = { arguments: { 'x-stream-offset': 'last' } }
  await channel.consume(store.name, (message) => got.push(`${message!.content}`), options)
  await store.set('c', 'later')
  await eventually(() => got.at(-1) === 'later')
  expect(got).toEqual([...values, 'later'])
})
