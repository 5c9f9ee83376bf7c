/**
 * The chain of delay queues that Celery and NServiceBus declare: one for each bit of a delay, the longest for four
 * years.
 */
import { expect, it } from 'vitest'
import { newName, nextOf, openChannel, rejectionOf } from './rabbit.ts'

const LEVELS = 28
const YEAR_MS = 365 * 24 * 3_600_000

it('a message waits in the level of each bit of its delay, and then reaches its queue', async () => {
  const [channel, name] = [await openChannel(), newName()]
  const nameOf = (level: number) => (level < 0 ? name : `${name}.${level}`)
  await channel.assertExchange(name, 'topic')
  await channel.assertQueue(name)
  await channel.bindQueue(name, name, '#.tasks')
  for (let level = 0; level < LEVELS; level++) {
    const [own, next, higherBits] = [nameOf(level), nameOf(level - 1), '*.'.repeat(LEVELS - 1 - level)]
    // The levels that the message uses are short, so that the test need not wait for seconds.
    const messageTtl = 2 ** level * (level < 6 ? 1 : 1000)
    await channel.assertExchange(own, 'topic')
    await channel.assertQueue(own, { messageTtl, deadLetterExchange: next, arguments: { 'x-queue-type': 'quorum' } })
    await channel.bindQueue(own, own, `${higherBits}1.#`)
    await channel.bindExchange(next, own, `${higherBits}0.#`)
  }
  const keyOf = (delay: number) => `${[...delay.toString(2).padStart(LEVELS, '0')].join('.')}.tasks`
  for (const delay of [2 ** 27, 0b101101]) channel.publish(nameOf(LEVELS - 1), keyOf(delay), Buffer.from(`${delay}`))
  const { content, properties } = await nextOf(channel, name)
  expect(String(content)).toBe('45')
  expect(properties.headers!['x-death']!.map(({ queue }) => queue)).toEqual([0, 2, 3, 5].map(nameOf))
  expect((await channel.checkQueue(nameOf(27))).messageCount).toBe(1)
})

it('x-expires and the expiration of a message may be ten years too, and no longer', async () => {
  const [channel, queue] = [await openChannel(), newName()]
  await channel.assertQueue(queue, { expires: 10 * YEAR_MS })
  channel.sendToQueue(queue, Buffer.from('x'), { expiration: 10 * YEAR_MS })
  expect((await nextOf(channel, queue)).properties.expiration).toBe(`${10 * YEAR_MS}`)
  const refusal = await rejectionOf((other) => other.sendToQueue(queue, Buffer.from('x'), { expiration: 11 * YEAR_MS }))
  expect(refusal).toMatchObject({ code: 406, message: expect.stringContaining('invalid expiration') })
})
