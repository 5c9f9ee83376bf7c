/** Decides which key a message of a compacted stream replaces, and whether it deletes that key. */
import { bodyOffsetOf } from '../../../wire/message/raw-message.ts'
import { Tag } from '../../../wire/values/tokens.ts'
import type { CleaningView } from '../../machine/index.ts'
import { isKafkaMessage, messageKeyOf, recordKeyOf } from '../../record-batches/message.ts'
import { decodeBatch } from '../../record-batches/stored-batch.ts'
import type { StoredRange } from '../record.ts'

export interface KeyedMessage {
  readonly offset: number
  /** The key by which the message is compacted. Undefined if it replaces no other message, and is never replaced. */
  readonly key: string | undefined
  readonly isTombstone: boolean
}

/**
 * Returns the key by which a message is compacted. Two messages have the same key only if Kafka's consumers see the
 * same key for both.
 *
 * If a message from another protocol has no key, its topic serves as the key, unless the message was stored before
 * compaction was enabled. A null value deletes its key only in the Kafka topic that it was produced to, and not in
 * other streams that are bound to that topic.
 */
export function keyOfMessage(
  view: CleaningView,
  offset: number,
  { key, topic }: { readonly key?: string | undefined; readonly topic: string },
  message: Uint8Array,
): KeyedMessage {
  const isOwnRecord = topic === view.stream.name && isKafkaMessage(message)
  if (key !== undefined) {
    const isTombstone = isOwnRecord && message[bodyOffsetOf(message)] === Tag.nil
    return { offset, key: recordKeyOf(key, message), isTombstone }
  }
  return { offset, key: isOwnRecord || offset < view.cleaning.compactedFrom ? undefined : topic, isTombstone: false }
}

/** `first` is the batch's first offset. */
export function keysOfBatch(first: number, stored: Uint8Array): KeyedMessage[] {
  const batch = decodeBatch(stored)
  const keys: KeyedMessage[] = []
  for (let number = 0; number < batch.count; number++) {
    const { key, value } = batch.record(number)
    const offset = first + batch.offsetDelta(number)
    keys.push({
      offset,
      key: key === null ? undefined : messageKeyOf(key),
      isTombstone: key !== null && value === null,
    })
  }
  return keys
}

export function keysOfRange(view: CleaningView, { offset, envelope, messages, batch }: StoredRange): KeyedMessage[] {
  if (batch !== undefined) return keysOfBatch(offset, batch)
  return messages!.map((message, i) => keyOfMessage(view, offset + i, envelope, message))
}
