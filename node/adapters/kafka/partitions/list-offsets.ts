/** ListOffsets: the first and last offset of a partition, or the first record at or after a timestamp. */
import type { StreamMetadata } from '../../../../wire/model/stream.ts'
import { systemClock } from '../../../base/clock.ts'
import { nextTurn, TimeSlice } from '../../../base/time-slice.ts'
import { attempt, Code, KafkaError } from '../errors.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { findStream } from '../topics/names.ts'
import { offsetsOf, READ_COMMITTED, readErrors, visitPage } from './records.ts'

const Special = { latest: -1, earliest: -2, latestTimestamp: -3 } as const
const LATEST_TIMESTAMP_FROM_VERSION = 7
const PAGE_BYTES = 128 * 1024

interface Found {
  readonly offset?: number
  readonly timestamp?: number
}

export const listOffsets: Handler<'ListOffsets'> = async ({ topics, isolationLevel }, context) => {
  const seen = new Map<string, number>()
  const keyOf = (topic: string, partition: number) => `${partition} ${topic}`
  for (const { name, partitions } of topics) {
    for (const { partitionIndex } of partitions)
      seen.set(keyOf(name, partitionIndex), (seen.get(keyOf(name, partitionIndex)) ?? 0) + 1)
  }
  const find = async (topic: string, partition: number, timestamp: number): Promise<Found> => {
    if (seen.get(keyOf(topic, partition))! > 1)
      throw new KafkaError(Code.invalidRequest, 'the request names the partition twice')
    if (timestamp < (context.version < LATEST_TIMESTAMP_FROM_VERSION ? Special.earliest : Special.latestTimestamp)) {
      throw new KafkaError(Code.unsupportedVersion, `this version has no timestamp ${timestamp}`)
    }
    await context.catchUp()
    const stream = await findStream(context, topic, partition)
    const { first, stable, next } = offsetsOf(context, stream, partition)
    const end = isolationLevel === READ_COMMITTED ? stable : next
    if (timestamp === Special.earliest || timestamp === Special.latest)
      return { offset: timestamp === Special.latest ? end : first }
    if (timestamp >= 0) return await search(context, stream, partition, timestamp, end, false)
    const boundMs = Math.floor(await context.view.latestTimestamp(stream.name, partition))
    const found = await search(context, stream, partition, boundMs, end, false)
    // The record with the highest timestamp may have been removed. Then scan the partition for the highest remaining
    // one.
    return found.offset === undefined ? await search(context, stream, partition, 0, end, true) : found
  }
  const answers = []
  const slice = new TimeSlice(systemClock)
  for (const { name, partitions } of topics) {
    const results = []
    for (const { partitionIndex, timestamp } of partitions) {
      // Retention may remove records during the search. NOT_LEADER_OR_FOLLOWER makes the client repeat the request.
      const errors = { ...readErrors, OffsetGone: Code.notLeaderOrFollower }
      results.push({ partitionIndex, ...(await attempt(() => find(name, partitionIndex, timestamp), errors)) })
      if (!slice.isOver) continue
      await nextTurn(systemClock)
      slice.begin()
    }
    answers.push({ name, partitions: results })
  }
  return { topics: answers }
}

/**
 * Finds the first record below `end` whose timestamp is at least `timestampMs`. With `wantsLatest`, finds the first
 * record with the highest timestamp instead.
 */
async function search(
  context: RequestContext,
  { name: stream, id: streamId }: StreamMetadata,
  partition: number,
  timestampMs: number,
  end: number,
  wantsLatest: boolean,
): Promise<Found> {
  let found: Found = {}
  const record = (offset: number, { timestampMs: timestamp }: { readonly timestampMs: number }) => {
    if (timestamp >= timestampMs && timestamp > (found.timestamp ?? -1)) found = { offset, timestamp }
    return wantsLatest || found.offset === undefined
  }
  const source = { stream, streamId, partition, end, bytesMax: PAGE_BYTES, withAborted: true }
  let page = { offset: await context.view.findTimestamp(stream, partition, timestampMs), isStopped: false }
  while (page.offset < end && !page.isStopped && !context.signal.aborted) {
    page = await visitPage(context, { ...source, offset: page.offset }, { record })
  }
  if (context.signal.aborted) throw new KafkaError(Code.notLeaderOrFollower, 'the node stops')
  return found
}
