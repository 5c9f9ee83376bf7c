/**
 * Finds the ids of the messages that an SNS publish has stored, by its publish id (wire/model/message-uuid.ts). The
 * scan starts shortly before the publish, so it is long only if the log no longer has the messages.
 */
import type { Clock, Entry } from '../../../raft/index.ts'
import type { FoundPublish, PublishSearch } from '../../../wire/frames/queries.ts'
import { decodeMessage } from '../../../wire/message/message.ts'
import { messagePosition } from '../../machine/index.ts'
import { type BodyReader, MessageReader } from '../../replica/body-reader.ts'
import { framesOf } from './find.ts'
import { SEARCH_MS } from './message-source.ts'

const ALL_SESSIONS = { has: () => true }

/** Returns the messages of the first entry that has any with this publish id. A publish is stored in one frame. */
export async function findPublish(
  bodies: BodyReader,
  { id, from }: PublishSearch,
  clock: Clock,
): Promise<FoundPublish> {
  const endMs = clock.now() + SEARCH_MS
  let next = Math.max(1, from)
  do {
    const entries = await bodies.read(next)
    if (entries.length === 0) return { messages: [] }
    for (const entry of entries) {
      const messages = contains(entry.data, id) ? messagesIn(entry, id) : []
      if (messages.length > 0) return { messages }
    }
    next = entries.at(-1)!.index + 1
  } while (clock.now() < endMs)
  return { messages: [], from: next }
}

function messagesIn(entry: Entry, id: string): FoundPublish['messages'] {
  const reader = new MessageReader()
  for (const { session, frame, first, count } of framesOf(entry, ALL_SESSIONS)) {
    // A stored Kafka batch holds no SNS publish, and reading its records would decompress it.
    if (reader.readStoredBatch(entry, messagePosition(frame, 0)) !== undefined) continue
    const messages: FoundPublish['messages'][number][] = []
    for (let i = 0; i < count; i++) {
      const stored = reader.read(entry, messagePosition(frame, i), 1)
      if (stored !== undefined && hasPublishId(stored.message, id)) messages.push({ session, sequence: first + i })
    }
    if (messages.length > 0) return messages
  }
  return []
}

function hasPublishId(message: Uint8Array, id: string): boolean {
  if (!contains(message, id)) return false
  try {
    return (decodeMessage(message).properties as { sqs?: { publishId?: unknown } } | undefined)?.sqs?.publishId === id
  } catch {
    // A stored message may fail to decode, since the cluster does not validate its properties.
    return false
  }
}

function contains({ buffer, byteOffset, length }: Uint8Array, text: string): boolean {
  return Buffer.from(buffer, byteOffset, length).includes(text)
}
