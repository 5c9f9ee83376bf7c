import { describe, expect, it } from 'vitest'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { eventually } from '../../support/eventually.ts'
import { newName, useCluster, wireClientOf } from './cluster.ts'
import { producerOf } from './producer.ts'

const mesh = useCluster()
const COMMITTED = { isolationLevel: 1 }

async function setUp(configs: Record<string, string> = {}) {
  const [client, topic] = [await wireClientOf(mesh()), newName()]
  await client.createTopic(topic, 1, configs)
  const values = async (options = {}) => (await client.readAll(topic, 0, options)).map(({ value }) => value)
  return { client, topic, values, producer: await producerOf(client) }
}

describe('a transaction', () => {
  it('hides its records and all later ones until it ends, and its end takes an offset', async () => {
    const { client, topic, values, producer } = await setUp()
    await producer.send(topic, 'aborted')
    await producer.end(false)
    await producer.send(topic, 'committed')
    await client.produce(topic, ['plain'])
    expect(await values()).toEqual(['aborted', 'committed', 'plain'])
    expect(await client.fetch(topic, 0, COMMITTED)).toMatchObject({
      records: [],
      markers: [1],
      lastStableOffset: 2,
      highWatermark: 4,
    })
    expect((await client.offsetAt(topic, -1, COMMITTED)).offset).toBe(2)
    const waiting = (await wireClientOf(mesh())).fetch(topic, 2, { ...COMMITTED, maxWaitMs: 600_000 })
    expect(await producer.end(true)).toBe(0)
    expect(await waiting).toMatchObject({ records: [{ offset: 2 }, { offset: 3 }], markers: [4], next: 5 })
    expect([await producer.end(true), await producer.end(false)]).toEqual([0, Code.invalidTxnState])
  })

  it.each(['the tail', 'segments'])(
    'reaches readers, groups, queues and other streams only if it commits: %s',
    async (place) => {
      const { client, topic, values, producer } = await setUp()
      const sdk = await mesh().client('n1')
      const [stream, copy, queue] = [sdk.stream(topic), sdk.stream(newName()), sdk.queue(newName())]
      if (place === 'segments') await stream.declare({ retention: 'forever', segmentBytes: 16 * 1024 })
      await copy.declare({ retention: 'forever', bind: [topic] })
      await queue.declare()
      await queue.bind(topic)
      const [other, padding] = [await producerOf(client), ' '.repeat(500)]
      const wanted: string[] = []
      for (let i = 0; i < 30; i++) {
        await other.send(topic, `aborted${padding}`)
        await producer.send(topic, `${i}${padding}`)
        await Promise.all([producer.end(true), other.end(false)])
        wanted.push(`${i}${padding}`)
      }
      await other.send(topic, 'open')
      const textOf = ({ body }: { body: unknown }) => Buffer.from(body as Uint8Array).toString()
      const read = async (from: typeof stream) => {
        const texts: string[] = []
        for await (const message of from.read({ follow: false })) texts.push(textOf(message))
        return texts
      }
      const drain = async (from: Pick<typeof queue, 'receive'>) => {
        const texts: string[] = []
        while (texts.length < wanted.length)
          texts.push(...(await from.receive({ max: 100, waitMs: 60_000 })).map(textOf))
        return [...texts, ...(await from.receive({ max: 100, waitMs: 0 })).map(textOf)]
      }
      const group = stream.group('all')
      await group.declare({ start: 'first' })
      expect(await values(COMMITTED)).toEqual(wanted)
      for (const texts of [await drain(queue), await drain(group), await read(stream), await read(copy)])
        expect(texts).toEqual(wanted)
      const metrics = await (await fetch(`${mesh().url('n1').replace('ws:', 'http:')}/metrics`)).text()
      expect(metrics).toMatch(/^meshmq_stream_segments_with_loss(\{.*\})? 0$/m)
    },
  )

  it('reaches a reader of new messages whole, if it is open when the reader starts', async () => {
    const { topic, producer } = await setUp()
    await producer.send(topic, 'first half')
    const reader = (await mesh().client('n1')).stream(topic).read({ from: 'new' })
    await reader.position()
    await producer.send(topic, 'second half')
    await producer.end(true)
    for await (const { offset } of reader) return expect(offset).toBe(0)
  })

  it('replaces the value of a key in a compacted topic only at its commit', async () => {
    const { client, topic, producer } = await setUp({ 'cleanup.policy': 'compact' })
    const stream = (await mesh().client('n1')).stream(topic)
    const table = async () => {
      const rows: string[] = []
      for await (const { key, body } of stream.read({ follow: false }))
        rows.push(`${key}=${Buffer.from(body as Uint8Array)}`)
      return rows
    }
    await client.produce(topic, [
      { key: 'a', value: '1' },
      { key: 'b', value: '1' },
    ])
    await producer.send(topic, { key: 'a', value: '2' }, { key: 'b' })
    expect(await table()).toEqual(['a=1', 'b=1'])
    await producer.end(false)
    expect(await table()).toEqual(['a=1', 'b=1'])
    await producer.send(topic, { key: 'a', value: '3' }, { key: 'b' })
    await producer.end(true)
    expect(await table()).toEqual(['a=3'])
    expect((await client.readAll(topic, 2, COMMITTED)).map(({ offset, value }) => [offset, value])).toEqual([
      [5, '3'],
      [6, null],
    ])
  })

  it('is aborted by a new producer with its id, which fences the old one', async () => {
    const { client, topic, values, producer } = await setUp()
    await producer.send(topic, 'old')
    const successor = await producerOf(client, producer.transactionalId)
    expect(successor).toMatchObject({ producerId: producer.producerId, producerEpoch: 1 })
    const codes = [await producer.produce(topic, ['late']), await producer.add(topic), await producer.end(true)]
    expect(codes).toEqual([Code.invalidProducerEpoch, Code.producerFenced, Code.producerFenced])
    await successor.send(topic, 'new')
    await successor.end(true)
    expect(await values(COMMITTED)).toEqual(['new'])
  })

  it('commits its offsets together with its records, and makes a consumer wait for them', async () => {
    const { client, topic: name, producer } = await setUp()
    const { transactionalId, producerId, producerEpoch } = producer
    const ids = { transactionalId, producerId, producerEpoch, groupId: newName() }
    const commit = async (committedOffset: number) => {
      const { topics } = await client.call('TxnOffsetCommit', {
        ...ids,
        topics: [{ name, partitions: [{ committedOffset }] }],
      })
      return topics[0]!.partitions[0]!.errorCode
    }
    const committed = async (requireStable: boolean) => {
      const { topics } = await client.call(
        'OffsetFetch',
        { ...ids, requireStable, topics: [{ name, partitionIndexes: [0] }] },
        7,
      )
      return topics[0]!.partitions.map(({ committedOffset, errorCode }) => [committedOffset, errorCode])[0]
    }
    expect(await commit(1)).toBe(Code.invalidTxnState)
    for (const [offset, before, isCommitted] of [
      [5, -1, true],
      [9, 5, false],
    ] as const) {
      await client.call('AddOffsetsToTxn', ids)
      expect(await commit(offset)).toBe(0)
      expect([await committed(false), await committed(true)]).toEqual([
        [before, 0],
        [-1, Code.unstableOffsetCommit],
      ])
      await producer.end(isCommitted)
      expect(await committed(true)).toEqual([5, 0])
    }
  })

  it('is aborted at its timeout', async () => {
    const { client, topic } = await setUp()
    const producer = await producerOf(client, newName(), 1)
    await producer.add(topic)
    await eventually(async () => (await client.offsetAt(topic, -1, COMMITTED)).offset === 1)
    expect(await producer.end(true)).toBe(Code.producerFenced)
  })

  it('takes no batch for a partition that it has not added, or after its end', async () => {
    const { topic, values, producer } = await setUp()
    expect(await producer.produce(topic, ['early'])).toBe(Code.invalidTxnState)
    expect(await producer.add('missing')).toBe(Code.unknownTopicOrPartition)
    await producer.send(topic, 'a')
    await producer.end(true)
    expect(await producer.produce(topic, ['late'])).toBe(Code.invalidTxnState)
    expect(await values()).toEqual(['a'])
  })
})
