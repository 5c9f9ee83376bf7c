/** Messages that come back to a cluster that has lost them. */
import { expect, it } from 'vitest'
import { connected, KAFKA, kafkaJsOf, wireClientOf } from '../adapters/kafka/cluster.ts'
import {
  append,
  backUp,
  bodiesIn,
  type Cluster,
  copyAndEnd,
  createAgain,
  messagesIn,
  PATIENTLY,
  reset,
  run,
  startCluster,
  untilBodies,
  untilLink,
} from './scene.ts'

it('A stream that was created again gets its messages back, and its bound queues and streams do not', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await a.client.stream('audit').declare({ retention: 'forever', bind: 't' })
  await a.client.queue('q').declare()
  await a.client.queue('q').bind('t')
  await copyAndEnd(a, b, 1, 2)
  await append(b, 'from the site')
  await createAgain(a)
  run(b, a, { maxHops: 1 })
  await untilBodies(a, [1, 2, 'from the site'])
  await untilBodies(a, [1, 2, 'from the site'], 'audit')
  expect(await a.client.queue('q').stats()).toMatchObject({ ready: 3 })
})

it('Messages come back into a new stream, and into an older one only if their own stream is gone', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  for (const name of ['old', 'older']) await a.client.stream(name).declare({ retention: 'forever' })
  await a.client.stream('bound').declare({ retention: 'forever', bind: 't' })
  await copyAndEnd(a, b, 1)
  await a.client.stream('new').declare({ retention: 'forever' })
  for (const name of ['old', 'new']) run(b, a, { name, into: name })
  await untilLink(a, { copied: 0, filtered: 1 }, 'old')
  await untilBodies(a, [1], 'new')
  await a.client.stream('s').delete()
  for (const name of ['older', 'bound']) run(b, a, { name, into: name })
  await untilBodies(a, [1], 'older')
  await untilLink(a, { copied: 0, filtered: 1 }, 'bound')
})

it('A message that two clusters bring back arrives once', async () => {
  const [a, b, c] = await Promise.all([startCluster(), startCluster(), startCluster()])
  await copyAndEnd(a, b, 1)
  run(a, c)
  await untilBodies(c, [1])
  await createAgain(a)
  run(b, a, { name: 'b', maxHops: 1 })
  await untilBodies(a, [1])
  run(c, a, { name: 'c', maxHops: 1 })
  await untilLink(a, { filtered: 1, lag: 0 }, 'c')
  expect(await messagesIn(a)).toHaveLength(1)
})

it('A restored cluster gets from its original only what its backup lacks', async () => {
  const a = await startCluster()
  await append(a, 'before')
  const restored = await (await backUp(a))()
  await append(a, 'after')
  run(a, restored)
  await untilLink(restored, { filtered: 1, copied: 1 })
  await untilBodies(restored, ['before', 'after'])
})

it.each(['delete', 'compact'])(
  'A transaction that was open in the backup comes back whole (cleanup.policy %s)',
  async (policy) => {
    const [a, b] = await Promise.all([startCluster({}, KAFKA), startCluster()])
    await (await wireClientOf(a.mesh)).createTopic('k', 1, { 'cleanup.policy': policy })
    const producerOf = ({ mesh }: Cluster) =>
      connected(kafkaJsOf(mesh).producer({ transactionalId: 'x', transactionTimeout: 600_000 }))
    const record = (key: string) => ({ topic: 'k', messages: [{ key, value: key }] })
    const producer = await producerOf(a)
    const earlier = await producer.transaction()
    await earlier.send(record('earlier'))
    await earlier.commit()
    const open = await producer.transaction()
    await open.send(record('first'))
    const restore = await backUp(a, KAFKA)
    await open.send(record('second'))
    await open.commit()
    run(a, b, { stream: 'k', into: 's' })
    await untilLink(b, { copied: 3 })
    const restored = await restore()
    run(b, restored, { into: 'k', maxHops: 1 })
    await untilLink(restored, { state: 'running', copied: 2, filtered: 1, lag: 0 })
    expect((await messagesIn(restored, 'k')).map(({ key }) => key)).toEqual(['earlier', 'first', 'second'])
  },
  180_000,
)

it.each([
  ['has fallen due again', 0],
  ['is still delayed', 1],
])('A message that was delayed in the backup, and %s, is in both clusters once', async (_, pending) => {
  const [a, b] = await Promise.all([startCluster({ bind: 't' }), startCluster()])
  await a.client.publish('t', 'late', { delayMs: 2_000 })
  await a.client.stream('unrelated').declare({ retention: 'forever' })
  const restore = await backUp(a)
  await append(a, 'lost')
  const runner = run(a, b)
  await untilLink(b, { copied: 2 })
  await runner.close()
  const restored = await restore()
  if (!pending) await untilBodies(restored, ['late'])
  run(b, restored)
  await untilLink(restored, { copied: 1, filtered: 1 })
  await expect.poll(() => messagesIn(restored), PATIENTLY).toHaveLength(2)
  await reset(restored, b, 'first')
  run(restored, b)
  await untilLink(b, { state: 'running', lag: 0 })
  for (const cluster of [restored, b]) expect((await bodiesIn(cluster)).sort()).toEqual(['late', 'lost'])
})

it('The dead letter of a copy is a new message, which goes to the origin of the copy once', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  for (const { client } of [a, b]) await client.stream('dead').declare({ retention: 'forever' })
  await b.client.queue('q').declare({ ttlMs: 1, deadLetter: 'dead' })
  await b.client.queue('q').bind('t')
  await copyAndEnd(a, b, 1)
  await untilBodies(b, [1], 'dead')
  run(b, a, { name: 'dead', stream: 'dead', maxHops: 1 })
  await untilLink(a, { lag: 0 }, 'dead')
  expect(await messagesIn(a, 'dead')).toHaveLength(1)
  run(a, b, { name: 'dead', stream: 'dead' })
  await untilLink(b, { copied: 0, filtered: 1 }, 'dead')
})

it('After a return from one copy, a reset gives the other copy only what it lacks', async () => {
  const [a, b, c] = await Promise.all([startCluster(), startCluster(), startCluster()])
  await copyAndEnd(a, c, 1)
  await append(a, 2)
  const runner = run(a, b)
  await untilBodies(b, [1, 2])
  await runner.close()
  await createAgain(a)
  run(b, a)
  await untilBodies(a, [1, 2])
  await reset(a, c, 'first')
  run(a, c)
  await untilLink(c, { state: 'running', lag: 0 })
  expect((await messagesIn(c)).map(({ body }) => body)).toEqual([1, 2])
})

it('A hub that is created again gets each message once, from its origin or from another site', async () => {
  const [a, b, hub] = await Promise.all([startCluster(), startCluster(), startCluster()])
  const sites = Object.entries({ a, b })
  const start = () => sites.flatMap(([name, site]) => [run(site, hub, { name }), run(hub, site)])
  const runners = start()
  for (const [name, site] of sites) await append(site, name)
  for (const [, site] of sites) await untilLink(site, { copied: 1 })
  for (const runner of runners) await runner.close()
  await createAgain(hub)
  for (const [name, site] of sites) await reset(site, hub, 'first', name)
  for (const [, site] of sites) await reset(hub, site, 'first')
  start()
  for (const [name] of sites) await untilLink(hub, { state: 'running', lag: 0 }, name)
  await append(hub, 'last')
  for (const cluster of [hub, a, b]) {
    const bodies = async () => (await messagesIn(cluster)).map(({ body }) => body).sort()
    await expect.poll(bodies, PATIENTLY).toContain('last')
    expect(await bodies()).toEqual(['a', 'b', 'last'])
  }
})

it('A direct link that replaces a chain copies only what the chain has not brought', async () => {
  const [a, b, c] = await Promise.all([startCluster(), startCluster(), startCluster()])
  await copyAndEnd(a, b, 1)
  run(b, c)
  await untilBodies(c, [1])
  await append(a, 2)
  run(a, c, { name: 'direct' })
  await untilLink(c, { lag: 0 }, 'direct')
  expect((await messagesIn(c)).map(({ body }) => body)).toEqual([1, 2])
})
