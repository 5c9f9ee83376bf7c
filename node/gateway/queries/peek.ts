/**
 * Reads the bodies of queued messages for `peek`, and the errors with which they failed. Both are copied, so that no
 * entry is retained while the answer waits to be sent.
 */
import type { DeadLetterNotice, OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import type { PeekedMessage } from '../../../wire/model/queued-message.ts'
import type { DeadLetterRecord, PeekedMessages } from '../../machine/index.ts'
import { type BodyReader, MessageReader } from '../../replica/body-reader.ts'
import { deadLetterInfo, recordBytes, withDeadLetterRecords } from '../dead-letter-info.ts'

export const PEEK_MESSAGES_MAX = 100
/** The most bytes of messages in one answer to `peek`, `list` or `locate`. A larger message is alone in its answer. */
export const PEEK_BYTES_MAX = 1024 * 1024

/** A message that left the queue meanwhile may be missing from the result. */
export async function readPeeked(bodies: BodyReader, peeked: PeekedMessages): Promise<PeekedMessage[]> {
  const reader = new MessageReader()
  const messages: PeekedMessage[] = []
  let bytes = 0
  for (const [row, index] of peeked.indexes.entries()) {
    const entry = await bodies.entryAt(index)
    if (entry === undefined) continue
    const found = reader.read(entry, peeked.positions[row]!, peeked.attempts[row]! + 1)
    if (found === undefined) continue
    const dedupId = reader.readDedupId(entry, peeked.positions[row]!)
    const message = { ...found, message: new Uint8Array(found.message) }
    const deaths = peeked.deaths[row] ?? []
    const infos = await readDeadLetterRecords(bodies, deaths, message)
    bytes += found.message.length + recordBytes(infos)
    if (messages.length > 0 && bytes > PEEK_BYTES_MAX) break
    messages.push({
      ...(deaths.length === 0 ? message : withDeadLetterRecords(message, deaths, infos)),
      ...(dedupId !== undefined && { dedupId }),
    })
  }
  return messages
}

/** Converts dead-letter records to the form that clients receive, and reads their handler errors from the log. */
export async function readDeadLetterRecords(
  bodies: BodyReader,
  deaths: readonly DeadLetterRecord[],
  published?: OutgoingDelivery,
): Promise<DeadLetterNotice[]> {
  const reader = new MessageReader()
  const infos: DeadLetterNotice[] = []
  for (const death of deaths) {
    const { error: location } = death
    const entry = location === undefined ? undefined : await bodies.entryAt(location.index)
    const error = entry === undefined ? undefined : reader.readError(entry, location!.position)
    infos.push(deadLetterInfo(death, error, published))
  }
  return infos
}
