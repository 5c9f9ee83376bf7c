/** Lists the messages in flight, for operators who look for a stuck worker. */
import type { HeldMessage as Row } from '../../wire/frames/queries.ts'
import { integer } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'

/** The highest `max` of `queue.inFlight`: a node lists no more messages than this for one query. */
const MESSAGES_MAX = 1_000
const MESSAGES_BY_DEFAULT = 100

/** Options of `queue.inFlight`. */
export interface InFlightOptions {
  /**
   * The maximum number of messages to list, from 1 to 1,000. Those that have been in flight longest come first. Default
   * 100.
   */
  readonly max?: number | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** A message in flight: delivered to a consumer, and not yet settled. */
export interface HeldMessage {
  /** The id that `publish` returned. */
  readonly id: string
  /** The topic that the message was published to. */
  readonly topic: string
  /** The number of this delivery, starting at 1. */
  readonly attempt: number
  /** The number of the consumer, which differs for each subscription and each `receive`. */
  readonly consumer: number
  /** The name of the client; empty if it has none. */
  readonly client: string
  /** The node that serves the client. Undefined while the client has no connection. */
  readonly node?: string
  /** When the message was delivered. Undefined if the cluster has no record of that time. */
  readonly since?: Date
  /** When the lease expires. The message is then redelivered, unless its consumer settles or extends it before. */
  readonly until: Date
}

export function readInFlightOptions(options: InFlightOptions = {}) {
  rejectUnknown('inFlight', options, ['max', 'signal'])
  return { max: integer('max', options.max, MESSAGES_BY_DEFAULT, MESSAGES_MAX), signal: options.signal }
}

export function heldMessage({ session, sequence, sinceMs, untilMs, ...row }: Row, idPrefix: string): HeldMessage {
  return {
    id: `${idPrefix}${session}-${sequence}`,
    ...row,
    ...(sinceMs !== undefined && { since: new Date(sinceMs) }),
    until: new Date(untilMs),
  }
}
