import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { TestMesh } from '../../../node/testing/index.ts'

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  await client.queue('ledger').declare({ singleActive: true })
})

afterEach(() => mesh.close())

const send = (...entries: number[]) => Promise.all(entries.map((entry) => client.queue('ledger').send(entry)))

it('One of several handlers of a client gets all messages of a queue with singleActive, and another one follows it', async () => {
  const seen: string[] = []
  const subscriptions = []
  for (const name of ['a', 'b', 'c']) {
    const subscription = await client
      .queue('ledger')
      .consume(({ body }) => void seen.push(`${name}${body}`), { prefetch: 2 })
    subscriptions.push(subscription)
  }
  await send(1, 2, 3, 4, 5)
  await mesh.settled()
  expect(seen).toEqual(['a1', 'a2', 'a3', 'a4', 'a5'])
  await subscriptions[0]!.close()
  await send(6, 7)
  await mesh.settled()
  expect(seen.slice(5)).toEqual(['b6', 'b7'])
})

it('With singleActive a message still goes to a handler whose pattern matches', async () => {
  const seen: string[] = []
  for (const [name, pattern] of Object.entries({ a: 'debits', b: 'credits', c: 'credits' })) {
    await client.subscribe(pattern, ({ body }) => void seen.push(`${name}${body}`), { queue: 'ledger' })
  }
  for (const [i, topic] of ['credits', 'debits', 'credits'].entries()) await client.publish(topic, i)
  await mesh.settled()
  expect(seen).toEqual(['b0', 'a1', 'b2'])
})
