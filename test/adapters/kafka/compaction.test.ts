/** Compacted topics on a real node, as the clients of all protocols see them. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import type { ReadOptions } from '../../../client/index.ts'
import { readPage } from '../../../dashboard/streams/record-page.ts'
import { GZIP } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { REDIS_PORT, redisAt, useAsKey } from '../redis/cluster.ts'
import { newName, useCluster, wireClientOf } from './cluster.ts'

const mesh = useCluster(1, { ...REDIS_PORT, amqp: { listen: '127.0.0.1:0' } })
const PROMPT = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'min.cleanable.dirty.ratio': '0' }

async function openChannel() {
  const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`))
  return (await connection.createChannel()).on('error', () => {})
}

async function setUp(configs: Record<string, string>) {
  const [kafka, sdk, topic] = [await wireClientOf(mesh()), await mesh().client('n1'), newName()]
  await kafka.createTopic(topic, 1, configs)
  const offsets = async () => (await kafka.readAll(topic)).map(({ offset }) => offset)
  return {
    kafka,
    sdk,
    topic,
    offsets,
    untilOffsets: (expected: number[]) => expect.poll(offsets, { timeout: 120_000 }).toEqual(expected),
    /** Each letter is a record with that key. A capital is its tombstone. */
    write(letters: string) {
      const records = [...letters].map((each) => ({
        key: each.toLowerCase(),
        value: each < 'a' ? null : each.repeat(500),
      }))
      return kafka.produce(topic, records, GZIP)
    },
    async alter(given: Record<string, string>) {
      const configs = Object.entries(given).map(([name, value]) => ({ name, value }))
      const resources = [{ resourceType: 2, resourceName: topic, configs }]
      return (await kafka.call('AlterConfigs', { resources })).responses[0]!.errorCode
    },
    async read(from: ReadOptions['from']) {
      let letters = ''
      for await (const { key, deleted } of sdk.stream(topic).read({ from, follow: false }))
        letters += deleted ? key!.toUpperCase() : key
      return letters
    },
    async firstOverAmqp(start: string | number) {
      const channel = await openChannel()
      await channel.prefetch(10)
      const message = await new Promise<amqp.ConsumeMessage | null>((resolve, reject) => {
        channel.consume(topic, resolve, { arguments: { 'x-stream-offset': start } }).catch(reject)
      })
      return message!.properties.headers!['x-stream-offset']
    },
  }
}

it('A cleaned batch stays compressed, and a topic with a compaction lag keeps every update', async () => {
  const lagging = await setUp({ ...PROMPT, 'min.compaction.lag.ms': '3600000' })
  const { kafka, sdk, topic, write, untilOffsets } = await setUp({
    ...PROMPT,
    'retention.bytes': '1',
    'retention.ms': '1',
  })
  await lagging.write('aaa')
  await write('abacdC')
  await untilOffsets([1, 2, 4, 5])
  expect((await kafka.fetch(topic, 0)).codecs).toEqual([GZIP.codec])
  expect((await kafka.fetch(topic, 3)).records).toMatchObject([
    { offset: 4, value: 'd'.repeat(500) },
    { offset: 5, value: null },
  ])
  expect((await sdk.stream(topic).stats()).messages).toBe(3)
  expect(await lagging.offsets()).toEqual([0, 1, 2])
  expect((await kafka.produce(topic, ['no key'], GZIP)).errorCode).toBe(Code.invalidRecord)
})

it('The SDK and AMQP get only current values from a topic that is not cleaned yet', async () => {
  const { write, read, firstOverAmqp } = await setUp({ 'cleanup.policy': 'compact' })
  const letters = `aba${'cC'.repeat(20)}`
  await write(letters)
  expect([await read('first'), await read({ offset: 0 })]).toEqual(['ba', letters])
  expect([await firstOverAmqp('first'), await firstOverAmqp('last')]).toEqual([1, 2])
})

it('Expired tombstones go unless they are last, and fail only a reader that resumes before them', async () => {
  const { write, read, untilOffsets, firstOverAmqp } = await setUp({ ...PROMPT, 'delete.retention.ms': '0' })
  await write('abcAdD')
  await untilOffsets([1, 2, 5])
  expect([await read('first'), await read({ time: Date.UTC(2000, 0) }), await read({ offset: 4 })]).toEqual([
    'bc',
    'bcD',
    'D',
  ])
  await expect(read({ offset: 1 })).rejects.toMatchObject({ code: 'OffsetGone' })
  expect(await firstOverAmqp(2)).toBe(2)
})

it('A topic that gains compaction keeps its records without a key, and has groups again once it loses it', async () => {
  const { kafka, sdk, topic, write, alter, untilOffsets } = await setUp({})
  await kafka.produce(topic, ['one', 'two'])
  for (const body of [1, 2]) await sdk.publish(topic, body)
  await write('aab')
  expect(await alter(PROMPT)).toBe(0)
  await untilOffsets([0, 1, 2, 3, 5, 6])
  const group = sdk.stream(topic).group('g')
  await expect(group.declare()).rejects.toMatchObject({ code: 'Precondition' })
  expect(await alter({})).toBe(0)
  await group.declare()
  const keys: string[] = []
  while (keys.length < 6)
    for (const { key = '-' } of await sdk.queue(group.name).receive({ max: 9, waitMs: 1_000 })) keys.push(key)
  expect(keys.sort().join('')).toBe('----ab')
  expect(await alter(PROMPT)).toBe(Code.invalidConfig)
  expect(await redisAt(mesh()).xlen(topic)).toBe(6)
  await write('e')
  await kafka.call('DeleteRecords', { topics: [{ name: topic, partitions: [{ partitionIndex: 0, offset: 7 }] }] })
  expect(await redisAt(mesh()).xlen(topic)).toBe(1)
})

/** A topic that has lost compaction. Its gaps are short and long, and fill several blocks of the index. */
async function formerlyCompacted() {
  const made = await setUp(PROMPT)
  const { kafka, topic, alter, untilOffsets } = made
  const isKept = (offset: number) => offset === 5_999 || (offset < 4_500 && [1, 3, 4].includes(offset % 7))
  const records = Array.from({ length: 6_000 }, (_, i) => ({ key: `${isKept(i) ? i : 5_999}`, value: `${i}` }))
  for (let i = 0; i < records.length; i += 1_000)
    await kafka.produce(topic, records.slice(i, i + 1_000), i > 0 ? GZIP : {})
  const kept = [...records.keys()].filter(isKept)
  await untilOffsets(kept)
  expect(await alter({})).toBe(0)
  return { ...made, kept }
}

it('Redis reads, counts, deletes and trims only the remaining records of a topic that has lost compaction', async () => {
  const { topic, kept } = await formerlyCompacted()
  const redis = redisAt(mesh())
  await useAsKey(redis, topic)
  expect(await redis.xtrim(topic, 'MAXLEN', 1_900)).toBe(kept.length - 1_900)
  const entries = await redis.xrange(topic, '-', '+')
  const ids = entries.map(([id]) => id)
  expect(entries.map(([, fields]) => Number(fields.at(-1)))).toEqual(kept.slice(-1_900))
  expect(await redis.xrevrange(topic, '+', '-', 'COUNT', 9)).toEqual(entries.slice(-9).reverse())
  const cleaned = ids.at(-1)!.replace(/\d+$/, '5998')
  expect(await redis.xread('STREAMS', topic, cleaned)).toEqual([[topic, entries.slice(-1)]])
  expect([await redis.xdel(topic, cleaned, ids[20]!), await redis.xlen(topic)]).toEqual([1, 1_899])
  entries.splice(20, 1)

  await redis.xgroup('CREATE', topic, 'g', ids[9]!)
  const lag = async () => ((await redis.xinfo('GROUPS', topic)) as unknown[][])[0]!.at(-1)
  const take = (count: number) => redis.xreadgroup('GROUP', 'g', 'c', 'COUNT', count, 'STREAMS', topic, '>')
  expect([await lag(), await take(1_800), await lag()]).toEqual([1_889, [[topic, entries.slice(10, 1_810)]], 89])
  expect([await take(100), await lag()]).toEqual([[[topic, entries.slice(1_810)]], 0])
  const claimed = [entries[40]!, entries[45]!, entries[42]!]
  expect(await redis.xclaim(topic, 'g', 'd', 0, ...claimed.map(([id]) => id), cleaned, 'FORCE')).toEqual(claimed)
  expect(await redis.xtrim(topic, 'MINID', ids[1_000]!)).toBe(999)
  const added = await redis.xadd(topic, 'MAXLEN', 3, '*', 'a', 'b')
  expect(await redis.xrange(topic, '-', '+')).toEqual([...entries.slice(-2), [added, ['a', 'b']]])
})

it('The lag and the missed messages of a group leave out the cleaned offsets of a topic that has lost compaction', async () => {
  const { kafka, sdk, topic, kept } = await formerlyCompacted()
  const [all, late, filtered] = ['all', 'late', 'filtered'].map((name) => sdk.stream(topic).group(name))
  await all!.declare()
  await late!.declare({ start: { offset: kept.at(-500)! } })
  await filtered!.declare({ match: ['other'] })
  await sdk.stream(topic).bind('other')
  await sdk.publish('other', 1)
  const stats = () =>
    Promise.all([all!, late!, filtered!].map(async ({ name }) => (await sdk.queue(name).stats()).group))
  await expect.poll(stats, { timeout: 120_000 }).toMatchObject([{ lag: kept.length + 1 }, { lag: 501 }, { lag: 1 }])
  const { length } = await sdk.queue(late!.name).receive({ max: 7, waitMs: 20_000 })
  expect((await stats())[1]).toMatchObject({ lag: 501 - length })
  const partitions = [{ partitionIndex: 0, offset: kept.at(-1)! }]
  await kafka.call('DeleteRecords', { topics: [{ name: topic, partitions }] })
  expect((await stats())[0]).toMatchObject({ lag: 2, missed: kept.length - 1 })
})

it('Statistics count the keys with a value, and a topic without one is empty', async () => {
  const { sdk, topic, write } = await setUp({ 'cleanup.policy': 'compact' })
  const channel = await openChannel()
  const counts = async () => [
    (await sdk.stream(topic).stats()).messages,
    (await sdk.admin.streams()).find(({ stream }) => stream === topic)!.messages,
    (await channel.checkQueue(topic)).messageCount,
  ]
  await write('abacC')
  expect(await counts()).toEqual([2, 2, 2])
  // AMQP deletes only what it has used.
  await channel.assertQueue(topic, { arguments: { 'x-queue-type': 'stream' } })
  await expect((await openChannel()).deleteQueue(topic, { ifEmpty: true })).rejects.toThrow('not empty')
  await write('AB')
  expect(await counts()).toEqual([0, 0, 0])
  await channel.deleteQueue(topic, { ifEmpty: true })
  await expect(sdk.stream(topic).stats()).rejects.toMatchObject({ code: 'NotFound' })
})

it('Tools see the default of segment.ms that the cleaner uses, and the size that it leaves', async () => {
  const { kafka, topic, alter, untilOffsets } = await setUp({ 'cleanup.policy': 'compact' })
  const resources = [{ resourceType: 2, resourceName: topic, configurationKeys: ['segment.ms'] }]
  expect((await kafka.call('DescribeConfigs', { resources })).results[0]!.configs).toMatchObject([
    { value: '604800000' },
  ])
  const size = async () =>
    (await kafka.call('DescribeLogDirs', { topics: [{ topic, partitions: [0] }] })).results[0]!.topics[0]!
      .partitions[0]!.partitionSize
  await kafka.produce(
    topic,
    [...'aaab'].map((key) => ({ key, value: key.repeat(10_000) })),
  )
  expect(await size()).toBeCloseTo(40_000, -3)
  await alter(PROMPT)
  await untilOffsets([2, 3])
  expect(await size()).toBeCloseTo(20_000, -3)
})

it('More partitions than the cleaner takes at once are all cleaned and counted', async () => {
  const [kafka, sdk, topic] = [await wireClientOf(mesh()), await mesh().client('n1'), newName()]
  const partitions = Array.from({ length: 12 }, (_, partition) => ({ partition }))
  await kafka.createTopic(topic, partitions.length, PROMPT)
  const records = ['old', 'new'].map((value) => ({ key: 'k', value }))
  await Promise.all(partitions.map((each) => kafka.produce(topic, records, each)))
  for (const each of partitions)
    await expect
      .poll(() => kafka.fetch(topic, 0, each), { timeout: 120_000 })
      .toMatchObject({ records: [{ value: 'new' }] })
  expect((await sdk.stream(topic).stats()).messages).toBe(partitions.length)
})

it('The dashboard reads across the gaps of a cleaned topic in both directions', async () => {
  const { sdk, topic, write, untilOffsets } = await setUp({ ...PROMPT, 'delete.retention.ms': '0' })
  await write(`a${'b'.repeat(500)}cC${'d'.repeat(500)}`)
  await untilOffsets([0, 500, 1002])
  for (const params of ['', 'from=0']) {
    const { messages } = await readPage(
      sdk,
      topic,
      undefined,
      new URLSearchParams(params),
      new AbortController().signal,
    )
    expect(messages.map(({ key, offset }) => `${key}${offset}`)).toEqual(['d1002', 'b500', 'a0'])
  }
})

it("The SDK's form of a binary key is another key for Kafka, so it replaces only the records with that text", async () => {
  const { kafka, sdk, topic, untilOffsets } = await setUp(PROMPT)
  const binary = '\0\0\0*'
  await kafka.produce(topic, [{ key: binary, value: 'binary' }])
  const { key } = (await sdk.stream(topic).read({ follow: false }).next()).value!
  expect(key).toMatch(/^sha256:/)
  await kafka.produce(topic, [{ key, value: 'old text' }])
  await sdk.stream(topic).append(topic, 'text', { key })
  await expect.poll(async () => (await kafka.readAll(topic)).length, { timeout: 120_000 }).toBe(2)
  expect(await kafka.readAll(topic)).toMatchObject([
    { key: binary, value: 'binary' },
    { key, value: 'text' },
  ])
  await kafka.produce(topic, [{ key: binary, value: 'in a stored batch' }], GZIP)
  await untilOffsets([2, 3])
})

it('A reader with onGap goes on after expired tombstones and deleted records, and gets all that is left', async () => {
  const { kafka, sdk, topic, write, untilOffsets, alter } = await setUp({ ...PROMPT, 'delete.retention.ms': '0' })
  const read = async (offset: number) => {
    const seen: unknown[] = []
    const onGap = (gap: unknown) => seen.push(gap)
    for await (const { key } of sdk.stream(topic).read({ from: { offset }, follow: false, onGap })) seen.push(key)
    return seen
  }
  await write('abcAdef')
  await untilOffsets([1, 2, 4, 5, 6])
  expect(await read(1)).toEqual([{ partition: 0, offset: 1, count: 3 }, ...'bcdef'])
  expect(await read(4)).toEqual([...'def'])
  await alter({ 'cleanup.policy': 'compact,delete' })
  await kafka.call('DeleteRecords', { topics: [{ name: topic, partitions: [{ partitionIndex: 0, offset: 6 }] }] })
  expect(await read(4)).toEqual([{ partition: 0, offset: 4, count: 2 }, 'f'])
})
