/** Stores through the SDK, on the virtual clock. */

import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, Store, StoreChange } from '../../client/index.ts'
import { TOMBSTONES_EXTRA } from '../../node/machine/base/constants.ts'
import { TestMesh } from '../../node/testing/index.ts'

const MINUTE = 60_000
const upTo = (count: number) => Array.from({ length: count }, (_, n) => n)

let mesh: TestMesh
let client: Client
let store: Store

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  store = client.store('marks')
})

afterEach(() => mesh.close())

async function take(changes: AsyncIterator<StoreChange>, count: number) {
  const taken = []
  while (taken.length < count) {
    const { key, value, deleted } = (await changes.next()).value as StoreChange
    taken.push(deleted ? [key] : [key, value])
  }
  return taken
}

/** Sets and deletes so many keys, in one turn. */
function churn(prefix: string, count: number) {
  return Promise.all(upTo(count).flatMap((n) => [store.set(prefix + n, 1), store.delete(prefix + n)]))
}

describe('a store', () => {
  it('keeps the last value of each key, and passes none on to a queue', async () => {
    const all = client.queue('all')
    await all.declare()
    await all.bind('#')
    await store.declare()
    await store.set('b', 1)
    const { revision } = await store.set('b', { n: 2 })
    await store.set('a.1', null)
    await store.set('a.2', Uint8Array.of(1))
    await store.delete('a.2')
    await store.delete('absent')
    expect(await store.get('b')).toEqual({ value: { n: 2 }, revision, timestamp: mesh.now, expiresAt: undefined })
    expect(await store.get('a.1')).toMatchObject({ value: null })
    expect(await store.get('a.2')).toBeUndefined()
    expect([await store.keys(), await store.keys('a.')]).toEqual([['a.1', 'b'], ['a.1']])
    expect(await store.stats()).toMatchObject({ store: 'marks', keys: 2, maxKeys: 100_000 })
    expect(await all.stats({ consistent: true })).toMatchObject({ published: 0 })
    await store.drop()
    await expect(store.get('b')).rejects.toThrow("there is no store 'marks'")
  })

  it('lets one of several claims win, and tells the others the revision', async () => {
    await store.declare()
    const claims = await Promise.allSettled(upTo(3).map((n) => store.set('lock', n, { ifRevision: null })))
    const lost = { status: 'rejected', reason: { code: 'Conflict', offset: 0, outcome: 'not-applied' } }
    expect(claims).toMatchObject([{ value: { revision: 0 } }, lost, lost])
    await expect(store.delete('lock', { ifRevision: 1 })).rejects.toMatchObject(lost.reason)
    await store.delete('lock', { ifRevision: 0 })
    await expect(store.set('lock', 1, { ifRevision: 0 })).rejects.toMatchObject({ code: 'Conflict', offset: null })
    expect(await store.set('lock', 1, { ifRevision: null })).toEqual({ revision: 2 })
  })

  it('expires a value unless it was replaced, and keeps the expiry of a counter', async () => {
    await store.declare()
    const expiresAt = new Date(mesh.now.getTime() + MINUTE)
    for (const key of ['short', 'kept']) await store.set(key, 1, { ttlMs: MINUTE })
    await store.increment('count', 1, { ttlMs: MINUTE })
    await mesh.advance(MINUTE / 2)
    await store.set('kept', 2)
    expect(await store.increment('count', 4, { ttlMs: MINUTE })).toBe(5)
    expect(await store.get('count')).toMatchObject({ expiresAt })
    await mesh.advance(MINUTE / 2 + 1000)
    expect(await store.keys()).toEqual(['kept'])
    await store.set('text', 'a')
    await expect(store.increment('text')).rejects.toThrow('is not a number')
  })

  it('lets the increments of one client take turns, and refuses a sum that would not be exact', async () => {
    await store.declare()
    const sums = await Promise.all(upTo(20).map(() => client.store('marks').increment('count')))
    expect(sums).toEqual(upTo(20).map((n) => n + 1))
    await expect(store.increment('count', Number.MAX_SAFE_INTEGER)).rejects.toThrow('too large to be exact')
    expect(await store.increment('count')).toBe(21)
  })

  it('refuses what exceeds its limits, and takes what makes room', async () => {
    await store.declare({ maxKeys: 2, maxBytes: 1000 })
    await store.set('a', 'x'.repeat(600))
    await expect(store.set('b', 'x'.repeat(600))).rejects.toThrow('its maxBytes')
    await store.set('b', 1)
    await expect(store.set('c', 1)).rejects.toThrow('its maxKeys')
    for (const n of upTo(5)) await store.set('a', String(n).repeat(900))
    await store.delete('b')
    await store.set('c', 1)
    await store.declare({ maxKeys: 1 })
    expect(await store.stats()).toMatchObject({ keys: 2, maxKeys: 2, maxBytes: 1000 })
    await expect(client.store('huge').declare({ maxKeys: 2_000_000 })).rejects.toMatchObject({ code: 'LimitExceeded' })
  })

  it('limits the length of its own keys, and frees that of deleted ones', async () => {
    await store.declare({ maxKeys: 100 })
    const keys = upTo(100).map((n) => `${n}`.padEnd(255, '.'))
    const outcomes = await Promise.allSettled(keys.map((key) => store.set(key, 1)))
    expect(outcomes.findIndex(({ status }) => status === 'rejected')).toBe(Math.floor((6_400 + 16_384) / 255))
    await store.delete(keys[0]!)
    await store.set(keys[99]!, 1)
  })

  it('counts delayed messages against its limits', async () => {
    await client.stream('marks').declare({ retention: 'latest', bind: 'a', maxKeys: 3, maxBytes: 1000 })
    const later = (key: string, body: unknown) => client.publish('a', body, { key, delayMs: 10 })
    await later('a', 'x'.repeat(600))
    await expect(later('b', 'x'.repeat(600))).rejects.toThrow('maxBytes')
    for (const key of ['b', 'c']) await later(key, 1)
    await expect(later('d', 1)).rejects.toThrow('maxKeys')
  })

  it.each([
    ['maxKeys', { maxKeys: 2 }, 1],
    ['maxBytes', { maxBytes: 2_500 }, 700],
    ['characters', { maxKeys: 100 }, 1],
  ])('keeps room for delayed messages: %s', async (name, limit, length) => {
    await client.stream('marks').declare({ retention: 'latest', bind: 'a', ...limit })
    const value = 'x'.repeat(length)
    const keysOf = (prefix: string) => upTo(60).map((n) => `${prefix}${n}`.padEnd(255, '.'))
    await Promise.allSettled(keysOf('d').map((key) => client.publish('a', value, { key, delayMs: 1_000 })))
    const outcomes = await Promise.allSettled(keysOf('s').map((key) => store.set(key, value)))
    expect(outcomes.at(-1)).toMatchObject({ reason: { message: expect.stringContaining(name) } })
    await mesh.advance(2_000)
    expect(await store.keys()).toHaveLength(name === 'characters' ? Math.floor((6_400 + 16_384) / 255) : 2)
    // The room is free again once they are due.
    await store.delete(keysOf('d')[0]!)
    await store.set(keysOf('n')[0]!, value)
  })

  it('is not the only stream that keeps room for delayed keys', async () => {
    const log = client.stream('log')
    await log.declare({ retention: 'forever', bind: 'a' })
    await client.publish('a', 1, { key: 'early', delayMs: 1_000 })
    await expect(log.declare({ retention: 'forever', keys: true })).rejects.toThrow('cannot get keys')
    await log.delete()
    await log.declare({ retention: 'forever', bind: 'a', keys: true, maxKeys: 2 })
    for (const key of [undefined, undefined, 'a']) await client.publish('a', 1, { key, delayMs: 1_000 })
    await log.append('a', 1, { key: 'b' })
    await expect(log.append('a', 1, { key: 'c' })).rejects.toThrow('with its delayed messages')
  })

  it.each([
    ['maxKeys', { maxKeys: 1 }, 'full'],
    ['maxBytes', { maxBytes: 150 }, 'full'],
    // The message fits without the due time that its run adds.
    ['maxBytes by a few bytes', { maxBytes: 215 }, undefined],
  ])('makes the run of a schedule wait that would exceed %s', async (_, limit, kind) => {
    await client.stream('marks').declare({ retention: 'latest', bind: 'a', ...limit })
    await store.set('k', 'x'.repeat(95))
    await client.schedule('tick', { everyMs: 1_000 }, { topic: 'a', body: 'x'.repeat(95) })
    await mesh.advance(2_500)
    const [{ runs, problem } = {}] = await client.schedules()
    expect([await store.keys(), runs, problem?.kind]).toEqual([['k'], 0, kind])
    await store.delete('k')
    await mesh.advance(1_500)
    expect(await store.keys()).toEqual(['tick'])
  })

  it('is no queue, and a stream is no store', async () => {
    await store.declare()
    await client.stream('log').declare({ retention: 'forever', keys: true })
    const log = client.store('log')
    const calls = [log.declare(), log.get('a'), log.set('a', 1), log.delete('a'), log.keys(), log.stats(), log.drop()]
    const others = [client.queue('marks').declare(), client.stream('marks').group('g').declare(), log.watch().next()]
    const schedules = ['marks', 'log'].map((queue) => client.schedule('tick', { everyMs: 1_000 }, { queue, body: 1 }))
    for (const outcome of await Promise.allSettled([...calls, ...others, ...schedules])) {
      expect(outcome).toMatchObject({ reason: { code: 'Precondition' } })
    }
  })

  it('lists and reads more keys than one answer has', async () => {
    await store.declare()
    const keys = upTo(5_000).map((n) => `k${n}`)
    await Promise.all(keys.map((key) => store.set(key, 1)))
    expect(await store.keys()).toEqual(keys.toSorted())
    expect((await take(store.watch(), keys.length)).map(([key]) => key)).toEqual(keys)
  })
})

describe('a watcher', () => {
  it('gets the present values of its keys, and then their changes', async () => {
    await store.declare()
    for (const [key, value] of [
      ['u.1', 1],
      ['other', 1],
      ['u.2', 1],
      ['u.1', 2],
      ['u.3', 1],
    ] as const)
      await store.set(key, value)
    await store.delete('u.2')
    const [some, one] = [store.watch({ prefix: 'u.' }), store.watch('u.3')]
    expect(await take(some, 2)).toEqual([
      ['u.1', 2],
      ['u.3', 1],
    ])
    expect(await take(one, 1)).toEqual([['u.3', 1]])
    await store.set('other', 2)
    await store.set('u.3', 2, { ttlMs: 1000 })
    await mesh.advance(2000)
    for (const watcher of [some, one]) expect(await take(watcher, 2)).toEqual([['u.3', 2], ['u.3']])
  })

  it('outlasts the deletions of other keys, and so does the position after a complete read', async () => {
    await store.declare({ maxKeys: 3 })
    await store.set('u.1', 1)
    const watcher = store.watch({ prefix: 'u.' })
    await watcher.next()
    for (const n of upTo(3)) await churn(`k${n}.`, TOMBSTONES_EXTRA / 2)
    const reader = client.stream('marks').read({ follow: false })
    for await (const _ of reader);
    const after = await reader.position()
    await store.set('u.1', 2)
    expect(await take(watcher, 1)).toEqual([['u.1', 2]])
    expect((await client.stream('marks').read({ from: { after } }).next()).value).toMatchObject({ body: 2 })
  })

  it('leaves room for the other queries of its client, however many there are', async () => {
    await store.declare()
    await store.set('a', 1)
    for (const _ of upTo(11)) await Promise.all(upTo(100).map(() => store.watch('a').next()))
    expect(await store.get('a')).toMatchObject({ value: 1 })
  })

  it.each([
    ['keys', 2, 2],
    ['characters', 100, Math.floor((6_400 + 16_384) / 255)],
  ])('sees a deletion whose room is taken at once, in a store at its limit of %s', async (_, maxKeys, count) => {
    await store.declare({ maxKeys })
    const [added, ...keys] = upTo(count + 1).map((n) => `${n}`.padEnd(255, '.'))
    await Promise.all(keys.map((key) => store.set(key, 1)))
    const watcher = store.watch()
    await take(watcher, count)
    await Promise.all([store.delete(keys[0]!), store.set(added!, 1)])
    expect(await take(watcher, 2)).toEqual([[keys[0]], [added, 1]])
  })

  it('fails rather than miss a deletion', async () => {
    await store.declare({ maxKeys: 2 })
    await store.set('a', 1)
    const stream = client.stream('marks')
    const after = await stream.read({ from: 'new', follow: false }).position()
    await store.delete('a')
    expect((await stream.read({ from: { after } }).next()).value).toMatchObject({ key: 'a', deleted: true, body: null })
    await churn('k', TOMBSTONES_EXTRA)
    for (const key of ['b', 'c']) await store.set(key, 1)
    await expect(stream.read({ from: { after } }).next()).rejects.toMatchObject({ code: 'OffsetGone' })
    const seen: unknown[] = []
    const onGap = (gap: unknown) => seen.push(gap)
    for await (const { key } of stream.read({ from: { after }, follow: false, onGap })) seen.push(key)
    expect(seen).toMatchObject([{ partition: 0, offset: 1 }, 'b', 'c'])
    expect(await take(store.watch(), 2)).toEqual([
      ['b', 1],
      ['c', 1],
    ])
  })

  it('that does not follow misses no key whose value is replaced meanwhile', async () => {
    await store.declare({ maxKeys: 4 })
    const keys = ['a', 'b', 'c', 'd']
    for (const key of keys) await store.set(key, 'x'.repeat(400_000))
    const read = new Map()
    for await (const { key, body } of client.stream('marks').read({ follow: false })) {
      if (key === 'a') for (const each of ['c', 'd']) await store.set(each, 'y'.repeat(400_000))
      read.set(key, body)
    }
    expect([[...read.keys()], read.get('d')?.[0]]).toEqual([keys, 'y'])
  })
})

describe('a transaction', () => {
  it('writes keys, appends and acknowledges together, or does none of it', async () => {
    const [jobs, log] = [client.queue('jobs'), client.stream('log')]
    await Promise.all([store.declare(), jobs.declare(), log.declare({ retention: 'forever', keys: true })])
    await Promise.all([jobs.send(1), jobs.send(2)])
    const [first, second] = await jobs.receive({ max: 2 })
    await client.transaction((tx) => {
      tx.append(log, 'a', 1, { key: 'k', expectedOffset: null })
      tx.append('log', 'a', 2, { key: 'k', expectedOffset: 0 })
      tx.set(store, 'done', 1, { ifRevision: null })
      tx.ack(first!)
    })
    const again = client.transaction((tx) => {
      tx.append(log, 'a', 3)
      tx.set('marks', 'other', 1)
      tx.set(store, 'done', 2, { ifRevision: null })
      tx.ack(second!)
    })
    await expect(again).rejects.toMatchObject({
      code: 'Conflict',
      offset: 0,
      message: expect.stringContaining('message 3'),
    })
    expect([await store.keys(), (await log.stats()).messages]).toEqual([['done'], 2])
    expect(await jobs.stats({ consistent: true })).toMatchObject({ ready: 0, settled: 1 })
    await second!.ack()
  })
})
