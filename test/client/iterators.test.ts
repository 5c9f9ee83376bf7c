import { getEventListeners } from 'node:events'
import { expect, it } from 'vitest'
import { Client } from '../../client/client.ts'
import { topic } from '../../client/index.ts'
import { never, services } from './request/services.ts'
import { watched } from './support/scene.ts'

type Open = (client: Client, signal: AbortSignal, job: string) => AsyncIterator<unknown> & AsyncDisposable

const slowSchema = { '~standard': { version: 1, vendor: 'test', validate: never } } as const
const slowFeed = topic(
  'feed',
  { '~standard': { ...slowSchema['~standard'], validate: (value) => ({ value }) } },
  slowSchema,
)

/** Each iterator, with the number of items that it yields before it has to wait. */
const iterators: [string, Open, number][] = [
  ['client.status', (client) => client.status(), 0],
  ['client.subscribe', (client, signal) => client.subscribe('news', { signal }), 0],
  ['client.requestStream', (client, signal) => client.requestStream('feed', null, { signal }), 1],
  ['client.requestStream in its schema', (client) => client.requestStream(slowFeed, null), 0],
  ['queue.consume', (client, signal) => client.queue('empty').consume({ signal }), 0],
  ['queue.watch', (client, signal, job) => client.queue('jobs').watch(job, { signal }), 1],
  ['stream.read', (client, signal) => client.stream('log').read({ follow: true, signal }), 1],
  ['stream.read in its schema', (client, signal) => client.stream('log', slowSchema).read({ signal }), 0],
  ['store.watch', (client, signal) => client.store('carts').watch(undefined, { signal }), 1],
  ['store.watch in onCurrent', (client, signal) => client.store('carts').watch('ann', { onCurrent: never, signal }), 1],
  ['admin.backup', (client, signal) => client.admin.backup({ signal }), -1],
]

it.each(iterators)('`return` and `await using` end %s while `next` waits', async (_, open, count) => {
  const { mesh, caller, service } = await services()
  await service.queue('empty').declare()
  await service.queue('jobs').declare({ results: { ttlMs: 60_000 } })
  const { id } = await service.queue('jobs').send('waits for a worker')
  await service.stream('log').declare({ retention: 'forever' })
  await service.stream('log').append('log.line', 1)
  await service.store('carts').declare()
  await service.store('carts').set('ann', 'teapot')
  await service.respond('feed', async function* () {
    yield 1
    await never()
  })

  for (const end of ['return', Symbol.asyncDispose] as const) {
    const { signal } = new AbortController()
    const iterator = open(caller, signal, id)
    for (let i = 0; i < count; i++) await iterator.next()
    const pending = [watched(iterator.next()), watched(iterator.next())]
    // A backup waits only for the node, so it is ended before the node can answer.
    if (count >= 0) await mesh.advance(200)
    expect(pending.map(({ isSettled }) => isSettled)).toEqual([false, false])
    const ending = watched<unknown>(Promise.resolve(iterator[end]!()))
    await mesh.advance(0)
    expect(ending).toMatchObject({ isSettled: true, error: undefined })
    expect([...pending.map(({ value }) => value), await iterator.next()]).toEqual(Array(3).fill({ done: true }))
    expect(getEventListeners(signal, 'abort')).toEqual([])
    expect(Client.sessionOf(caller).queries.pending).toBe(0)
  }
})
