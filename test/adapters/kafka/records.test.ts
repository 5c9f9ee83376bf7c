import { gzipSync } from 'node:zlib'
import { compressFrameSync } from 'lz4-napi'
import { describe, expect, it } from 'vitest'
import {
  batchOf,
  encodeRequest,
  GZIP,
  sealed,
  type TestRecord,
} from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { newName, useCluster, wireClientOf } from './cluster.ts'
import { COMPRESSORS } from './compressors.ts'

const mesh = useCluster()

async function topicWith(configs: Record<string, string> = {}, partitions = 1) {
  const [client, topic] = [await wireClientOf(mesh()), newName()]
  expect((await client.createTopic(topic, partitions, configs)).errorCode).toBe(0)
  return { client, topic }
}

/** Makes the topic move its older records into segments. */
async function sealEarly(topic: string) {
  await (await mesh().client('n1')).stream(topic).declare({ retention: 'forever', segmentBytes: 16 * 1024 })
}

const numbered = (count: number, from = 0) => Array.from({ length: count }, (_, i) => `${from + i}`)

describe('Produce and Fetch', () => {
  it('find a topic by its id in place of its name, as one client sends it', async () => {
    const { client, topic } = await topicWith()
    await client.produce(topic, [{ value: 'v' }])
    const { topics } = await client.call('Metadata', { topics: [{ name: topic }] })
    const uuid = topics[0]!.topicId.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
    expect(await client.fetch(uuid, 0)).toMatchObject({ records: [{ value: 'v' }] })
  })

  it.each(['the tail', 'segments'])('return records from %s as they were sent', async (place) => {
    const { client, topic } = await topicWith()
    if (place === 'segments') await sealEarly(topic)
    const plain = { key: null, value: 'v', headers: [], timestamp: 1_000 }
    const sent = [
      plain,
      { ...plain, key: '', value: '' },
      { ...plain, key: 'k', value: null, timestamp: -1 },
      { ...plain, key: '\x00\xff\xfe', value: '\xff'.repeat(70_000) },
      { ...plain, key: 'k'.repeat(5_000), timestamp: Date.now() },
      { ...plain, key: 'sha256:text', timestamp: -5_000 },
      { ...plain, key: '\xef\xbb\xbfmark' },
      {
        ...plain,
        headers: [
          ['a', '1'],
          ['__proto__', null],
          ['a', '\xff'],
          ['', ''],
        ],
      },
    ] satisfies TestRecord[]
    expect(await client.produce(topic, sent)).toMatchObject({
      errorCode: 0,
      baseOffset: 0,
      logAppendTimeMs: -1,
      logStartOffset: 0,
    })
    for (let i = 0; i < 3; i++) await client.produce(topic, ['x'.repeat(100_000)])
    const read = await client.readAll(topic)
    expect(read.slice(0, sent.length)).toEqual(
      sent.map((record, offset) => ({ ...record, offset, hasAppendTime: false })),
    )
  })

  it.each(COMPRESSORS)('take a batch in %s', async (_, codec, compress) => {
    const { client, topic } = await topicWith()
    expect((await client.produce(topic, numbered(100), { codec, compress })).errorCode).toBe(0)
    expect((await client.readAll(topic)).map(({ value }) => value)).toEqual(numbered(100))
  })

  /** Each block repeats one byte 131,072 times. */
  const repeated = () => Buffer.from(`28b52ffd0038${'02001000'.repeat(200)}03001000`, 'hex')
  const zeros = Buffer.alloc(24 * 2 ** 20)

  it.each([
    ['gzip', 1, () => gzipSync(zeros)],
    ['snappy', 2, () => Buffer.of(0xff, 0xff, 0xff, 0x7f, 0)],
    ['lz4', 3, () => compressFrameSync(zeros)],
    ['zstd', 4, repeated],
  ] as const)('refuse a batch in %s that inflates beyond the limit', async (_, codec, compress) => {
    const { client, topic } = await topicWith()
    expect((await client.produce(topic, ['a'], { codec, compress })).errorCode).toBe(Code.messageTooLarge)
    expect((await client.produce(topic, ['b'])).baseOffset).toBe(0)
  })

  const changed = (change: (batch: Buffer) => unknown) => {
    const batch = batchOf(['a', 'b'])
    change(batch)
    return batch
  }

  it.each([
    ['a wrong checksum', changed((batch) => batch[70]!++), Code.corruptMessage],
    ['an older magic', changed((batch) => batch.writeInt8(1, 16)), Code.invalidRecord],
    ['a control record', sealed(changed((batch) => batch.writeInt16BE(32, 21))), Code.invalidRecord],
    ['a wrong count', sealed(changed((batch) => batch.writeInt32BE(1, 57))), Code.invalidRecord],
    ['a record that is cut short', sealed(batchOf(['a', 'b']).subarray(0, -2)), Code.invalidRecord],
    ['two batches', Buffer.concat([batchOf(['a']), batchOf(['b'])]), Code.invalidRecord],
    ['bytes that are not gzip', batchOf(['a'], { codec: 1 }), Code.corruptMessage],
    ['a timestamp of tomorrow', batchOf([{ timestamp: Date.now() + 86_400_000 }]), Code.invalidTimestamp],
    ['more than max.message.bytes', batchOf(['x'.repeat(2 ** 20)]), Code.messageTooLarge],
  ])('refuse %s, and take the other batches of the request', async (_, records, code) => {
    const { client, topic } = await topicWith({}, 2)
    const partitionData = [
      { index: 0, records },
      { index: 1, records: batchOf(['good']) },
      { index: 2, records: batchOf(['none']) },
    ]
    const { responses } = await client.call('Produce', { acks: 1, topicData: [{ name: topic, partitionData }] })
    expect(responses[0]!.partitionResponses.map(({ errorCode }) => errorCode)).toEqual([
      code,
      0,
      Code.unknownTopicOrPartition,
    ])
    expect(await client.readAll(topic)).toEqual([])
  })

  it('store the largest batch as a whole, also in a queue', async () => {
    const { client, topic } = await topicWith()
    const queue = (await mesh().client('n1')).queue(newName())
    await queue.declare()
    await queue.bind(topic)
    expect((await client.produce(topic, numbered(131_072), GZIP)).baseOffset).toBe(0)
    expect((await client.produce(topic, numbered(131_073), GZIP)).errorCode).toBe(Code.messageTooLarge)
    expect((await client.readAll(topic, 131_000)).map(({ value }) => value)).toEqual(numbered(72, 131_000))
    expect((await queue.stats()).ready).toBe(131_072)
  })

  it('keep the order of requests that are sent together, also without acknowledgements', async () => {
    const { client, topic } = await topicWith()
    const produced = numbered(200).map((value, i) => {
      if (i % 2 === 0) return client.produce(topic, [value])
      const topicData = [{ name: topic, partitionData: [{ records: batchOf([value]) }] }]
      return void client.socket.write(encodeRequest('Produce', { acks: 0, topicData }, 9))
    })
    const [end] = await Promise.all([client.offsetAt(topic, -1), ...produced])
    expect(end.offset).toBe(200)
    expect((await client.readAll(topic)).map(({ value }) => value)).toEqual(numbered(200))
  })

  it('give the time of the cluster with LogAppendTime', async () => {
    const { client, topic } = await topicWith({ 'message.timestamp.type': 'LogAppendTime' })
    const { logAppendTimeMs } = await client.produce(topic, [{ timestamp: 5 }])
    expect(logAppendTimeMs).toBeGreaterThan(1e12)
    expect(await client.readAll(topic)).toMatchObject([{ timestamp: logAppendTimeMs, hasAppendTime: true }])
    expect(await client.offsetAt(topic, 6)).toMatchObject({ offset: 0, timestamp: logAppendTimeMs })
  })
})

describe('Fetch', () => {
  it('waits for minBytes', async () => {
    const { client, topic } = await topicWith()
    const producer = await wireClientOf(mesh())
    const fetching = client.fetch(topic, 0, { minBytes: 1_000, maxWaitMs: 600_000 })
    await producer.produce(topic, ['small'])
    await producer.produce(topic, ['x'.repeat(1_000)])
    expect(await fetching).toMatchObject({ highWatermark: 2, next: 2, records: [{ value: 'small' }, { offset: 1 }] })
    expect(await client.fetch(topic, 2, { maxWaitMs: 1 })).toMatchObject({ errorCode: 0, records: [] })
  })

  it('keeps its limits, but always returns the first record', async () => {
    const { client, topic } = await topicWith({}, 2)
    // Batches of three records are converted to single messages.
    for (const partition of [0, 0, 1]) await client.produce(topic, Array(3).fill('x'.repeat(1_000)), { partition })
    expect((await client.fetch(topic, 0, { partitionMaxBytes: 3_500 })).records).toHaveLength(3)
    const partitions = [0, 1].map((partition) => ({ partition, partitionMaxBytes: 2 ** 20 }))
    const { responses } = await client.call('Fetch', { maxBytes: 1, topics: [{ topic, partitions }] })
    expect(responses[0]!.partitions.map(({ records }) => records!.length)).toEqual([1_070, 0])
  })

  it('returns stored batches whole, and the first one even beyond the limit of its partition', async () => {
    const { client, topic } = await topicWith({}, 2)
    for (const partition of [0, 0, 0, 1]) await client.produce(topic, Array(10).fill('x'.repeat(1_000)), { partition })
    expect((await client.fetch(topic, 0, { partitionMaxBytes: 25_000 })).records).toHaveLength(20)
    const partitions = [0, 1].map((partition) => ({ partition, partitionMaxBytes: 1 }))
    const { responses } = await client.call('Fetch', { topics: [{ topic, partitions }] })
    expect(responses[0]!.partitions.map(({ records }) => records!.length)).toEqual([10_151, 0])
  })

  it('refuses offsets outside of the partition, and ends when its topic is deleted', async () => {
    const { client, topic } = await topicWith()
    const admin = await wireClientOf(mesh())
    await client.produce(topic, numbered(5))
    await client.call('DeleteRecords', { topics: [{ name: topic, partitions: [{ offset: 3 }] }] })
    const codes = await Promise.all([2, 3, 5, 6].map(async (offset) => (await client.fetch(topic, offset)).errorCode))
    expect(codes).toEqual([Code.offsetOutOfRange, 0, 0, Code.offsetOutOfRange])
    const waiting = client.fetch(topic, 5, { maxWaitMs: 600_000 })
    await admin.call('DeleteTopics', { topics: [{ name: topic }] })
    expect((await waiting).errorCode).toBe(Code.unknownTopicOrPartition)
  })
})

describe('ListOffsets', () => {
  it.each(['the tail', 'segments', 'a compacted topic'])("finds the producers' timestamps in %s", async (place) => {
    const { client, topic } = await topicWith(place === 'a compacted topic' ? { 'cleanup.policy': 'compact' } : {})
    if (place === 'segments') await sealEarly(topic)
    // They rise on the whole, but not from one record to the next.
    const times = Array.from({ length: 600 }, (_, i) => 1_000 + 10 * i + ((i * 37) % 200))
    const records = times.map((timestamp, i) => ({ timestamp, key: `${i}`, value: 'x'.repeat(200) }))
    for (let i = 0; i < records.length; i += 20) await client.produce(topic, records.slice(i, i + 20))
    for (const wanted of [0, 1_500, 2_345, 4_001, 6_900, 7_000]) {
      const offset = times.findIndex((timestamp) => timestamp >= wanted)
      expect(await client.offsetAt(topic, wanted)).toMatchObject({ offset, timestamp: times[offset] })
    }
    const latest = Math.max(...times)
    expect(await client.offsetAt(topic, -3)).toMatchObject({ offset: times.indexOf(latest), timestamp: latest })
    expect(await client.offsetAt(topic, latest + 1)).toMatchObject({ errorCode: 0, offset: -1 })
  })
})

describe('an idempotent producer', () => {
  it('gets the first offset again for its last five batches, at any connection', async () => {
    const { client, topic } = await topicWith()
    const producer = await client.call('InitProducerId', { transactionalId: null })
    const send = async (sequence: number, own = producer) => {
      const { errorCode, baseOffset } = await (await wireClientOf(mesh())).produce(topic, ['a', 'b'], {
        producer: own,
        sequence,
      })
      return errorCode === 0 ? baseOffset : -errorCode
    }
    expect(await send(2)).toBe(-Code.notEnoughReplicas)
    for (let sequence = 0; sequence < 12; sequence += 2) expect(await send(sequence)).toBe(sequence)
    expect([await send(2), await send(10)]).toEqual([2, 10])
    expect([await send(0), await send(14)]).toEqual([-Code.outOfOrderSequenceNumber, -Code.outOfOrderSequenceNumber])
    const bumped = { ...producer, producerEpoch: 1 }
    expect([await send(12, bumped), await send(0, bumped), await send(12)]).toEqual([
      -Code.outOfOrderSequenceNumber,
      12,
      -Code.invalidProducerEpoch,
    ])
  })

  it('goes on with its sequence in a topic that was created again', async () => {
    const { client, topic } = await topicWith()
    const producer = await client.call('InitProducerId', { transactionalId: null })
    await client.produce(topic, ['old'], { producer })
    await client.call('DeleteTopics', { topics: [{ name: topic }] })
    await client.createTopic(topic)
    expect(await client.produce(topic, ['new'], { producer, sequence: 1 })).toMatchObject({
      errorCode: 0,
      baseOffset: 0,
    })
  })
})
