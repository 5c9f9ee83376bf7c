/** The dead-letter records of a message in the form that clients receive, and the topic that it was republished to. */
import type { OutgoingDelivery, DeadLetterNotice as ToldDeath } from '../../wire/frames/deliver.ts'
import { deliveredDestination } from '../../wire/model/destination.ts'
import type { DeadLetterRecord } from '../machine/index.ts'

/** `error` is the error message of the record. `published`: the message as its publisher sent it, if known. */
export function deadLetterInfo(
  { error: _error, from, to: _to, origin: _origin, owner: _owner, ...death }: DeadLetterRecord,
  error: string | undefined,
  published?: Pick<OutgoingDelivery, 'topic' | 'exchange'>,
): ToldDeath {
  const { topic, exchange } = from === undefined ? (published ?? {}) : deliveredDestination(from)
  return {
    ...death,
    ...(error !== undefined && { error }),
    ...(topic !== undefined && { topic }),
    ...(exchange !== undefined && { exchange }),
  }
}

/** The message as it arrived in its queue: a republished dead letter has a new topic. */
export function withDeaths(
  published: OutgoingDelivery,
  deaths: readonly DeadLetterRecord[],
  infos: readonly ToldDeath[],
): OutgoingDelivery {
  const to = deaths.find((death) => death.to !== undefined)?.to
  return { ...published, ...(to !== undefined && { exchange: undefined, ...deliveredDestination(to) }), deaths: infos }
}
