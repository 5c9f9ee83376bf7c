/** Numbers that RabbitMQ's users reach, each above the limit of machine version 4. */
import { expect, it } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { connect, fill, newName, openChannel } from './rabbit.ts'

function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i))
}

it('1,500 channels each declare an exclusive queue, bind a shared one and consume, all at once', async () => {
  const [connection, shared] = [await connect(), newName()]
  const first = await connection.createChannel()
  await first.assertQueue(shared)
  const channels = await Promise.all(times(1500, () => connection.createChannel()))
  await Promise.all(channels.map((channel) => channel.assertQueue('', { exclusive: true })))
  await Promise.all(channels.map((channel, i) => channel.bindQueue(shared, 'amq.direct', `user.${i}`)))
  await Promise.all(channels.map((channel) => channel.consume(shared, () => {})))
  expect((await first.checkQueue(shared)).consumerCount).toBe(1500)
})

it.each([0, 20_000])('a consumer with the prefetch %i holds 12,000 messages', async (prefetch) => {
  const [channel, queue] = [await openChannel(), newName()]
  await channel.assertQueue(queue)
  await fill(channel, queue, ...times(12_000, String))
  await channel.prefetch(prefetch)
  let held = 0
  await channel.consume(queue, () => held++)
  await eventually(() => held === 12_000)
})

it('a connection holds 5,000 messages from basic.get, and they return when it closes', async () => {
  const [channel, connection, queue] = [await openChannel(), await connect(), newName()]
  await channel.assertQueue(queue)
  await fill(channel, queue, ...times(5000, String))
  const channels = await Promise.all(times(100, () => connection.createChannel()))
  const held = await Promise.all(times(5000, (i) => channels[i % 100]!.get(queue)))
  expect(held.filter((message) => message !== false)).toHaveLength(5000)
  await connection.close()
  expect((await channel.checkQueue(queue)).messageCount).toBe(5000)
})
