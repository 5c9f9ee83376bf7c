/** Tests `queue.list` with `newestFirst`. */
import { expect, it } from 'vitest'
import type { ListOptions, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

const connect = async () => closeAfterTest(await TestMesh.start()).connect()

async function bodiesOf(queue: Queue, options: ListOptions): Promise<unknown[]> {
  const { messages, next } = await queue.list({ ...options, newestFirst: true })
  return [...messages.map(({ body }) => body), ...(next ? await bodiesOf(queue, { ...options, after: next }) : [])]
}

it('lists batches, keys, priorities and requeued messages by arrival, in pages of any size', async () => {
  const queue = (await connect()).queue('q')
  await queue.declare()
  const sent: number[] = []
  const send = (length: number, options = {}) =>
    Promise.all(Array.from({ length }, () => queue.send(sent.push(sent.length) - 1, options)))
  await send(9)
  const [done, returned] = await queue.receive({ max: 2 })
  await done!.ack()
  await returned!.nack({ delayMs: 0 })
  for (let i = 0; i < 200; i++) await send(1 + (i % 3), [{ key: `k${i % 4}` }, { priority: i % 3 }][i % 7])
  for (const max of [2, 7, 100]) expect(await bodiesOf(queue, { max })).toEqual(sent.slice(1).reverse())
})

it('lists dead letters by the time of their failure', async () => {
  const client = await connect()
  const held = []
  for (const [i, name] of ['a', 'b', 'a', 'b'].entries()) {
    await client.queue(name).declare()
    await client.queue(name).send(i)
    held.push(...(await client.queue(name).receive()))
  }
  for (const i of [2, 3, 0, 1]) await held[i]!.reject()
  const dead = client.queue('meshmq.dead-letters')
  expect(await bodiesOf(dead, { max: 1 })).toEqual([1, 0, 3, 2])
  expect(await bodiesOf(dead, { origin: 'a' })).toEqual([0, 2])
  const { next: after } = await dead.list({ max: 1 })
  await expect(bodiesOf(dead, { after })).rejects.toMatchObject({ code: 'Validation' })
  await expect(bodiesOf(dead, { state: 'delayed' })).rejects.toThrow('only ready messages')
  await client.stream('s').declare({ retention: 'forever' })
  await client.stream('s').group('g').declare()
  await expect(bodiesOf(client.queue('s.g'), {})).rejects.toThrow('read its stream')
})
