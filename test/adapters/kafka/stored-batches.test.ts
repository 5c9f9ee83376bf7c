/** Record batches that are stored as they arrive: what Kafka's consumers get, and what all other readers get. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import zlib, { gzipSync } from 'node:zlib'
import amqp from 'amqplib'
import { compressFrameSync } from 'lz4-napi'
import { describe, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import {
  batchOf,
  GZIP,
  sealed,
  type TestRecord,
  type WireClient,
} from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { STORED_RECORDS_BYTES_MAX } from '../../../node/adapters/kafka/records/batch-reader.ts'
import { restoreNode } from '../../../node/index.ts'
import { BATCH_HEADER_BYTES } from '../../../node/record-batches/format.ts'
import { decodeBatch } from '../../../node/record-batches/stored-batch.ts'
import { limits } from '../../../wire/limits.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { realDiskFolder } from '../../support/place.ts'
import { fc, runs } from '../../support/property.ts'
import { Random } from '../../support/random.ts'
import { REDIS_PORT, redisAt, useAsKey } from '../redis/cluster.ts'
import { connected, KAFKA, kafkaJsOf, newName, useCluster, wireClientOf } from './cluster.ts'
import { COMPRESSORS } from './compressors.ts'
import { producerOf } from './producer.ts'

const PORTS = { ...KAFKA, ...REDIS_PORT, amqp: { listen: '127.0.0.1:0' } }
const mesh = useCluster(1, PORTS)

const recordsOf = (count: number, bytes = 100, from = 0): TestRecord[] =>
  Array.from({ length: count }, (_, i) => ({ key: `k${(from + i) % 3}`, value: `${from + i} `.padEnd(bytes, '.') }))
const numbersOf = (bodies: readonly unknown[]) =>
  bodies.map((body) => Number.parseInt(`${Buffer.from(body as string)}`, 10))
const upTo = (end: number, first = 0) => Array.from({ length: end - first }, (_, i) => first + i)

/** Connects as a client library with this name. By default that is one with all codecs. */
async function clientOf(clientSoftwareName = 'apache-kafka-java'): Promise<WireClient> {
  const client = await wireClientOf(mesh())
  await client.call('ApiVersions', { clientSoftwareName, clientSoftwareVersion: '1' })
  return client
}

async function setUp(configs: Record<string, string> = {}, segmentBytes?: number) {
  const [kafka, sdk, topic] = [await clientOf(), await mesh().client('n1'), newName()]
  await kafka.createTopic(topic, 1, configs)
  if (segmentBytes !== undefined) await sdk.stream(topic).declare({ retention: 'forever', segmentBytes })
  return { kafka, sdk, topic }
}

/** A stream's first group seals its stored batches. */
async function seal(sdk: Client, topic: string): Promise<void> {
  const group = sdk.stream(topic).group('sealing')
  await group.declare()
  await group.delete()
}

async function readWithSdk(sdk: Client, topic: string, offset?: number) {
  const all = []
  const from = offset === undefined ? 'first' : { offset }
  for await (const each of sdk.stream(topic).read({ from, follow: false })) {
    all.push({ id: each.id, offset: each.offset, key: each.key, body: each.body, headers: each.headers })
  }
  return all
}

async function drain(sdk: Client, queue: string, count: number) {
  const all = []
  while (all.length < count) {
    const deliveries = await sdk.queue(queue).receive({ max: 1_000, waitMs: 1_000 })
    all.push(...deliveries.map(({ id, key, body, headers }) => ({ id, key, body, headers })))
    await Promise.all(deliveries.map((delivery) => delivery.ack()))
  }
  return all
}

describe.each(['the tail', 'a segment'])('in %s', (place) => {
  const settle = (sdk: Client, topic: string) => (place === 'a segment' ? seal(sdk, topic) : undefined)

  it.each(COMPRESSORS)('a consumer gets the bytes of a %s batch, without its producer', async (_, codec, compress) => {
    const { kafka, sdk, topic } = await setUp()
    const { producerId, producerEpoch } = await kafka.call('InitProducerId', { transactionalId: null })
    const batch = batchOf(recordsOf(20), { codec, compress, producer: { producerId, producerEpoch } })
    await kafka.produce(topic, ['first'])
    await kafka.produce(topic, batch)
    await settle(sdk, topic)
    const { records } = await kafka
      .call('Fetch', { topics: [{ topic, partitions: [{ fetchOffset: 1, partitionMaxBytes: 1 }] }] })
      .then(({ responses }) => responses[0]!.partitions[0]!)
    const expected = Buffer.from(batch).fill(0xff, 12, 16).fill(0xff, 43, 57)
    expected.writeBigInt64BE(1n)
    expect(records).toEqual(sealed(expected))
  })

  it('a fetch decodes a batch only if it begins inside it, or must leave out some of its records', async () => {
    const { kafka, sdk, topic } = await setUp()
    for (const from of [0, 10, 20, 30]) await kafka.produce(topic, recordsOf(10, 100, from), GZIP)
    await settle(sdk, topic)
    const fetched = (offset: number) =>
      kafka.fetch(topic, offset).then(({ codecs, records }) => [codecs, records.map((each) => each.offset)])
    expect(await fetched(0)).toEqual([[1, 1, 1, 1], upTo(40)])
    expect(await fetched(15)).toEqual([[0, 1, 1], upTo(40, 15)])
    const redis = redisAt(mesh())
    await useAsKey(redis, topic)
    await redis.xdel(topic, (await redis.xrange(topic, '-', '+'))[25]![0])
    await kafka.call('DeleteRecords', { topics: [{ name: topic, partitions: [{ partitionIndex: 0, offset: 3 }] }] })
    expect(await fetched(3)).toEqual([[0, 1, 0, 1], upTo(40, 3).filter((offset) => offset !== 25)])
  })

  it('a batch that exceeds the limit of the whole response is sent in parts', async () => {
    const { kafka, sdk, topic } = await setUp()
    await kafka.produce(topic, recordsOf(100))
    await settle(sdk, topic)
    const partitions = [{ fetchOffset: 0, partitionMaxBytes: 2 ** 20 }]
    const { responses } = await kafka.call('Fetch', { maxBytes: 2_000, topics: [{ topic, partitions }] })
    expect(Math.ceil(responses[0]!.partitions[0]!.records!.length / 200)).toBe(10)
  })

  it('a client with a version of Fetch before 10 gets zstd uncompressed', async () => {
    const { kafka, sdk, topic } = await setUp()
    for (const [, codec, compress] of COMPRESSORS) await kafka.produce(topic, recordsOf(2), { codec, compress })
    await settle(sdk, topic)
    const [before, after] = [await kafka.fetch(topic, 0, { version: 9 }), await kafka.fetch(topic, 0, { version: 10 })]
    expect([before.codecs, after.codecs]).toEqual([
      [1, 2, 2, 3, 0],
      [1, 2, 2, 3, 4],
    ])
    expect(before.records).toEqual(after.records)
  })

  it("a consumer gets only the codecs that its library is known to have, whatever the topic's config names", async () => {
    const { kafka, sdk, topic } = await setUp()
    for (const [, codec, compress] of COMPRESSORS) await kafka.produce(topic, recordsOf(2), { codec, compress })
    await settle(sdk, topic)
    const consumers = [
      await wireClientOf(mesh()),
      ...(await Promise.all(['kafka-python', 'librdkafka', 'confluent-kafka-go'].map(clientOf))),
    ]
    const expected = await kafka.readAll(topic)
    const codecsWith = async (value: string) => {
      const configs = [{ name: 'compression.type', value }]
      await kafka.call('AlterConfigs', { resources: [{ resourceType: 2, resourceName: topic, configs }] })
      const pages = await Promise.all(consumers.map((consumer) => consumer.fetch(topic, 0)))
      for (const { records } of pages) expect(records).toEqual(expected)
      return pages.map(({ codecs }) => codecs.join(''))
    }
    expect(await codecsWith('producer')).toEqual(['10', '10', '12230', '12234'])
    expect(await codecsWith('zstd')).toEqual(['10', '10', '12230', '12234'])
    expect(await codecsWith('uncompressed')).toEqual(['0', '0', '0', '0'])
  })

  it('a batch with the most records can be read through all protocols', async () => {
    const { kafka, sdk, topic } = await setUp()
    const count = limits.batchMessagesMax
    await kafka.produce(topic, upTo(count).map(String), GZIP)
    await settle(sdk, topic)
    expect((await kafka.fetch(topic, 0)).codecs).toEqual([1])
    expect(numbersOf((await readWithSdk(sdk, topic)).map(({ body }) => body))).toEqual(upTo(count))
    const entries = await redisAt(mesh()).xrevrange(topic, '+', '-', 'COUNT', 9_000)
    expect(numbersOf(entries.map(([, fields]) => fields[1]))).toEqual(upTo(count, count - 9_000).reverse())
    await sdk
      .stream(topic)
      .group('g')
      .declare({ start: { offset: count - 9_000 } })
    expect(numbersOf((await drain(sdk, `${topic}.g`, 9_000)).map(({ body }) => body))).toEqual(
      upTo(count, count - 9_000),
    )
  })

  it('small batches that inflate a thousandfold are read in pages of bounded size', async () => {
    const { kafka, sdk, topic } = await setUp()
    for (let i = 0; i < 10; i++) await kafka.produce(topic, recordsOf(4, 1_000_000, 4 * i), GZIP)
    await settle(sdk, topic)
    expect((await sdk.stream(topic).stats()).bytes).toBeLessThan(100_000)
    const redis = redisAt(mesh())
    await redis.xgroup('CREATE', topic, 'g', '0')
    const [[, entries]] = (await redis.xreadgroup('GROUP', 'g', 'c', 'STREAMS', topic, '>')) as [[string, unknown[]]]
    expect(entries.length).toBe(Math.ceil(limits.returnedBytesMax / 1_000_100))
    expect(numbersOf((await readWithSdk(sdk, topic)).map(({ body }) => body))).toEqual(upTo(40))
  })
})

describe('a batch is converted to single messages', () => {
  const EMPTY_LZ4_BLOCK_AND_END = Buffer.of(0, 0, 0, 0x80, 0, 0, 0, 0)
  /** A snappy block that states the length of `stated`, which must be 128 to 16,383, and has the parts as a literal. */
  const snappyLiteral = (stated: Buffer, ...parts: Buffer[]) => {
    const last = Buffer.concat(parts).length - 1
    return [Buffer.of(stated.length | 0x80, stated.length >> 7, 61 << 2, last, last >> 8), ...parts]
  }
  const patched = (at: number, byte: number) => {
    const batch = batchOf(['a', 'b', 'c', 'd'].map((value) => ({ value, timestamp: 5 })))
    batch[at] = byte
    return sealed(batch)
  }
  it.each([
    ['if the topic assigns the timestamps', { 'message.timestamp.type': 'LogAppendTime' }],
    ['if the topic is to be uncompressed', { 'compression.type': 'uncompressed' }],
  ])('%s', async (_, configs) => {
    const { kafka, topic } = await setUp(configs)
    await kafka.produce(topic, recordsOf(3), GZIP)
    expect(await kafka.fetch(topic, 0)).toMatchObject({ codecs: [0], next: 3 })
  })

  it('if it has more records than a stored batch may have', async () => {
    const { kafka, topic } = await setUp()
    expect((await kafka.produce(topic, upTo(limits.batchMessagesMax + 1).map(String), GZIP)).baseOffset).toBe(0)
    expect(await kafka.fetch(topic, 65_535)).toMatchObject({ codecs: [0], records: [{ value: '65535' }] })
  })

  it('if it inflates beyond the limit for stored batches', async () => {
    const { kafka, topic } = await setUp()
    for (const less of [100, 0]) await kafka.produce(topic, recordsOf(1, STORED_RECORDS_BYTES_MAX - less), GZIP)
    expect([(await kafka.fetch(topic, 0)).codecs, (await kafka.fetch(topic, 1)).codecs]).toEqual([[1], [0]])
  })

  it.each([
    ['two gzip members', 1, (bytes: Buffer) => [gzipSync(bytes.subarray(0, 9)), gzipSync(bytes.subarray(9))]],
    ['an empty first gzip member', 1, (bytes: Buffer) => [gzipSync(''), gzipSync(bytes)]],
    [
      'bytes after its gzip member',
      1,
      (bytes: Buffer) => [gzipSync(bytes), Buffer.of(0), gzipSync(bytes).subarray(-4)],
    ],
    ['bytes after its LZ4 frame', 3, (bytes: Buffer) => [compressFrameSync(bytes), Buffer.of(0)]],
    ['an empty LZ4 block', 3, (bytes: Buffer) => [compressFrameSync(bytes).subarray(0, -4), EMPTY_LZ4_BLOCK_AND_END]],
  ])('if it has %s, which some consumers cannot read', async (_, codec, partsOf) => {
    const { kafka, topic } = await setUp()
    await kafka.produce(topic, recordsOf(3), { codec, compress: (bytes) => Buffer.concat(partsOf(bytes)) })
    expect(await kafka.fetch(topic, 0)).toMatchObject({ codecs: [0], next: 3 })
  })

  it.each([
    ['fewer', (bytes: Buffer) => snappyLiteral(bytes, bytes.subarray(0, -9))],
    ['more', (bytes: Buffer) => snappyLiteral(bytes, bytes, Buffer.of(7))],
  ])('or rejected if its snappy block has %s bytes than it states', async (_, partsOf) => {
    const { kafka, topic } = await setUp()
    const compress = (bytes: Buffer) => Buffer.concat(partsOf(bytes))
    const { errorCode } = await kafka.produce(topic, ['v'.repeat(200)], { codec: 2, compress })
    expect([errorCode, (await kafka.fetch(topic, 0)).codecs]).toEqual([Code.corruptMessage, []])
  })

  it.each(COMPRESSORS)('or rejected if its %s data ends early, at whichever byte', async (_, codec, compressor) => {
    const { kafka, topic } = await setUp()
    const records = ['pay 1500000 to account 42, '.repeat(4)]
    const size = batchOf(records, { codec, compress: compressor }).length - BATCH_HEADER_BYTES
    for (let end = 0; end < size; end++)
      await kafka.produce(topic, records, { codec, compress: (bytes) => compressor(bytes).subarray(0, end) })
    expect((await kafka.produce(topic, records, { codec, compress: compressor })).baseOffset).toBe(0)
  })

  it.each([
    ['a wrong checksum', [4, 0x38], [1, 2, 3, 4]],
    ['a wrong content size', [0x40, 0x38, 9, 9], []],
    ['the id of a dictionary', [1, 0x38, 7], []],
  ])('or rejected if its zstd frame has %s', async (_, header, end) => {
    const { kafka, topic } = await setUp()
    const [, codec, frameOf] = COMPRESSORS.at(-1)!
    const compress = (bytes: Buffer) =>
      Uint8Array.from([...frameOf(bytes).subarray(0, 4), ...header, ...frameOf(bytes).subarray(6), ...end])
    const { errorCode } = await kafka.produce(topic, recordsOf(3), { codec, compress })
    expect([errorCode, (await kafka.fetch(topic, 0)).codecs]).toEqual([Code.corruptMessage, []])
  })

  it('if a record has attributes, which clears them', async () => {
    const { kafka, topic } = await setUp()
    await kafka.produce(topic, patched(62, 0x80))
    const { responses } = await kafka.call('Fetch', {
      topics: [{ topic, partitions: [{ fetchOffset: 0, partitionMaxBytes: 1_000 }] }],
    })
    expect(responses[0]!.partitions[0]!.records![62]).toBe(0)
  })

  it('if its offset deltas are wrong, which repairs them', async () => {
    const { kafka, topic } = await setUp()
    await kafka.produce(topic, patched(64, 6))
    expect((await kafka.readAll(topic)).map(({ offset, value }) => `${offset}${value}`)).toEqual([
      '0a',
      '1b',
      '2c',
      '3d',
    ])
  })

  it('if a timestamp is out of range, which rejects it', async () => {
    const { kafka, topic } = await setUp({ 'message.timestamp.before.max.ms': '1000000' })
    const { errorCode } = await kafka.produce(topic, ['a', { value: 'b', timestamp: 5 }], GZIP)
    expect(errorCode).toBe(Code.invalidTimestamp)
  })
})

it('KafkaJS, which has only gzip, reads the batches of all codecs', async () => {
  const { kafka, topic } = await setUp()
  for (const [i, [, codec, compress]] of COMPRESSORS.entries())
    await kafka.produce(topic, recordsOf(2, 100, 2 * i), { codec, compress })
  const consumer = await connected(kafkaJsOf(mesh()).consumer({ groupId: topic, maxWaitTimeInMs: 100 }))
  await consumer.subscribe({ topic, fromBeginning: true })
  const values: unknown[] = []
  await consumer.run({ eachMessage: async ({ message }) => void values.push(message.value) })
  await eventually(() => values.length === 10)
  expect(numbersOf(values)).toEqual(upTo(10))
})

it('the cache of decoded batches counts the whole buffer of the decompressed records', () => {
  const batch = batchOf(recordsOf(1), GZIP)
  const { buffer } = zlib.gunzipSync(batch.subarray(61))
  expect(decodeBatch(batch).bytes).toBeGreaterThan(buffer.byteLength)
})

it('max.message.bytes and the statistics count the compressed bytes', async () => {
  const { kafka, sdk, topic } = await setUp({ 'max.message.bytes': '1000' })
  const batch = batchOf(recordsOf(10, 1_000), GZIP)
  expect((await kafka.produce(topic, batch)).errorCode).toBe(0)
  expect((await kafka.produce(topic, recordsOf(10, 1_000))).errorCode).toBe(Code.messageTooLarge)
  expect((await sdk.stream(topic).stats()).bytes).toBe(batch.length)
})

it('a group finds the unread records of a stored batch by their ids', async () => {
  const { kafka, sdk, topic } = await setUp()
  await kafka.produce(topic, recordsOf(5), GZIP)
  const { id, body } = (await readWithSdk(sdk, topic))[3]!
  const group = sdk.stream(topic).group('g')
  await group.declare()
  expect(await group.get(id)).toMatchObject({ id, body })
  expect(numbersOf((await group.peek({ max: 5 })).map((each) => each.body))).toEqual(upTo(5))
})

it('batches in flight keep their order and reach the queue if a binding comes between them', async () => {
  for (const isIdempotent of [false, true]) {
    const { kafka, sdk, topic } = await setUp()
    const { producerId, producerEpoch } = await kafka.call('InitProducerId', { transactionalId: null })
    const queue = sdk.queue(`${topic}-copies`)
    await queue.declare()
    const send = (i: number) =>
      kafka.produce(topic, recordsOf(2, 100, 2 * i), {
        ...GZIP,
        ...(isIdempotent && { producer: { producerId, producerEpoch }, sequence: 2 * i }),
      })
    await send(0)
    const binding = queue.bind(topic)
    const answers = []
    for (let i = 1; i < 60; i++) {
      answers.push(send(i))
      await new Promise(setImmediate)
    }
    await binding
    answers.push(send(60))
    expect((await Promise.all(answers)).map(({ errorCode, baseOffset }) => errorCode || baseOffset)).toEqual(
      upTo(61, 1).map((i) => 2 * i),
    )
    const { ready } = await queue.stats()
    const copies = await drain(sdk, queue.name, ready)
    expect(numbersOf(copies.map(({ body }) => body)).sort((a, b) => a - b)).toEqual(upTo(122, 122 - Math.max(2, ready)))
  }
})

it('all readers get the same from stored batches as from converted ones, whatever happens to the topic', async () => {
  const [kafka, sdk, redis] = [await clientOf(), await mesh().client('n1'), redisAt(mesh())]
  const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`))
  let compressed = 0

  /** Does the same random things to a new topic for each seed, and returns what its readers get. */
  async function play(seed: number, configs: Record<string, string>) {
    const [random, topic, seen] = [new Random(seed), newName(), [] as unknown[]]
    await kafka.createTopic(topic, 1, configs)
    await sdk.stream(topic).declare({ retention: 'forever', segmentBytes: random.pick([16_384, 2 ** 24]) })
    const producer = await producerOf(kafka)
    const drawRecords = () =>
      upTo(random.pick([1, 2, 5, 40])).map((i) => ({
        key: random.pick([null, 'a', 'a', 'b', '\xff', '']),
        value: random.chance(0.1) ? null : `${i}`.padEnd(random.pick([0, 30, 900]), `${random.uint32()}`),
        headers: random.pick([
          [],
          [],
          [['content-type', 'text/plain']],
          [
            ['h', '\xfe'],
            ['h', null],
          ],
        ] as const),
        timestamp: 1_000 + random.below(1_000),
      }))
    const drawFormat = () => {
      const [, codec, compress] = random.pick(COMPRESSORS)
      return { codec, compress }
    }
    const offsets = async () =>
      [(await kafka.offsetAt(topic, -2)).offset, (await kafka.offsetAt(topic, -1)).offset] as const
    const drawOffset = async () => {
      const [first, next] = await offsets()
      return first + random.below(next - first + 1)
    }
    const withoutId = <T extends { id: string }>({ id: _, ...rest }: T) => rest
    const steps = [
      ...Array(3).fill(async () => (await kafka.produce(topic, drawRecords(), drawFormat())).baseOffset),
      async () => [
        await producer.add(topic),
        await producer.produce(topic, drawRecords(), drawFormat()),
        await producer.end(random.chance(0.5)),
      ],
      async () => {
        const entries = await redis.xrange(topic, '-', '+')
        await useAsKey(redis, topic)
        return entries.length > 0 && (await redis.xdel(topic, random.pick(entries)[0]))
      },
      async () => redis.xadd(topic, '*', 'field', 'value').then(() => 'added'),
      async () =>
        random.chance(0.3) && useAsKey(redis, topic).then(() => redis.xtrim(topic, 'MAXLEN', random.below(60))),
      async () => {
        const partitions = [{ partitionIndex: 0, offset: await drawOffset() }]
        return (
          random.chance(0.3) &&
          (await kafka.call('DeleteRecords', { topics: [{ name: topic, partitions }] })).topics[0]!.partitions
        )
      },
      async () => {
        const [offset, group] = [await drawOffset(), sdk.stream(topic).group('late')]
        const expected = await readWithSdk(sdk, topic, offset)
        await group.declare({ start: { offset } })
        const delivered = await drain(sdk, group.name, expected.length)
        await group.delete()
        // The group keeps the order of each key, and the ids that the stream's readers see.
        const byKey = <T extends { key?: string }>(all: T[]) =>
          all.toSorted((a, b) => `${a.key}`.localeCompare(`${b.key}`))
        expect(byKey(delivered)).toEqual(byKey(expected.map(({ offset: _, ...rest }) => rest)))
      },
    ]
    for (let left = 14; left > 0; left--) seen.push(await random.pick(steps)())

    const [first] = await offsets()
    for (const from of [first, await drawOffset()]) {
      const options = {
        isolationLevel: random.below(2),
        partitionMaxBytes: random.pick([1, 3_000, 2 ** 20]),
        version: random.pick([4, 11]),
      }
      // An entry from XADD has the time of its arrival.
      const records = await kafka.readAll(topic, from, options)
      seen.push(records.map((record) => ({ ...record, timestamp: Math.min(record.timestamp, 2_000) })))
      seen.push((await readWithSdk(sdk, topic, from)).map(withoutId))
    }
    compressed += (await kafka.fetch(topic, first)).codecs.filter((codec) => codec > 0).length
    for (const timestamp of [1_000 + random.below(1_000), 1_990])
      seen.push((await kafka.offsetAt(topic, timestamp)).offset)
    const entries = await redis.xrangeBuffer(topic, '-', '+')
    await redis.xgroup('CREATE', topic, 'g', '0')
    for (let done = 0; done < entries.length; done += 7) {
      const [[, read]] = (await redis.callBuffer(
        'XREADGROUP',
        'GROUP',
        'g',
        'c',
        'COUNT',
        7,
        'STREAMS',
        topic,
        '>',
      )) as [[Buffer, unknown[]]]
      expect(read).toEqual(entries.slice(done, done + 7))
    }
    const channel = await connection.createChannel()
    await channel.prefetch(1_000)
    const consumed: unknown[] = []
    await channel.consume(topic, (message) => consumed.push([message!.content, message!.properties.headers]), {
      arguments: { 'x-stream-offset': 'first' },
    })
    await eventually(() => consumed.length === entries.length)
    await channel.close()
    return [...seen, entries.map(([, fields]) => fields), consumed]
  }

  const property = fc.property(fc.noBias(fc.nat()), async (seed) => {
    expect(await play(seed, {})).toEqual(await play(seed, { 'compression.type': 'uncompressed' }))
  })
  await fc.assert(property, { numRuns: runs(20), endOnFailure: true })
  expect(compressed).toBeGreaterThan(0)
})

it('stored batches survive a restart, a damaged page, and a backup with its restore', async () => {
  const cluster = closeAfterTest(await LoopbackMesh.start(PORTS))
  const [kafka, sdk] = [await wireClientOf(cluster), await cluster.client('n1', { logger: false })]
  await kafka.createTopic('t')
  for (let from = 0; from < 400; from += 50) {
    await kafka.produce('t', recordsOf(50, 100, from), from % 100 === 0 ? GZIP : {})
    if (from === 200) await seal(sdk, 't')
  }
  const readAll = async (reader: WireClient, client: Client) => [
    (await reader.fetch('t', 0)).codecs,
    await reader.readAll('t'),
    await readWithSdk(client, 't'),
  ]
  const expected = await readAll(kafka, sdk)
  expect(expected[0]).toEqual([1, 0, 1, 0, 1, 0, 1, 0])
  const file = path.join(realDiskFolder(), 'cluster.backup')
  await writeFile(file, sdk.admin.backup())

  await cluster.agreedState()
  await cluster.stopNode('n2')
  const folder = path.join(cluster.dataDir('n2'), 'streams')
  const segment = path.join(folder, readdirSync(folder)[0]!)
  const intact = readFileSync(segment)
  writeFileSync(segment, Buffer.from(intact).fill(7, 5_000, 5_010))
  await cluster.startNode('n2')
  await cluster.ready()
  const [repaired, client] = [await wireClientOf(cluster, 'n2'), await cluster.client('n2')]
  await eventually(async () => (await repaired.fetch('t', 60)).errorCode === 0 && readFileSync(segment).equals(intact))
  expect(await readAll(repaired, client)).toEqual(expected)

  const other = closeAfterTest(await LoopbackMesh.prepare(PORTS, 1))
  await restoreNode({ file, id: 'n1', cluster: { n1: other.url('n1') }, dataDir: other.dataDir('n1') })
  await other.startNode('n1')
  await other.ready()
  expect(await readAll(await wireClientOf(other), await other.client('n1'))).toEqual(expected)
  // Running consumers fetch by the topic's id.
  const idAt = async (reader: WireClient) =>
    (await reader.call('Metadata', { topics: [{ name: 't' }] })).topics[0]!.topicId
  expect(await idAt(await wireClientOf(other))).toBe(await idAt(repaired))
})
