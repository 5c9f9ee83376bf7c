/** Turns the messages of a link's source into appends for its destination. */
import { MeshError } from '../../wire/errors.ts'
import type { OutgoingDelivery } from '../../wire/frames/deliver.ts'
import { withCreationTime } from '../../wire/message/kafka-properties.ts'
import { withProperties } from '../../wire/message/message.ts'
import { encodeName } from '../../wire/model/name-escape.ts'
import { topicProblem } from '../../wire/model/names.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import { checkSize } from '../message/encode.ts'
import type { Packed } from '../publish/pending-items.ts'
import type { FilterResult } from './cycle-filter.ts'
import { hopOf } from './hops.ts'
import { type EndState, streamIdOf } from './link-end.ts'

/** Returns undefined if the message is filtered out. Throws MeshError if the message cannot be copied. */
export function copyOf(
  result: FilterResult,
  from: EndState,
  to: EndState,
  linkSource: string,
  refillsBelow: readonly number[] = [],
): Packed | undefined {
  const { message, decoded, isFiltered, returnsTo } = result
  if (decoded instanceof Error)
    throw new MeshError('Validation', `the message cannot be decoded: ${decoded.message}`, { cause: decoded })
  if (isFiltered) return undefined
  const { partition, row } = message
  const { body, properties, hops } = decoded
  const marked = { ...properties, via: [...hops, hopOf(message, from, streamIdOf(to.identity))] }
  if (marked.kafka instanceof Uint8Array) marked.kafka = withCreationTime(marked.kafka, row.wallMs)
  const bytes = withProperties(body, marked)
  bytes[0] = bytes[0]! | row.message[0]!
  checkSize(bytes)
  const refills = message.offset < (refillsBelow[partition] ?? 0)
  const attributes = {
    stream: to.stream,
    partition,
    key: row.key,
    priority: row.priority,
    streamId: streamIdOf(to.identity),
    linkSource,
    skipsBindings: refills || returnsTo ? 1 : undefined,
  }
  return { destination: topicOf(row, from.stream, to.stream), bytes, attributes }
}

/**
 * Returns the topic for a link's copy of a message. Kafka, Redis and AMQP use the stream's name as the topic, so the
 * source stream's name is replaced by the destination's. An AMQP routing key that is not a valid topic is escaped. If
 * it is still invalid, the destination's name is used.
 */
export function topicOf({ topic }: OutgoingDelivery, stream: string, into: string): string {
  if (topic === stream) return into
  if (topicProblem(topic) === undefined) return topic
  const escaped = encodeName(topic)
  return topicProblem(escaped) === undefined ? escaped : into
}

export function matchesAny(patterns: readonly string[], topic: string): boolean {
  return patterns.some((pattern) => topicMatches(pattern, topic))
}
