/** Fetch sessions (KIP-227), and what a connection remembers between full requests. */
import { expect, it } from 'vitest'
import { openBatches, type WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { newName, useCluster, wireClientOf } from './cluster.ts'
import { producerOf } from './producer.ts'

const mesh = useCluster()

/** A consumer of one topic that counts the epochs of its session. */
class Fetcher {
  sessionId = 0
  sessionEpoch = 0
  readonly client: WireClient
  readonly topic: string

  constructor(client: WireClient, topic: string) {
    this.client = client
    this.topic = topic
  }

  /** Returns the error code of the response, or for each partition its error code or its end and values. */
  async fetch(offsets: Record<number, number> = {}, more: object = {}, forgotten: number[] = []) {
    const { topic, sessionId, sessionEpoch } = this
    const partitions = Object.entries(offsets).map(([partition, fetchOffset]) => {
      return { partition: Number(partition), fetchOffset, partitionMaxBytes: 10_000 }
    })
    const lists = { topics: [{ topic, partitions }], forgottenTopicsData: [{ topic, partitions: forgotten }] }
    const response = await this.client.call('Fetch', { sessionId, sessionEpoch, minBytes: 1, ...lists, ...more })
    if (response.errorCode !== 0) return response.errorCode
    this.sessionId = response.sessionId
    this.sessionEpoch = response.sessionId === 0 ? 0 : sessionEpoch + 1
    const rows = response.responses.flatMap((each) => each.partitions)
    return Object.fromEntries(
      rows.map(({ partitionIndex, errorCode, highWatermark, records }) => [
        partitionIndex,
        errorCode || [highWatermark, ...openBatches(records!).records.map(({ value }) => value)],
      ]),
    )
  }
}

const WAIT = { maxWaitMs: 30_000 }
const NO_SESSION = { sessionEpoch: -1 }

async function setUp() {
  const [writer, topic] = [await wireClientOf(mesh()), newName()]
  await writer.createTopic(topic, 3)
  const send = (partition: number, value: string) => writer.produce(topic, [value], { partition })
  return { writer, topic, send, fetcher: new Fetcher(await wireClientOf(mesh()), topic) }
}

it('A session answers only for partitions that have changed, and repeats records until the offset moves', async () => {
  const { send, fetcher } = await setUp()
  expect(await fetcher.fetch({ 0: 0, 1: 0 })).toEqual({ 0: [0], 1: [0] })
  expect(fetcher.sessionId).toBeGreaterThan(0)
  expect(await fetcher.fetch()).toEqual({})
  await send(1, 'a')
  expect([await fetcher.fetch(), await fetcher.fetch()]).toEqual([{ 1: [1, 'a'] }, { 1: [1, 'a'] }])
  expect(await fetcher.fetch({ 1: 1, 2: 0 })).toEqual({ 2: [0] })
  for (const partition of [0, 1, 2, 0]) {
    const waiting = fetcher.fetch({}, WAIT)
    const { baseOffset } = await send(partition, 'b')
    expect(await waiting).toEqual({ [partition]: [baseOffset + 1, 'b'] })
    expect(await fetcher.fetch({ [partition]: baseOffset + 1 })).toEqual({})
  }
})

it('A session leaves out forgotten partitions, and those that a full request has not named', async () => {
  const { send, fetcher } = await setUp()
  await fetcher.fetch({ 0: 0, 1: 0, 2: 0 })
  expect(await fetcher.fetch({ 0: 0, 1: 0 }, { sessionEpoch: 0 })).toEqual({ 0: [0], 1: [0] })
  fetcher.sessionEpoch = 1
  for (const partition of [0, 1, 2]) await send(partition, 'a')
  expect(await fetcher.fetch({}, {}, [1])).toEqual({ 0: [1, 'a'] })
  expect(await fetcher.fetch({ 1: 0 }, {}, [0])).toEqual({ 1: [1, 'a'] })
})

it('The partitions of a session take turns when a response has room for only one', async () => {
  const { send, fetcher } = await setUp()
  await fetcher.fetch({ 0: 0, 1: 0, 2: 0 })
  for (const partition of [0, 1, 2, 0, 1, 2]) await send(partition, 'x'.repeat(1_000))
  const served: number[] = []
  for (let moved = {}; served.length < 6;) {
    const rows = Object.entries(await fetcher.fetch(moved, { maxBytes: 1_500 }))
    const partition = Number(rows.find(([, row]) => (row as unknown[]).length > 1)![0])
    served.push(partition)
    moved = { [partition]: served.filter((each) => each === partition).length }
  }
  expect(served).toEqual([0, 1, 2, 0, 1, 2])
})

it('A session with read_committed gets the records of a transaction when it commits', async () => {
  const { writer, topic, fetcher } = await setUp()
  const [producer, committed] = [await producerOf(writer), { isolationLevel: 1 }]
  await fetcher.fetch({ 0: 0, 1: 0 }, committed)
  await producer.send(topic, 'a')
  expect(await fetcher.fetch({}, committed)).toEqual({ 0: [1] })
  const waiting = fetcher.fetch({}, { ...committed, ...WAIT })
  await producer.end(true)
  expect(await waiting).toEqual({ 0: [2, 'a'] })
})

it('A request with a wrong id or epoch is refused, and so is one after the client has closed its session', async () => {
  const { topic, fetcher } = await setUp()
  await fetcher.fetch({ 0: 0 })
  const { sessionId } = fetcher
  const other = new Fetcher(await wireClientOf(mesh()), topic)
  expect(await other.fetch({}, { sessionId, sessionEpoch: 1 })).toBe(Code.fetchSessionIdNotFound)
  expect(await fetcher.fetch({}, { sessionEpoch: 2 })).toBe(Code.invalidFetchSessionEpoch)
  expect(await fetcher.fetch()).toEqual({})
  expect([await fetcher.fetch({ 1: 0 }, NO_SESSION), fetcher.sessionId]).toEqual([{ 1: [0] }, 0])
  expect(await fetcher.fetch({}, { sessionId, sessionEpoch: 2 })).toBe(Code.fetchSessionIdNotFound)
})

it('An error of a partition ends the session', async () => {
  const { writer, topic, fetcher } = await setUp()
  await fetcher.fetch({ 0: 0 })
  expect([await fetcher.fetch({ 1: 5 }), fetcher.sessionId]).toEqual([{ 1: Code.offsetOutOfRange }, 0])
  await fetcher.fetch({ 0: 0 })
  const waiting = fetcher.fetch({}, WAIT)
  await writer.call('DeleteTopics', { topics: [{ name: topic }] })
  expect([await waiting, fetcher.sessionId]).toEqual([{ 0: Code.unknownTopicOrPartition }, 0])
})

it('A full request reads a topic that was created again since the last one, and a session does not', async () => {
  const { writer, topic, send, fetcher } = await setUp()
  const withSession = new Fetcher(await wireClientOf(mesh()), topic)
  await Promise.all([fetcher.fetch({ 0: 0 }, NO_SESSION), withSession.fetch({ 0: 0 })])
  await writer.call('DeleteTopics', { topics: [{ name: topic }] })
  await writer.createTopic(topic, 5)
  await send(4, 'new')
  expect(await fetcher.fetch({ 0: 0, 4: 0 }, NO_SESSION)).toEqual({ 0: [0], 4: [1, 'new'] })
  expect(await withSession.fetch()).toEqual({ 0: Code.unknownTopicOrPartition })
})
