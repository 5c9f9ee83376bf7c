/**
 * Sends the Pub/Sub messages of a transaction once it is applied: those of its PUBLISH commands and those of its scripts,
 * in the order of the commands, and at most once. Nothing waits here for the numbers of receivers, so the messages of a
 * whole pipeline share a round trip.
 */
import type { CommandResults } from '../../../../wire/redis/results.ts'
import { bytesOfLatin1 } from '../../../redis-keyspace/base/bytes.ts'
import type { Broadcasts } from '../../shared/broadcasts.ts'
import { messageOfString } from '../mapping.ts'

/** One PUBLISH, or several consecutive ones. */
export interface PlannedPublish {
  readonly send: () => void
  /**
   * Set if a script precedes the PUBLISH in its transaction. The state machine returns the messages of all scripts as
   * one list. So it is told to publish this unique text, which marks the place of the PUBLISH in that list.
   */
  readonly marker: string | undefined
}

export function sendBroadcasts(
  broadcasts: Broadcasts,
  sender: object,
  publishes: readonly PlannedPublish[],
  results: CommandResults | undefined,
): void {
  if (results?.rejection !== undefined) return
  for (const { marker, send } of publishes) if (marker === undefined) send()
  if (results?.published === undefined) return
  const marked = new Map(publishes.map(({ marker, send }) => [marker, send]))
  for (const { topic, message, isSharded } of results.published) {
    const send = marked.get(message)
    if (send !== undefined) send()
    else broadcasts.send(topic, isSharded, messageOfString(bytesOfLatin1(message)), sender).catch(() => {})
  }
  // A script's reply does not wait for its messages, and yet tells the client that they have been published.
  broadcasts.release(sender)
}
