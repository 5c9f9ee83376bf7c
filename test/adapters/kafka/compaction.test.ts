/** Compacted topics on a real node, as the clients of all protocols see them. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import type { ReadOptions } from '../../../client/index.ts'
import { GZIP } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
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
  await expect(redisAt(mesh()).xlen(topic)).rejects.toThrow(/WRONGTYPE.*below the offset 7/)
  await write('e')
  await kafka.call('DeleteRecords', { topics: [{ name: topic, partitions: [{ partitionIndex: 0, offset: 7 }] }] })
  expect(await redisAt(mesh()).xlen(topic)).toBe(1)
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
  await expect((await openChannel()).deleteQueue(topic, { ifEmpty: true })).rejects.toThrow('not empty')
  await write('AB')
  expect(await counts()).toEqual([0, 0, 0])
  await channel.deleteQueue(topic, { ifEmpty: true })
  await expect(sdk.stream(topic).stats()).rejects.toMatchObject({ code: 'NotFound' })
})

it('Tools see the default of segment.ms that the cleaner uses, and the size that it leaves', async () => {
  const { kafka, topic, alter, untilOffsets } = await setUp({ 'cleanup.policy': 'compact' })
  const resources = [{ resourceType: 2, resourceName: topic, configurationKeys: ['segment.ms'] }]
  expect((await kafka.call('DescribeConfigs', { resources })).results[0]!.configs).toMatchObject([{ value: '300000' }])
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
