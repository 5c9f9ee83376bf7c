/** `basic.get` needs no log entry if its queue is empty. */
import { expect, it } from 'vitest'
import { bodyOf, codeOf, commitIndex, connect, newName, openChannel } from './rabbit.ts'

const POLLS = 40

it('Empty polls write no log entries', async () => {
  const channel = await openChannel()
  const { queue } = await channel.assertQueue(newName())
  const before = await commitIndex()
  for (let i = 0; i < POLLS; i++) expect(await channel.get(queue)).toBe(false)
  // The session may still report which outcomes it has seen.
  expect((await commitIndex()) - before).toBeLessThan(POLLS / 4)
})

it('A poll finds what its connection has just published or requeued', async () => {
  const channel = await (await connect()).createChannel()
  const { queue } = await channel.assertQueue(newName())
  for (let i = 0; i < POLLS; i++) {
    channel.sendToQueue(queue, Buffer.from(`${i}`))
    const message = await channel.get(queue)
    expect(message).not.toBe(false)
    channel.nack(message || expect.unreachable())
    expect(await bodyOf(channel, queue)).toBe(`${i}`)
  }
})

it("A poll of another connection's empty exclusive queue is refused", async () => {
  const { queue } = await (await (await connect()).createChannel()).assertQueue(newName(), { exclusive: true })
  expect(await codeOf((channel) => channel.get(queue))).toBe(405)
})
