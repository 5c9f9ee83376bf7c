/** Looks up the ids and topics of in-flight messages. The machine stores only their positions in the log. */
import type { HeldMessage } from '../../../wire/frames/queries.ts'
import type { InFlightMessage } from '../../machine/index.ts'
import { type BodyReader, MessageReader } from '../../replica/body-reader.ts'

export const HELD_MESSAGES_MAX = 1_000

/** A message that was settled meanwhile may be missing from the result. */
export async function readHeld(bodies: BodyReader, holdings: readonly InFlightMessage[]): Promise<HeldMessage[]> {
  const reader = new MessageReader()
  const messages: HeldMessage[] = []
  for (const { index, position, ...holding } of holdings) {
    const entry = await bodies.entryAt(index)
    const message = entry === undefined ? undefined : reader.read(entry, position, holding.attempt)
    if (message === undefined) continue
    const { session, sequence, topic } = message
    messages.push({ session, sequence, topic, ...holding })
  }
  return messages
}
