/** Messages that consumers hold, for operators who look for a worker that is stuck. */
import type { HeldMessage as Row } from '../../wire/frames/session.ts'
import { integer, refuseUnknown } from '../base/options.ts'

/** The most messages that a node tells at once. */
const MESSAGES_MAX = 1_000
const MESSAGES_BY_DEFAULT = 100

export interface InFlightOptions {
  /** The most messages, up to 1,000. Those that are held for longest come first. Default 100. */
  readonly max?: number
  /** Ends the waiting. */
  readonly signal?: AbortSignal
}

/** A message that a consumer holds. */
export interface HeldMessage {
  readonly id: string
  readonly topic: string
  readonly attempt: number
  /** The number of the consumer, which differs for each subscription and each `receive`. */
  readonly consumer: number
  /** The name of the client; empty if it has none. */
  readonly client: string
  /** The node that serves the client. Undefined while the client has no connection. */
  readonly node?: string
  /** When the consumer got the message. Undefined if that was before the cluster was upgraded. */
  readonly since?: Date
  /** The message comes again at this time, unless its consumer settles or extends it before. */
  readonly until: Date
}

/** Throws MeshError Validation. */
export function readInFlightOptions(options: InFlightOptions = {}) {
  refuseUnknown('inFlight', options, ['max', 'signal'])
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
