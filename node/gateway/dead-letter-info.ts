/** The dead-letter records of a message in the form that clients receive, and the topic that it was republished to. */
import type { DeadLetterNotice, OutgoingDelivery } from '../../wire/frames/deliver.ts'
import { errorBytesMax, type HandlerError } from '../../wire/frames/error-table.ts'
import { deliveredDestination } from '../../wire/model/destination.ts'
import { childError, type FailedChild } from '../../wire/model/flow.ts'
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
  const child = death.child && withErrorText(death.child, error)
  return {
    ...death,
    ...(error as Pick<DeadLetterNotice, keyof HandlerError> | undefined),
    ...(child && { child, ...childError(child) }),
    ...(topic !== undefined && { topic }),
    ...(exchange !== undefined && { exchange }),
  }
}

export function withErrorText(child: FailedChild, error: HandlerError | undefined): FailedChild {
  return error?.error === undefined ? child : { ...child, error: error.error }
}

/** Returns an upper bound for the bytes that the handler errors of these dead-letter records add to a frame. */
export function recordBytes(deaths: readonly (HandlerError & Pick<DeadLetterNotice, 'child'>)[]): number {
  return deaths.reduce((sum, death) => sum + errorBytesMax(death) * (death.child === undefined ? 1 : 2), 0)
}

/** A republished dead letter also gets the topic and exchange to which it was last republished. */
export function withDeadLetterRecords(
  published: OutgoingDelivery,
  deaths: readonly DeadLetterRecord[],
  infos: readonly DeadLetterNotice[],
): OutgoingDelivery {
  const to = deaths.find((death) => death.to !== undefined)?.to
  return { ...published, ...(to !== undefined && { exchange: undefined, ...deliveredDestination(to) }), deaths: infos }
}
