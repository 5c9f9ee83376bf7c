/** What clients are told of a message that was a dead letter: its deaths, and where it was published to since. */
import type { OutgoingDelivery, Death as ToldDeath } from '../../wire/frames/deliver.ts'
import { toldDestination } from '../../wire/model/destination.ts'
import type { Death } from '../machine/index.ts'

/** `error` is the text of the death's error. `published`: the message as its publisher has sent it, if that is known. */
export function toldDeath(
  { error: _error, from, to: _to, origin: _origin, owner: _owner, ...death }: Death,
  error: string | undefined,
  published?: Pick<OutgoingDelivery, 'topic' | 'exchange'>,
): ToldDeath {
  const { topic, exchange } = from === undefined ? (published ?? {}) : toldDestination(from)
  return {
    ...death,
    ...(error !== undefined && { error }),
    ...(topic !== undefined && { topic }),
    ...(exchange !== undefined && { exchange }),
  }
}

/** The message as it came to its queue: dead letters that were published again have another topic than before. */
export function withDeaths(
  published: OutgoingDelivery,
  deaths: readonly Death[],
  told: readonly ToldDeath[],
): OutgoingDelivery {
  const to = deaths.find((death) => death.to !== undefined)?.to
  return { ...published, ...(to !== undefined && { exchange: undefined, ...toldDestination(to) }), deaths: told }
}
