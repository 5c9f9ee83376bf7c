/** Stores and reads by key beside damaged logs and full disks, on whole simulated nodes. */
import { expect, it } from 'vitest'
import type { StreamGap } from '../../client/index.ts'
import { Cluster, corruptInLog } from './support/cluster.ts'

const VALUE = 'a value that is found in the log'.repeat(9)

async function withValue(nodes: number) {
  const cluster = await Cluster.start({ nodes })
  const store = cluster.client.store('marks')
  await cluster.run(store.declare())
  await cluster.run(store.set('k', VALUE))
  return { cluster, store }
}

it('A full disk refuses values, and lets keys be deleted', async () => {
  const { cluster, store } = await withValue(1)
  cluster.leader.disk.fill(true)
  await cluster.pass(6_000)
  await expect(cluster.run(store.set('other', 1))).rejects.toMatchObject({ code: 'DiskFull' })
  await cluster.run(store.delete('k'))
  expect(await cluster.run(store.keys())).toEqual([])
})

it('A value that is damaged on one node comes from a peer', async () => {
  const { cluster } = await withValue(3)
  await cluster.append(5)
  await cluster.checkpoint()
  const node = cluster.followers[0]!
  corruptInLog(node, VALUE)
  const client = await cluster.connect([node])
  expect(await cluster.run(client.store('marks').get('k'))).toMatchObject({ value: VALUE })
})

it('A value that the only member has lost is an error, not an absent key, until it is set again', async () => {
  const { cluster, store } = await withValue(1)
  await cluster.append(5)
  await cluster.checkpoint()
  corruptInLog(cluster.leader, VALUE)
  await expect(cluster.run(store.get('k'))).rejects.toMatchObject({ code: 'OffsetGone' })
  await cluster.run(store.set('k', 1))
  expect(await cluster.run(store.get('k'))).toMatchObject({ value: 1 })
})

it('A value that is read without its log entry is verified, and outlasts damage to its neighbours', async () => {
  const cluster = await Cluster.start({ nodes: 1 })
  const store = cluster.client.store('marks')
  await cluster.run(store.declare())
  const keys = Array.from({ length: 50 }, (_, i) => `k${i}`)
  await cluster.run(Promise.all([store.set('damaged', VALUE), ...keys.map((key) => store.set(key, `of ${key}`))]))
  await cluster.append(5)
  await cluster.checkpoint()
  await cluster.run(store.get('k0'))
  // The node drops the entries that it has cached.
  await cluster.pass(15_000)
  corruptInLog(cluster.leader, VALUE)
  const values = await cluster.run(Promise.all(keys.map((key) => store.get(key))))
  expect(values.map((each) => each?.value)).toEqual(keys.map((key) => `of ${key}`))
  const outcomes = await cluster.run(Promise.allSettled([store.get('damaged'), store.get('absent')]))
  expect(outcomes).toMatchObject([{ reason: { code: 'OffsetGone' } }, { status: 'fulfilled' }])
})

it('A lost message of a key is a gap for its reader', async () => {
  const cluster = await Cluster.start({ nodes: 1 })
  const log = cluster.client.stream('log')
  await cluster.run(log.declare({ retention: 'forever', keys: true }))
  for (const body of ['first', VALUE, 'last']) {
    await cluster.run(log.append('a', body, { key: 'k' }))
    await cluster.append(2)
  }
  await cluster.checkpoint()
  corruptInLog(cluster.leader, VALUE)
  const gaps: StreamGap[] = []
  const reader = log.read({ key: 'k', follow: false, onGap: (gap) => gaps.push(gap) })
  expect((await cluster.run(reader.next())).value).toMatchObject({ body: 'last' })
  expect(gaps).toEqual([{ partition: 0, offset: 0, count: 2 }])
})
