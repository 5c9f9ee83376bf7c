/** Streams and their consumer groups, from the tail and from segments. */

import type { Redis } from 'ioredis'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { SegmentReader } from '../../../node/streams/segment-reader.ts'
import { limits } from '../../../wire/limits.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { errorOf, newKey, redisAt, untilBlocked, useCluster } from './cluster.ts'

const mesh = useCluster(3, KAFKA)
const sdk = async () => closeAfterTest(await mesh().client('n2'))
const idsOf = (entries: unknown) => (entries as [string][]).map(([id]) => id)
const ids = (...numbers: number[]) => numbers.map((n) => `${n}-0`)
const between = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, i) => first + i)

describe.each([
  ['in the tail', limits.segmentBytesMax],
  ['in segments', limits.segmentBytesMin],
])('entries %s', (_, segmentBytes) => {
  /** The ids are 2-0, 4-0 and so on, up to 200-0. Another node than the writer's reads them. */
  async function filled() {
    const [key, client] = [newKey(), await sdk()]
    await client.stream(key).declare({ retention: 'forever', segmentBytes })
    const pipeline = redisAt(mesh()).pipeline()
    for (const n of between(1, 100)) pipeline.xadd(key, `${2 * n}-0`, 'n', 2 * n, 'padding', 'x'.repeat(1000))
    await pipeline.exec()
    const redis = redisAt(mesh(), 'n3')
    const read = async (consumer: string, after: string, count = 1000) => {
      const reply = await redis.xreadgroup('GROUP', 'g', consumer, 'COUNT', count, 'STREAMS', key, after)
      return ((reply as [string, [string, string[] | null][]][] | null)?.[0]?.[1] ?? []).map(([id, fields]) => [
        id,
        fields?.[1],
      ])
    }
    return { key, client, redis, read }
  }

  it('are found by their ids, in both directions', async () => {
    const { key, redis } = await filled()
    expect(idsOf(await redis.xrange(key, '7', '(14-0'))).toEqual(ids(8, 10, 12))
    expect(idsOf(await redis.xrevrange(key, '60', '-', 'COUNT', 20))).toEqual(
      ids(...between(0, 19).map((n) => 60 - 2 * n)),
    )
    expect(idsOf((await redis.xread('COUNT', 2, 'STREAMS', key, '31-5'))![0]![1])).toEqual(ids(32, 34))
    expect(await redis.xtrim(key, 'MINID', '21')).toBe(10)
    expect(await redis.xrange(key, '-', '+')).toHaveLength(90)
  })

  it('stay pending with their consumers until they are acknowledged or claimed', async () => {
    const { key, redis, read } = await filled()
    await redis.xgroup('CREATE', key, 'g', '9')
    expect(await read('ann', '>', 3)).toEqual([10, 12, 14].map((n) => [`${n}-0`, String(n)]))
    expect(await read('bob', '>')).toHaveLength(93)
    expect([await redis.xack(key, 'g', '10-0', '10-0', '11-0'), await redis.xdel(key, '12-0', '13-0')]).toEqual([1, 1])
    expect(await read('ann', '0')).toEqual([
      ['12-0', undefined],
      ['14-0', '14'],
    ])
    expect(await redis.xclaim(key, 'g', 'cid', 3_600_000, '14-0')).toEqual([])
    expect(await redis.xautoclaim(key, 'g', 'cid', 0, '0', 'COUNT', 3, 'JUSTID')).toEqual([
      '18-0',
      ids(14, 16),
      ids(12),
    ])
    expect(await redis.xpending(key, 'g')).toEqual([
      94,
      '14-0',
      '200-0',
      [
        ['bob', '92'],
        ['cid', '2'],
      ],
    ])
  })

  it('reach exactly one of the consumers at all nodes', async () => {
    const { key, redis } = await filled()
    await redis.xgroup('CREATE', key, 'g', '0')
    const got: string[] = []
    const consumers = mesh().ids.map(async (id) => {
      const consumer = redisAt(mesh(), id)
      for (;;) {
        const reply = await consumer.xreadgroup('GROUP', 'g', id, 'COUNT', 3, 'STREAMS', key, '>')
        if (reply === null) return
        got.push(...idsOf((reply as unknown[][])[0]![1]))
      }
    })
    await Promise.all(consumers)
    expect(got.sort()).toEqual(ids(...between(1, 100).map((n) => 2 * n)).sort())
  })

  it('are hidden from the readers and groups of the SDK when they are deleted', async () => {
    const { key, client, redis } = await filled()
    const added = await Promise.all(
      between(1, 60).map((n) => redis.xadd(key, '*', 'n', -n, 'padding', 'x'.repeat(100))),
    )
    await redis.xtrim(key, 'MAXLEN', 60)
    await redis.xadd(key, '*', 'n', 0, 'padding', 'x'.repeat(10_000))
    expect(await redis.xdel(key, ...(added.filter((_, i) => i % 3 > 0) as string[]))).toBe(40)
    const expected = [...between(0, 19).map((i) => String(-1 - 3 * i)), '0']
    const [stream, read, taken] = [client.stream(key), [] as string[], [] as string[]]
    for await (const { body } of stream.read({ from: 'first', follow: false })) read.push(body.n)
    await stream.group('all').declare({ start: 'first' })
    while (taken.at(-1) !== '0')
      for (const { body } of await stream.group('all').receive({ max: 100, waitMs: 1000 })) taken.push(body.n)
    expect([read, taken, await redis.xlen(key)]).toEqual([expected, expected, 21])
  })
})

it('A new entry wakes all readers, and one consumer of a group', async () => {
  const [key, redis, observer] = [newKey(), redisAt(mesh(), 'n2'), redisAt(mesh())]
  await redis.xgroup('CREATE', key, 'g', '$', 'MKSTREAM')
  const readers = [1, 2].map(() => redisAt(mesh()).xread('BLOCK', 0, 'STREAMS', newKey(), key, '$', '$'))
  const consumers = ['a', 'b'].map((name) =>
    redisAt(mesh())
      .xreadgroup('GROUP', 'g', name, 'BLOCK', 0, 'STREAMS', key, '>')
      .catch(({ message }) => message.split(' ')[0]),
  )
  await untilBlocked(observer, 4)
  const expected = [[key, [[await redis.xadd(key, '*', 'f', 'v'), ['f', 'v']]]]]
  expect([...(await Promise.all(readers)), await Promise.race(consumers)]).toEqual([expected, expected, expected])
  await redis.xgroup('DESTROY', key, 'g')
  expect(await Promise.all(consumers)).toContain('NOGROUP')
})

it('Fields keep their order, their repeats and their bytes, and a range may be longer than one result', async () => {
  const [key, redis] = [newKey(), redisAt(mesh())]
  const all = [
    ['10', 'b', '2', '', '10', '\ufeffc'].map(Buffer.from as (text: string) => Buffer),
    [Buffer.of(0xff), Buffer.of(0xfe)],
  ]
  for (const fields of all) await redis.xadd(key, '*', ...fields)
  expect((await redis.xrangeBuffer(key, '-', '+')).map(([, fields]) => fields)).toEqual(all)
  await redis.multi(between(1, limits.returnedMessagesMax).map((n) => ['xadd', key, '*', 'n', n])).exec()
  expect(await redis.xrange(key, '-', '+')).toHaveLength(limits.returnedMessagesMax + 2)
})

it('A stream is one for Redis, Kafka and the SDK, and its entries reach a bound queue', async () => {
  const [key, redis, client] = [newKey(), redisAt(mesh()), await sdk()]
  const kafka = kafkaJsOf(mesh())
  await (await connected(kafka.producer())).send({ topic: key, messages: [{ value: 'record' }] })
  await client.stream(key).append(key, { n: 1, tags: ['a'] })
  await client.queue(`${key}-copy`).declare()
  await client.queue(`${key}-copy`).bind(key)
  await redis.xadd(key, '*', 'n', '2')
  await client.stream(key).append(key, 'text')
  const entries = await redis.xrange(key, '-', '+')
  expect(entries.map(([, fields]) => fields)).toEqual([
    ['body', 'record'],
    ['n', '1', 'tags', '["a"]'],
    ['n', '2'],
    ['body', 'text'],
  ])
  for (const entry of entries) expect(await redis.xrange(key, entry[0], entry[0])).toEqual([entry])
  expect(await redis.lpop(`${key}-copy`, 5)).toEqual(['{"n":"2"}', 'text'])

  const values: string[] = []
  const consumer = await connected(kafka.consumer({ groupId: key, maxWaitTimeInMs: 50 }))
  await consumer.subscribe({ topic: key, fromBeginning: true })
  await new Promise<void>((resolve) =>
    consumer.run({ eachMessage: async ({ message }) => void (values.push(String(message.value)) === 4 && resolve()) }),
  )
  expect(values[2]).toBe('{"n":"2"}')

  await redis.xgroup('CREATE', key, 'billing', entries[0]![0])
  expect(await client.admin.consumerGroups({ stream: key })).toContainEqual(
    expect.objectContaining({ group: 'billing', lag: 3 }),
  )
})

describe('At the limits', () => {
  const alone = useCluster()
  const MIB = 'x'.repeat(1024 * 1024)
  const repeat = <Item>(length: number, item: Item) => Array<Item>(length).fill(item)
  const countsOf = (reply: unknown) => (reply as [string, unknown[]][]).map(([, entries]) => entries.length)
  const readGroup = (...rest: (string | number)[]) => ['xreadgroup', 'GROUP', 'g', 'ann', ...rest]
  const call = (redis: Redis, [command, ...args]: (string | number)[]) => redis.call(command as string, ...args)

  /** A stream with the group `g` at its start. The ids are 1-0, 2-0 and so on, and each is a run of its own. */
  async function streamOf(count: number, options: { segmentBytes?: number; keys?: boolean } = {}) {
    const [key, redis, client] = [newKey(), redisAt(alone()), closeAfterTest(await alone().client('n1'))]
    await client.stream(key).declare({ retention: 'forever', ...options })
    await redis.xgroup('CREATE', key, 'g', '0')
    for (let first = 1; first <= count; first += 2000) {
      const numbers = between(first, Math.min(count, first + 1999))
      await redis.multi(numbers.map((n) => ['xadd', key, `${n}-0`, 'n', n])).exec()
    }
    return { key, redis, stream: client.stream(key) }
  }

  it('claims and repeated reads return only what fits, and change nothing else', async () => {
    const { key, redis } = await streamOf(0)
    for (const id of ids(...between(1, 18))) await redis.xadd(key, id, 'f', MIB)
    const read = async (...after: string[]) =>
      countsOf(await call(redis, readGroup('STREAMS', ...repeat(after.length, key), ...after)))
    expect(await read('>', '>')).toEqual([16, 1])
    expect(await read('>')).toEqual([1])
    expect(await read(...repeat(34, '0'))).toEqual([16, ...repeat(32, 1), 0])
    const [next, claimed] = await redis.xautoclaim(key, 'g', 'bob', 0, '0')
    expect([next, idsOf(claimed)]).toEqual(['17-0', ids(...between(1, 16))])
    expect(await redis.xclaim(key, 'g', 'cid', 0, ...ids(...between(1, 18)))).toHaveLength(16)
    expect(await redis.xpending(key, 'g', '17', '+', 5)).toEqual(
      ids(17, 18).map((id) => [id, 'ann', expect.any(Number), 1]),
    )
    expect(await redis.xclaim(key, 'g', 'cid', 0, ...ids(...between(1, 18)), 'JUSTID')).toHaveLength(18)
  })

  it('a claim of entries far above the average of their segment has its reply, or closes the connection', async () => {
    const { key, redis } = await streamOf(1000, { segmentBytes: 16 * 1024 * 1024 })
    for (const id of ids(2000, 2001, 2002)) await redis.xadd(key, id, 'f', MIB.repeat(4))
    const claim = (times: number) => redis.xclaim(key, 'g', 'ann', 0, ...repeat(times, '2000-0'), 'FORCE')
    expect(await claim(17).then(({ length }) => length)).toBe(17)
    expect(await errorOf(claim(70))).toBe('Connection is closed.')
  })

  it('a read of many long streams is not refused', async () => {
    const { key, redis } = await streamOf(0)
    await redis.multi(repeat(limits.returnedMessagesMax, ['xadd', key, '*', 'f', 'v'])).exec()
    const [lastId] = idsOf(await redis.xrevrange(key, '+', '-', 'COUNT', 1))
    const streams = (count: number, id: string) => ['STREAMS', ...repeat(count, key), ...repeat(count, id)]
    expect(countsOf(await call(redis, ['xread', 'COUNT', 20, ...streams(1024, '0')]))).toEqual(repeat(1024, 20))
    expect(countsOf(await call(redis, readGroup(...streams(1024, '>'))))).toEqual(repeat(1024, 9))
    await redis.xgroup('SETID', key, 'g', '$')
    const idle = [...repeat(14, readGroup(...streams(1, '>'))), ...repeat(14, ['xread', ...streams(1, lastId!)])]
    expect(await redis.multi(idle).exec()).toEqual(repeat(28, [null, null]))
    const rewound = redis.multi([['xgroup', 'SETID', key, 'g', '0'], ...idle]).exec()
    expect(await errorOf(rewound)).toMatch(/^EXECABORT.* too many messages/)
  })

  it('a transaction that reads very many sealed entries gets fewer, or is refused', async () => {
    const { key, redis } = await streamOf(0, { segmentBytes: 64 * 1024 })
    // Consecutive ids are one run, so these are runs of 50.
    const add = (n: number) => ['xadd', key, n % 50 === 0 ? `${10 ** 15 + n}-0` : '*', 'n', n]
    for (let n = 0; n < 36_000; n += 1000) await redis.multi(between(n, n + 999).map(add)).exec()
    const read = (count: number) => readGroup('COUNT', count, 'NOACK', 'STREAMS', key, '>')
    const endless = redis.multi([...repeat(3, read(10_000)), ...repeat(40, read(200))]).exec()
    expect(await errorOf(endless)).toMatch(/^EXECABORT.* too many entries/)
    const replies = (await redis.multi(repeat(4, read(10_000))).exec())!
    const got = replies.flatMap(([, reply]) => (reply as [string, [string, string[]][]][])[0]![1])
    expect(got.length).toBeGreaterThan(30_000)
    expect(got.findIndex(([, fields], n) => fields[1] !== String(n))).toBe(-1)
  })

  it('a read of new entries goes by their real sizes, not by the average of their segment', async () => {
    const { key, redis } = await streamOf(2000, { segmentBytes: 64 * 1024 * 1024 })
    for (const id of ids(...between(2001, 2016))) await redis.xadd(key, id, 'f', MIB.repeat(4))
    await redis.xgroup('SETID', key, 'g', '2000')
    expect(countsOf(await call(redis, readGroup('NOACK', 'STREAMS', key, '>')))).toEqual([8])
  })

  it('a read of sealed entries sees what its transaction has changed before it', async () => {
    const { key, redis } = await streamOf(4000, { segmentBytes: limits.segmentBytesMin })
    const firstAfter = async (...commands: (string | number)[][]) => {
      const replies = await redis.multi([...commands, readGroup('COUNT', 1, 'STREAMS', key, '>')]).exec()
      return idsOf((replies!.at(-1)![1] as unknown[][] | null)?.[0]?.[1] ?? [])
    }
    expect(await firstAfter(['xtrim', key, 'MAXLEN', 3800])).toEqual(ids(201))
    expect(await firstAfter(['xtrim', key, 'MINID', 400])).toEqual(ids(400))
    expect(await firstAfter(...repeat(2, ['xtrim', key, 'MAXLEN', '~', 0, 'LIMIT', 100]))).toEqual(ids(600))
    expect(await firstAfter(['xdel', key, ...ids(...between(600, 799))])).toEqual(ids(800))
    expect(await firstAfter(['xadd', key, 'MAXLEN', 3000, '1-0', 'is', 'refused'])).toEqual(ids(801))
    expect(await firstAfter(...repeat(200, ['xadd', key, 'MAXLEN', 3000, '*', 'f', 'v']))).toEqual(ids(1201))
    expect(await firstAfter(['xclaim', key, 'g', 'ann', 0, '1-0', 'LASTID', '1500-0'])).toEqual(ids(1501))
    const again = [
      ['xgroup', 'DESTROY', key, 'g'],
      ['xgroup', 'CREATE', key, 'g', '1300'],
    ]
    expect(await firstAfter(...again)).toEqual(ids(1301))
  })

  it('many sealed entries are deleted with few reads of their segments', async () => {
    const { key, redis } = await streamOf(4000, { segmentBytes: limits.segmentBytesMin })
    const reads = vi.spyOn(SegmentReader.prototype, 'read')
    onTestFinished(() => reads.mockRestore())
    const doomed = ids(...between(1, 1000).map((n) => 4 * n)).reverse()
    expect(await redis.xdel(key, ...doomed, '0-1', '4-0', '7-1')).toBe(1000)
    expect(reads.mock.calls.length).toBeGreaterThan(0)
    expect(reads.mock.calls.length).toBeLessThan(200)
    expect(idsOf(await redis.xrange(key, '-', '+'))).toEqual(ids(...between(1, 4000).filter((n) => n % 4 > 0)))
  })

  it('a group reads sealed entries with different keys in few reads of their segments', async () => {
    const { key, redis, stream } = await streamOf(0, { segmentBytes: limits.segmentBytesMin })
    await Promise.all(between(1, 1000).map((n) => stream.append(key, 'x'.repeat(100), { key: `${n}` })))
    const expected = await redis.xrange(key, '-', '+')
    const reads = vi.spyOn(SegmentReader.prototype, 'read')
    onTestFinished(() => reads.mockRestore())
    expect(await redis.xreadgroup('GROUP', 'g', 'ann', 'STREAMS', key, '>')).toEqual([[key, expected]])
    expect(reads.mock.calls.length).toBeGreaterThan(0)
    expect(reads.mock.calls.length).toBeLessThan(200)
  })

  it('a read by key of the SDK passes over deleted entries, in segments and in the tail', async () => {
    const { key, redis, stream } = await streamOf(0, { keys: true, segmentBytes: limits.segmentBytesMin })
    for (const n of between(0, 5)) await stream.append(key, 'x'.repeat(n === 2 ? 20_000 : 1), { key: 'a' })
    const all = idsOf(await redis.xrange(key, '-', '+'))
    await redis.xdel(key, all[1]!, all[3]!, all[5]!)
    const offsets: number[] = []
    for await (const { offset } of stream.read({ key: 'a', follow: false })) offsets.push(offset)
    expect(offsets).toEqual([0, 2, 4])
  })
})
