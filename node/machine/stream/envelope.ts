/** The metadata that a stream stores with a message. All messages of a range (see tail.ts) share one envelope. */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { deliveredDestination, exchangeDestination } from '../../../wire/model/destination.ts'
import { idAtTime } from '../../../wire/redis/entry-id.ts'
import {
  DECODED_SIZE_BYTES,
  ID_BYTES,
  MESSAGE_HEADER_BYTES,
  PREVIOUS_BYTES,
  RECORD_HEADER_BYTES,
} from '../base/segment.ts'

export interface Envelope {
  readonly topic: string
  readonly exchange: string | undefined
  readonly key: string | undefined
  readonly priority: number | undefined
  /** A message's Redis stream id minus its offset. Stored only in streams that a Redis command has changed. */
  readonly idBase?: bigint | undefined
  /**
   * Set if the range is a stored batch (ADR 43): the approximate size of its messages when they are decoded. Their keys
   * are inside the batch, so `key` is undefined.
   */
  readonly decodedBytes?: number | undefined
  /** Marks offsets whose messages compaction has removed. Used only to migrate old compacted streams to segments. */
  readonly isGap?: true
}

/**
 * Returns the Redis stream id of the message at `offset`. If the range has no stored ids (`idBase`), the id is derived
 * from the storage time and the offset.
 */
export function idAt(range: { readonly envelope: Envelope; readonly wallMs: number }, offset: number): bigint {
  return (range.envelope.idBase ?? idAtTime(range.wallMs)) + BigInt(offset)
}

export function envelopeOf(published: PublishFrame, i: number): Envelope {
  const { topic, exchange } = deliveredDestination(published.topic(published.topicNumber(i)))
  return { topic, exchange, key: published.keyOf(i), priority: published.priorityOf(i) }
}

/**
 * Rebuilds the destination to which a stream message was published, so that deliveries show the original topic and
 * exchange.
 */
export function envelopeDestination({ topic, exchange }: Envelope): string {
  return exchange === undefined ? topic : exchangeDestination({ exchange, keys: [topic] })
}

export function isSameEnvelope(a: Envelope, b: Envelope): boolean {
  if (a === b) return true
  if (a.isGap !== b.isGap) return false
  const isRoutedAlike = a.key === b.key && a.topic === b.topic && a.exchange === b.exchange
  return isRoutedAlike && a.priority === b.priority && a.idBase === b.idBase && a.decodedBytes === b.decodedBytes
}

/** Returns how many bytes the range gains when it is decoded. That is 0 unless it is a stored batch. */
export function expansionOf({ envelope, bytes }: { readonly envelope: Envelope; readonly bytes: number }): number {
  return Math.max(0, (envelope.decodedBytes ?? 0) - bytes)
}

/** Returns the size of the segment record for `count` messages with a total size of `bytes`. */
export function recordBytesOf(
  { topic, exchange = '', key = '', idBase, decodedBytes, isGap }: Envelope,
  count: number,
  bytes: number,
  previous?: number,
): number {
  if (isGap) return RECORD_HEADER_BYTES
  const texts = utf8Length(topic) + utf8Length(exchange) + utf8Length(key)
  const optional = (previous === undefined ? 0 : PREVIOUS_BYTES) + (idBase === undefined ? 0 : ID_BYTES)
  const sizes = decodedBytes === undefined ? MESSAGE_HEADER_BYTES * count : DECODED_SIZE_BYTES
  return RECORD_HEADER_BYTES + texts + optional + sizes + bytes
}

/** The string was decoded from UTF-8, so it has no unpaired surrogates. */
function utf8Length(text: string): number {
  let length = text.length
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    if (unit >= 0x80) length += unit < 0x800 || (unit & 0xf800) === 0xd800 ? 1 : 2
  }
  return length
}
