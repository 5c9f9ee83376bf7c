/**
 * Turns the messages of a link's source into appends for its destination. Each copy gets the property `via`, which
 * lists the clusters that the message has left. It is not a header, so consumers see the publisher's headers unchanged.
 */
import { MeshError } from '../../wire/errors.ts'
import { decodeDeliverFrame, type OutgoingDelivery } from '../../wire/frames/deliver.ts'
import { decodeMessage, type MessageProperties, withProperties } from '../../wire/message/message.ts'
import { isForgotten } from '../../wire/model/links/term-history.ts'
import { encodeName } from '../../wire/model/name-escape.ts'
import { topicProblem } from '../../wire/model/names.ts'
import type { StreamPage } from '../../wire/model/stream.ts'
import { checkSize } from '../message/encode.ts'
import type { Packed } from '../publish/pending-items.ts'
import { type EndState, isSameTerm } from './link-end.ts'

/** Where and when a message was stored before a link copied it. */
type Hop = readonly [cluster: string, stream: string, termFirstMs: number, wallMs: number]
type Properties = MessageProperties & { readonly via?: readonly Hop[] }

export interface SourceMessage {
  readonly partition: number
  readonly offset: number
  readonly row: OutgoingDelivery
}

export function sourceMessagesOf({ messages, ranges }: StreamPage): SourceMessage[] {
  const rows = messages === undefined ? [] : decodeDeliverFrame(messages).deliveries
  const all: SourceMessage[] = []
  for (const [partition, first, count] of ranges) {
    for (let i = 0; i < count; i++) all.push({ partition, offset: first + i, row: rows[all.length]! })
  }
  return all
}

/** Returns undefined if the message must not be copied. Throws a MeshError if it cannot be. */
export function copyOf(
  { partition, row }: SourceMessage,
  from: EndState,
  to: EndState,
  maxHops: number,
): Packed | undefined {
  const { message, key, priority, wallMs } = row
  const { body, properties } = decode(message)
  const hops = Array.isArray(properties?.via) ? (properties.via.filter(Array.isArray) as unknown as Hop[]) : []
  if (hops.length >= maxHops || hops.some((hop) => wouldReturn(hop, from, to))) return undefined
  const term = from.terms.findLast(({ firstMs, lastMs }) => firstMs <= wallMs && wallMs <= lastMs) ?? from.terms[0]!
  const hop: Hop = [from.cluster, from.identity, term.firstMs, Math.min(wallMs, term.lastMs)]
  const marked: Properties = { ...properties, via: [...hops, hop] }
  const bytes = withProperties(body, marked)
  bytes[0] = bytes[0]! | message[0]!
  checkSize(bytes)
  return { destination: topicOf(row, from, to), bytes, attributes: { stream: to.stream, partition, key, priority } }
}

/**
 * Whether the destination has had the message. A restored cluster has had only the messages of its original that were
 * stored before the backup. Within one cluster, only the link's two streams count.
 */
function wouldReturn([cluster, stream, termFirstMs, wallMs]: Hop, from: EndState, to: EndState): boolean {
  if (cluster !== to.cluster) return false
  if (isSameTerm(from, to)) return stream === to.identity || stream === from.identity
  const term = to.terms.findLast(({ firstMs }) => firstMs === termFirstMs)
  return term === undefined ? isForgotten(to.terms, termFirstMs) : wallMs <= term.lastMs
}

/**
 * Kafka, Redis and AMQP write to a stream under its own name, so that topic becomes the name of the destination. A
 * routing key of AMQP need not be a valid topic.
 */
function topicOf({ topic }: OutgoingDelivery, from: EndState, to: EndState): string {
  if (topic === from.stream) return to.stream
  if (topicProblem(topic) === undefined) return topic
  const escaped = encodeName(topic)
  return topicProblem(escaped) === undefined ? escaped : to.stream
}

function decode(message: Uint8Array): { readonly body: Uint8Array; readonly properties: Properties | undefined } {
  try {
    return decodeMessage(message)
  } catch (cause) {
    throw new MeshError('Validation', `the message cannot be decoded: ${(cause as Error).message}`, { cause })
  }
}
