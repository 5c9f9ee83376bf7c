/** The dead-letter records of a message in the form that clients receive, and the topic that it was republished to. */
import type { DeadLetterNotice, OutgoingDelivery } from '../../wire/frames/deliver.ts'
import { errorBytesMax, type HandlerError } from '../../wire/frames/error-table.ts'
import { deliveredDestination } from '../../wire/model/destination.ts'
import type { DeadLetterRecord } from '../machine/index.ts'

/**
 * Converts a dead-letter record to the form that clients receive. `error` is the handler's error that the record refers
 * to. `published` is the message as its publisher sent it, if known.
 */
export function deadLetterInfo(
  { error: _error, from, to: _to, origin: _origin, owner: _owner, pushedAt: _pushedAt, ...death }: DeadLetterRecord,
  error: HandlerError | undefined,
  published?: Pick<OutgoingDelivery, 'topic' | 'exchange'>,
): DeadLetterNotice {
  const { topic, exchange } = from === undefined ? (published ?? {}) : deliveredDestination(from)
  return {
    ...death,
    ...(error as Pick<DeadLetterNotice, keyof HandlerError> | undefined),
    ...(topic !== undefined && { topic }),
    ...(exchange !== undefined && { exchange }),
  }
}

/** The maximum number of bytes that the errors of these records add to a frame. */
export function recordBytes(deaths: readonly HandlerError[]): number {
  return deaths.reduce((sum, death) => sum + errorBytesMax(death), 0)
}

/** The message as it arrived in its queue: a republished dead letter has a new topic. */
export function withDeadLetterRecords(
  published: OutgoingDelivery,
  deaths: readonly DeadLetterRecord[],
  infos: readonly DeadLetterNotice[],
): OutgoingDelivery {
  const to = deaths.find((death) => death.to !== undefined)?.to
  return { ...published, ...(to !== undefined && { exchange: undefined, ...deliveredDestination(to) }), deaths: infos }
}
