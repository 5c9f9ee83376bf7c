/** Streams with keys through the SDK, on the virtual clock. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client, ReadOptions, Stream, StreamGap } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const upTo = (count: number) => Array.from({ length: count }, (_, n) => n)

let mesh: TestMesh
let client: Client
let log: Stream

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  log = client.stream('log')
})

afterEach(() => mesh.close())

async function offsets(options: ReadOptions): Promise<number[]> {
  const read: number[] = []
  for await (const { offset } of log.read({ follow: false, ...options })) read.push(offset)
  return read
}

it('An append that expects an offset applies only there, and reaches no queue otherwise', async () => {
  const queue = client.queue('q')
  await Promise.all([log.declare({ retention: 'forever', keys: true, bind: 'a' }), queue.declare(), queue.bind('a')])
  const append = (expectedOffset: number | null) => log.append('a', 1, { key: 'k', expectedOffset })
  await client.publish('a', 0, { key: 'other' })
  expect(await Promise.allSettled([append(null), append(null), append(1), append(1)])).toMatchObject([
    { value: { offset: 1 } },
    { reason: { code: 'Conflict', offset: 1 } },
    { value: { offset: 2 } },
    { reason: { code: 'Conflict', offset: 2 } },
  ])
  await client.publish('a', 0, { key: 'k' })
  await expect(append(2)).rejects.toThrow("the key 'k' of 'log' is at offset 3, not at offset 2")
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 4 })
  expect(await log.stats()).toMatchObject({ keys: 2, maxKeys: 100_000 })
})

it('A stream without keys refuses what needs them, and gets them only while it is new', async () => {
  await log.declare({ retention: 'forever' })
  await log.append('a', 1, { key: 'k' })
  const calls = [
    log.append('a', 1, { key: 'k', expectedOffset: 0 }),
    offsets({ key: 'k' }),
    log.declare({ retention: 'forever', keys: true }),
  ]
  for (const outcome of await Promise.allSettled(calls))
    expect(outcome).toMatchObject({ reason: { code: 'Precondition' } })
  await expect(log.append('a', 1, { expectedOffset: 0 })).rejects.toThrow('needs a key')
  await expect(client.stream('wide').declare({ retention: 'forever', keys: true, partitions: 2 })).rejects.toThrow(
    'one partition',
  )
})

it.each([
  ['in the tail', undefined, 100],
  ['in segments', 16_384, 100],
  ['with large messages', 16_384, 4_000],
])('A read by key gets a long history in order, %s', async (_, segmentBytes, size) => {
  await log.declare({ retention: 'forever', keys: true, segmentBytes })
  const keyOf = (n: number) => (n % 5 < 3 ? 'k' : n % 5 === 3 ? 'other' : undefined)
  await Promise.all(upTo(1_000).map((n) => log.append('a', 'x'.repeat(size), { key: keyOf(n) })))
  const wanted = upTo(1_000).filter((n) => keyOf(n) === 'k')
  expect(await offsets({ key: 'k' })).toEqual(wanted)
  expect(await offsets({ key: 'k', from: { offset: 501 } })).toEqual(wanted.filter((n) => n >= 501))
  expect(await offsets({ key: 'absent' })).toEqual([])
})

it('A reader of a key follows it, and its position continues with it', async () => {
  await log.declare({ retention: 'forever', keys: true })
  await log.append('a', 0, { key: 'k' })
  const reader = log.read({ key: 'k' })
  const { position: after } = (await reader.next()).value
  const next = reader.next()
  for (const key of ['other', 'other', 'k']) await log.append('a', 0, { key })
  expect((await next).value).toMatchObject({ offset: 3 })
  expect(await offsets({ key: 'k', from: { after } })).toEqual([3])
})

it('A key is forgotten with its last message, and its reader is told of a gap only if it may have one', async () => {
  await log.declare({ retention: { count: 3 }, keys: true, maxKeys: 3 })
  for (const key of ['k', 'a', 'b', 'k', 'b']) await log.append('a', 0, { key })
  expect(await offsets({ key: 'k' })).toEqual([3])
  expect(await offsets({ key: 'k', from: { offset: 1 } })).toEqual([3])
  const gaps: StreamGap[] = []
  expect(await offsets({ key: 'k', from: { offset: 0 }, onGap: (gap) => gaps.push(gap) })).toEqual([3])
  expect(gaps).toEqual([{ partition: 0, offset: 0, count: 2 }])
  await log.append('a', 0, { key: 'c', expectedOffset: null })
  await log.append('a', 0, { key: 'a', expectedOffset: null }).catch((error) => gaps.push(error.code))
  expect(gaps.at(-1)).toBe('LimitExceeded')
})
