/** The readers of all protocols agree on the end of a stream that Kafka's transactions write to. */
import amqp from 'amqplib'
import { describe, expect, it } from 'vitest'
import { readPage } from '../../../dashboard/streams/record-page.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { REDIS_PORT, redisAt, untilBlocked } from '../redis/cluster.ts'
import { newName, useCluster, wireClientOf } from './cluster.ts'
import { TestMember } from './group-member.ts'
import { producerOf } from './producer.ts'

const mesh = useCluster(1, { ...REDIS_PORT, amqp: { listen: '127.0.0.1:0' } })

/** The offsets: 0 committed, 1 marker, 2 aborted, 3 marker, 4 open, 5 confirmed. */
async function setUp(place: string) {
  const [kafka, sdk, topic] = [await wireClientOf(mesh()), await mesh().client('n1'), newName()]
  await kafka.createTopic(topic, 1, place === 'a compacted topic' ? { 'cleanup.policy': 'compact' } : {})
  const [stream, producer] = [sdk.stream(topic), await producerOf(kafka)]
  if (place === 'segments') await stream.declare({ retention: 'forever', segmentBytes: 16_384 })
  const record = (key: string) => ({ key, value: key.padEnd(place === 'segments' ? 20_000 : 0) })
  for (const key of ['committed', 'aborted', 'open']) {
    await producer.send(topic, record(key))
    if (key !== 'open') await producer.end(key === 'committed')
  }
  await kafka.produce(topic, [record('confirmed')])
  return { kafka, sdk, topic, stream, producer }
}

const wordsIn = (reply: unknown) => String(reply).match(/committed|aborted|open|confirmed/g)

describe.each(['the tail', 'segments', 'a compacted topic'])('in %s', (place) => {
  it.each([true, false])(
    'a replay waits for a confirmed message behind a transaction (commit: %s)',
    async (commits) => {
      const { stream, producer } = await setUp(place)
      const offsets: number[] = []
      for await (const { offset } of stream.read({ follow: false })) {
        if (offsets.push(offset) === 1) await producer.end(commits)
      }
      expect(offsets).toEqual(commits ? [0, 4, 5] : [0, 5])
    },
  )

  it.each([
    ['last', 0],
    ['next', 4],
  ])("AMQP's %s starts at the offset %i", async (start, offset) => {
    const { kafka, topic, producer } = await setUp(place)
    const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`))
    const channel = await connection.createChannel()
    await channel.prefetch(10)
    const first = new Promise<amqp.ConsumeMessage | null>((resolve, reject) => {
      channel
        .consume(topic, resolve, { arguments: { 'x-stream-offset': start } })
        .then(() => producer.end(true))
        .then(() => kafka.produce(topic, [{ key: 'later', value: '' }]))
        .catch(reject)
    })
    expect((await first)!.properties.headers!['x-stream-offset']).toBe(offset)
  })

  it('the dashboard lists what can be read, without waiting', async () => {
    const { sdk, topic } = await setUp(place)
    const { messages } = await readPage(sdk, topic, 0, new URLSearchParams(), new AbortController().signal)
    expect(messages.map(({ offset }) => offset)).toEqual([0])
  })
})

describe.each(['the tail', 'segments'])('in %s', (place) => {
  it("Redis's XREAD from $ gets an open transaction", async () => {
    const { topic, producer } = await setUp(place)
    const reading = redisAt(mesh()).xread('BLOCK', 0, 'STREAMS', topic, '$')
    await untilBlocked(redisAt(mesh()), 1)
    await producer.end(true)
    await redisAt(mesh()).xadd(topic, '*', 'later', '')
    expect(wordsIn(await reading)).toEqual(['open', 'confirmed'])
  })

  it('a Redis group from $ gets an open transaction, also after a deletion and a trim', async () => {
    const { topic, producer } = await setUp(place)
    const redis = redisAt(mesh())
    await redis.xgroup('CREATE', topic, 'g', '$')
    expect(await redis.xreadgroup('GROUP', 'g', 'c', 'STREAMS', topic, '>')).toBeNull()
    await redis.xdel(topic, (await redis.xrange(topic, '-', '+'))[0]![0])
    await redis.xtrim(topic, 'MAXLEN', 3)
    await producer.end(true)
    expect(wordsIn(await redis.xreadgroup('GROUP', 'g', 'c', 'STREAMS', topic, '>'))).toEqual(['open', 'confirmed'])
  })

  it('the SDK, AMQP and Redis count the messages that can be read', async () => {
    const { topic, stream, producer } = await setUp(place)
    const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`))
    const channel = await connection.createChannel()
    const counts = async () => [
      (await stream.stats()).messages,
      (await channel.checkQueue(topic)).messageCount,
      await redisAt(mesh()).xlen(topic),
    ]
    expect(await counts()).toEqual([1, 1, 1])
    await producer.end(true)
    expect(await counts()).toEqual([3, 3, 3])
  })

  it('the groups of all protocols have the same lag', async () => {
    const { kafka, sdk, topic, stream, producer } = await setUp(place)
    const [redis, member] = [redisAt(mesh()), new TestMember(kafka, `kafka-${topic}`)]
    await stream.group('sdk').declare()
    await redis.xgroup('CREATE', topic, 'redis', '0')
    await member.commit(topic, [0])
    const rows = async () => (await sdk.admin.consumerGroups()).filter((each) => each.stream === topic)
    const lags = async () => [
      (await stream.group('sdk').lag()).messages,
      ((await redis.xinfo('GROUPS', topic)) as unknown[][])[0]!.at(-1),
      ...(await rows()).map(({ lag }) => lag),
    ]
    expect(await lags()).toEqual([2, 2, 2, 2])
    await producer.end(true)
    expect(await lags()).toEqual([3, 3, 3, 3])
    await member.commit(topic, [6])
    const { lag, oldestMs } = (await rows())[0]!
    expect([lag, oldestMs]).toEqual([0, undefined])
  })
})

it('A group lists and removes the confirmed messages behind an open transaction, but not its records', async () => {
  const [kafka, sdk, topic] = [await wireClientOf(mesh()), await mesh().client('n1'), newName()]
  await kafka.createTopic(topic, 1)
  const group = sdk.stream(topic).group('g')
  await group.declare()
  const producer = await producerOf(kafka)
  await producer.add(topic)
  await producer.produce(topic, [{ value: 'a' }, { value: 'b' }])
  await kafka.produce(topic, [{ value: 'c' }])
  const { messages } = await group.list()
  expect(await Promise.all(messages.map(({ id }) => group.remove(id)))).toEqual([true])
  await producer.end(false)
  await kafka.produce(topic, [{ value: 'd' }])
  expect(await group.lag()).toMatchObject({ messages: 1, missed: 0 })
  await kafka.call('DeleteRecords', { topics: [{ name: topic, partitions: [{ partitionIndex: 0, offset: 4 }] }] })
  expect(await group.lag()).toMatchObject({ messages: 1, missed: 0 })
})
