/** Steps that read and shorten partitions. */

import { type FetchedRecord, openBatches } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { NO_UUID } from '../../../node/adapters/kafka/codec/types.ts'
import type { Side } from './side.ts'
import { byPlace, byTopic, drawPlace, kind, placeOf, rarely, some } from './step.ts'

const HEADER_BYTES = 61
const Attribute = { transactional: 16, control: 32 } as const
/** The brokers' clocks stay within this time before `baseMs`. */
const CLOCK_MS = 3_600_000

export const CLOCK_TIME = "a time of the broker's clock"

function timeOf({ baseMs }: Side, timestamp: number): number | string {
  if (timestamp === -1) return 'none'
  return timestamp < baseMs && timestamp > baseMs - CLOCK_MS ? CLOCK_TIME : timestamp - baseMs
}

/** After DeleteRecords has cut a batch of an open transaction, Kafka's stable offset lies below this one. */
async function earliestOf(side: Side, place: string): Promise<number> {
  const { name, partitionIndex: partition } = placeOf(side, place)
  return (await (await side.client()).offsetAt(name, -2, { partition })).offset
}

/** Reads up to the end, as a consumer does. The brokers may cut the records into batches and responses as they like. */
export const fetch = kind(
  'Fetch',
  (random) => ({
    place: drawPlace(random),
    offset: random.pick<number | 'first'>(['first', 'first', random.below(4), random.below(14) - 1]),
    isolationLevel: random.below(2),
    partitionMaxBytes: rarely(random, undefined, 0, 1, 200),
    maxBytes: rarely(random, undefined, 0, 200),
  }),
  readPartition,
)

interface Read {
  readonly place: string
  readonly offset: number | 'first'
  readonly isolationLevel: number
  readonly partitionMaxBytes?: number | undefined
  readonly maxBytes?: number | undefined
}

export async function readPartition(side: Side, read: Read, version?: number) {
  const { place, offset, isolationLevel, partitionMaxBytes = 2 ** 20, maxBytes = 2 ** 20 } = read
  const { name: topic, partitionIndex: partition } = placeOf(side, place)
  const earliest = await earliestOf(side, place)
  let position = offset === 'first' ? earliest : offset
  const records: [offset: number, ...fields: unknown[]][] = []
  const topicId = (version ?? 0) >= 13 ? await topicIdOf(side, topic) : NO_UUID
  for (;;) {
    const topics = [{ topic, topicId, partitions: [{ partition, fetchOffset: position, partitionMaxBytes }] }]
    const response = await side.call('Fetch', { isolationLevel, maxBytes, topics }, version)
    const answer = response.responses[0]!.partitions[0]!
    if (answer.errorCode !== 0) return answer.errorCode
    const { kept, next } = consume(answer.records ?? Buffer.alloc(0), answer.abortedTransactions ?? [])
    for (const { offset, key, value, headers, timestamp, hasAppendTime } of kept) {
      if (offset >= position) records.push([offset, key, value, headers, timeOf(side, timestamp), hasAppendTime])
    }
    const { logStartOffset: first, lastStableOffset: stable, highWatermark: end } = answer
    if (next <= position) return { first, stable: Math.max(stable, earliest), end, position, records }
    position = next
  }
}

/** Returns an id that no topic has if the topic does not exist. */
async function topicIdOf(side: Side, name: string): Promise<string> {
  const [found] = (await side.call('Metadata', { topics: [{ name }], allowAutoTopicCreation: false })).topics
  return found!.errorCode === 0 ? found!.topicId : 'a'.repeat(32)
}

/** Drops markers, the batches of aborted transactions, and a batch that is cut short. */
function consume(bytes: Buffer, aborted: readonly { producerId: number; firstOffset: number }[]) {
  const kept: FetchedRecord[] = []
  let [ahead, next] = [aborted, -1]
  for (let rest = bytes; rest.length >= HEADER_BYTES && rest.length >= 12 + rest.readInt32BE(8);) {
    const batch = rest.subarray(0, 12 + rest.readInt32BE(8))
    rest = rest.subarray(batch.length)
    const [attributes, producer] = [batch.readInt16BE(21), Number(batch.readBigInt64BE(43))]
    const opened = openBatches(batch)
    next = opened.next!
    const begun = ahead.filter(({ producerId, firstOffset }) => producerId === producer && firstOffset < next)
    if (attributes & Attribute.control) ahead = ahead.filter((each) => !begun.includes(each))
    else if (begun.length === 0 || !(attributes & Attribute.transactional)) kept.push(...opened.records)
  }
  return { kept, next }
}

const SPECIAL_TIMES = { latest: -1, earliest: -2, latestTimestamp: -3, unknown: -9, zero: 0 } as const

export const listOffsets = kind(
  'ListOffsets',
  (random) => ({
    place: drawPlace(random),
    at: random.chance(0.5)
      ? random.below(22)
      : random.pick(Object.keys(SPECIAL_TIMES) as (keyof typeof SPECIAL_TIMES)[]),
    isolationLevel: random.below(2),
    twice: random.chance(0.03) || undefined,
  }),
  async (side, { place, at, isolationLevel, twice }, version) => {
    const timestamp = typeof at === 'number' ? side.baseMs + at : SPECIAL_TIMES[at]
    const topics = byTopic(side, twice ? [place, place] : [place], (partitionIndex) => ({ partitionIndex, timestamp }))
    const response = await side.call('ListOffsets', { replicaId: -1, isolationLevel, topics }, version)
    const found = response.topics[0]!.partitions[0]!
    const offset = at === 'latest' ? Math.max(found.offset, await earliestOf(side, place)) : found.offset
    return found.errorCode || { offset, at: timeOf(side, found.timestamp) }
  },
)

export const deleteRecords = kind(
  'DeleteRecords',
  (random) => ({
    places: [...new Set(some(random, 2, () => drawPlace(random)))],
    offset: rarely(random, random.below(6), -1, -2, 100),
  }),
  async (side, { places, offset }, version) => {
    const topics = byTopic(side, places, (partitionIndex) => ({ partitionIndex, offset }))
    const response = await side.call('DeleteRecords', { topics, timeoutMs: 60_000 }, version)
    return byPlace(side, response.topics, ({ errorCode, lowWatermark }) => errorCode || { lowWatermark })
  },
)
