/** Errors name their cause in the terms of the call that has failed. */
import { afterAll, expect, it } from 'vitest'
import { TestMesh } from '../../node/testing/index.ts'

const mesh = await TestMesh.start()
const client = await mesh.connect({ logger: false })
afterAll(() => mesh.close())
const jobs = client.queue('jobs')
await jobs.declare({ results: { ttlMs: 1_000 } })
const sending = jobs.send(1)
const ack = await sending
const store = client.store('prices')
const group = client.stream('orders').group('mail')
const rule = { everyMs: 60_000 }

it.each<[string, (() => Promise<unknown>)[]]>([
  ["the schedule id 'leap day' has a space in it", [() => client.schedule('leap day', rule, { topic: 'a', body: 1 })]],
  [
    "'a b' has a space in it",
    [
      () => client.schedule('s', rule, { topic: 'a b', body: 1 }),
      () => jobs.declare({ deadLetter: 'a b' }),
      () => jobs.declare({ deadLetter: { topic: 'a b' } }),
      () => jobs.move({ to: 'a b' }),
      () => client.admin.setQueues('a b', { maxAttempts: 1 }),
      () => client.admin.setUser('ann', { rights: { publish: ['a b'] } }),
      () => client.admin.route('a b'),
    ],
  ],
  [
    "the store name 'a..b' has an empty word",
    [() => client.store('a..b').get('k'), () => client.store('a..b').set('k', 1)],
  ],
  [
    "not the whole object: pass its 'id'",
    [
      () => jobs.result(ack as never),
      () => jobs.job(ack as never),
      () => jobs.remove(ack as never),
      () => client.find(ack as never),
    ],
  ],
  ['not a Promise: await it', [() => jobs.result(sending as never), () => jobs.get(sending as never)]],
  ['must be a string, not undefined', [() => jobs.result(undefined as never)]],
  [
    "there is no store 'prices'",
    [
      () => store.set('k', 1),
      () => store.delete('k'),
      () => store.stats(),
      () => store.watch().next(),
      () => client.transaction((tx) => tx.set(store, 'k', 1)),
    ],
  ],
  [
    "there is no group 'mail' of the stream 'orders'",
    [
      () => group.lag(),
      () => group.seek('first'),
      () => group.receive(),
      () => group.consume(() => {}),
      () => group.remove(ack.id),
    ],
  ],
])('%s', async (text, calls) => {
  for (const call of calls) await expect(call(), String(call)).rejects.toThrow(text)
})
