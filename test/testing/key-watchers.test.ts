/** Readers of one key or prefix sleep through the writes of other keys, and still miss nothing. */
import { expect, it, onTestFinished, vi } from 'vitest'
import type { StreamGap } from '../../client/index.ts'
import { StreamReads } from '../../node/gateway/reads/stream-reads.ts'
import { TOMBSTONES_EXTRA } from '../../node/machine/base/constants.ts'
import { SCAN_ROWS_MAX } from '../../node/machine/queries/streams/rows.ts'
import { INDEXED_ROWS_MAX } from '../../node/machine/stream/sorted-keys.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

async function start() {
  const mesh = closeAfterTest(await TestMesh.start())
  return { mesh, client: await mesh.connect({ logger: false }) }
}

it('A write reaches the watchers of its key and of each of its prefixes, and no others', async () => {
  const { mesh, client } = await start()
  const store = client.store('s')
  await store.declare()
  const selectors = ['a.b', 'a.b', 'a', 'a.bc', { prefix: 'a' }, { prefix: 'a.b' }, { prefix: 'a.bc' }, { prefix: 'b' }]
  const seen = selectors.map((selector) => {
    const changes: string[] = []
    const watch = async () => {
      for await (const { key, deleted } of store.watch(selector)) changes.push(deleted ? `-${key}` : key)
    }
    watch().catch(() => {})
    return changes
  })
  await mesh.advance(1)
  await Promise.all([store.set('a.b', 1), store.set('c', 1)])
  await mesh.advance(1)
  await store.delete('a.b')
  await mesh.advance(1)
  const both = ['a.b', '-a.b']
  expect(seen).toEqual([both, both, [], [], both, both, [], []])
})

it('The watcher of one key gets its value, or learns that it has none, without a search of the other keys', async () => {
  const { client } = await start()
  const store = client.store('s')
  await store.declare()
  await store.set('last', 'old')
  await Promise.all(Array.from({ length: SCAN_ROWS_MAX + 1 }, (_, i) => store.set(`k${i}`, i)))
  await store.set('last', 'new')
  const reads = vi.spyOn(StreamReads.prototype, 'read')
  onTestFinished(() => reads.mockRestore())
  for (const [key, expected] of Object.entries({ k0: [0], last: ['new'], absent: [] })) {
    const [current, values] = [new AbortController(), [] as unknown[]]
    reads.mockClear()
    for await (const { value } of store.watch(key, { signal: current.signal, onCurrent: () => current.abort() }))
      values.push(value)
    expect(values).toEqual(expected)
    expect(reads).toHaveBeenCalledTimes(1)
  }
})

it('A prefix is found without a search of the other keys, also after changes while its index is built', async () => {
  const { client } = await start()
  const store = client.store('s')
  await store.declare()
  for (const key of ['a.old', 'a.gone', 'a.same', 'a', 'b']) await store.set(key, 1)
  await Promise.all(Array.from({ length: SCAN_ROWS_MAX + 1 }, (_, i) => store.set(`k${i}`, i)))
  expect(await store.keys('a.')).toEqual(['a.gone', 'a.old', 'a.same'])
  await Promise.all([store.delete('a.gone'), store.set('a.old', 2), store.set('a.new', 3)])
  for (let i = 0; i < SCAN_ROWS_MAX / INDEXED_ROWS_MAX; i++) await store.keys('b')
  const [reads, listings] = [vi.spyOn(StreamReads.prototype, 'read'), vi.spyOn(StreamReads.prototype, 'store')]
  onTestFinished(() => void vi.restoreAllMocks())
  expect(await store.keys('a.')).toEqual(['a.new', 'a.old', 'a.same'])
  expect(listings).toHaveBeenCalledTimes(1)
  const [current, values] = [new AbortController(), [] as unknown[]]
  const options = { signal: current.signal, onCurrent: () => current.abort() }
  for await (const { key, value } of store.watch({ prefix: 'a.' }, options)) values.push(`${key} ${value}`)
  expect(values).toEqual(['a.same 1', 'a.old 2', 'a.new 3'])
  expect(reads).toHaveBeenCalledTimes(1)
})

it.each([
  ['a write', 0],
  ['the end of its poll', 6_000],
])('A watcher that is woken by %s does not fail for the discarded deletions of other keys', async (_, idleMs) => {
  const { mesh, client } = await start()
  const store = client.store('s')
  await store.declare({ maxKeys: 10 })
  await store.set('other', 1)
  const next = store.watch({ prefix: 'mine' }).next()
  await mesh.advance(1)
  for (let i = 0; i < TOMBSTONES_EXTRA + 50; i++) await Promise.all([store.set(`k${i}`, 1), store.delete(`k${i}`)])
  await mesh.advance(idleMs)
  await store.set('mine', 2)
  expect((await next).value).toMatchObject({ key: 'mine', value: 2 })
})

it('The reader of one key of a stream is not answered for other keys, and their removal is no gap', async () => {
  const { mesh, client } = await start()
  const log = client.stream('log')
  await log.declare({ retention: { count: 5 }, keys: true })
  await log.append('t', 'first', { key: 'mine' })
  const gaps: StreamGap[] = []
  const reader = log.read({ key: 'mine', onGap: (gap) => void gaps.push(gap) })
  await reader.next()
  const next = reader.next()
  await log.append('t', 'other', { key: 'other' })
  await mesh.advance(1)
  const reads = vi.spyOn(StreamReads.prototype, 'read')
  onTestFinished(() => reads.mockRestore())
  for (let i = 0; i < 20; i++) await log.append('t', 'other', { key: 'other' })
  expect(reads).not.toHaveBeenCalled()
  await log.append('t', 'second', { key: 'mine' })
  expect((await next).value?.body).toBe('second')
  expect(gaps).toEqual([])
})
