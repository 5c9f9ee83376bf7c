/** The question and the answer of a look-up in the journal. Times are by the cluster's wall clock. */

export interface Sought {
  /** A correlation id, dedup id or key, as the publisher gave it. */
  readonly text?: string | undefined
  /** A message id. It also finds the messages with that message's correlation id. */
  readonly id?: { readonly session: number; readonly sequence: number } | undefined
  /** Only the publish of the message with `id` is wanted, without its copies and without other messages. */
  readonly isAlone?: boolean
}

/** A queue as it was at the time of an event. It may be gone, and another may have its name. */
export interface Place {
  readonly queue: string
  /** Set if the queue was exclusive. The session is 0 for the origin of a dead letter. */
  readonly owner?: { readonly session: number; readonly user: string }
  /** Set if the queue was a group of this stream. */
  readonly stream?: string
}

/** What the asker may see. A message is shown if one of its copies or streams is. */
export interface Viewer {
  /** `origin` is set for a dead letter. */
  seesCopy(place: Place, origin: Place | undefined): boolean
  seesStream(stream: string): boolean
  /** Whether messages are shown that have reached no queue and no stream. */
  readonly seesUnrouted: boolean
}

/** Who waits for a look-up. */
export interface Asker {
  /** The look-ups of one user share their turns. */
  readonly user: string
  /** If it returns true, the look-up rejects with `Aborted` at its next block. */
  isGone(): boolean
}

export interface Client {
  readonly name: string
  readonly user?: string
  readonly protocol?: string
}

export interface Attempt {
  readonly attempt: number
  /** Absent for an SQS receive, which has no session. */
  readonly consumer?: Client
  readonly startedMs: number
  readonly endedMs: number
  readonly outcome: 'acknowledged' | 'failed' | 'rejected' | 'released' | 'timedOut' | 'returned' | 'removed'
  readonly error?: string
}

/** One stay of a message in a queue. */
export interface Copy {
  readonly queue: string
  /** If the stay began in a gap, the time of its first known event. */
  readonly arrivedMs: number
  /** The attempts that have ended. */
  readonly attempts: Attempt[]
  end: 'acknowledged' | 'dead' | 'expired' | 'removed' | 'purged' | 'moved' | 'queued' | 'unknown'
  /** Why it is `dead`, or `deleted` if it was `purged` with its queue. */
  reason?: 'rejected' | 'failed' | 'length' | 'deleted'
  endedMs?: number
  by?: Client
  /** Only while it is `queued`, and absent if it has changed during the look-up. */
  state?: 'waiting' | 'delayed' | 'blocked' | 'held'
  /** Only while it is `held`. */
  holder?: Client
  heldSinceMs?: number
  heldAttempt?: number
  /** When it is due. It has a meaning only while it is `delayed`. */
  untilMs?: number
}

export interface FoundMessage {
  readonly session: number
  readonly sequence: number
  readonly matchedBy: 'id' | 'correlationId' | 'dedupId' | 'key'
  /** The destination (wire/model/destination.ts), without headers and without routing keys after the first. */
  readonly topic: string
  readonly timestampMs: number
  readonly publisher: Client
  readonly streams: string[]
  /** In the order of arrival. */
  readonly copies: Copy[]
  /** Set if copies or early attempts are left out, since the answer would be too large. */
  isPartial?: true
}

/** Both ends belong to the gap. */
export interface Gap {
  readonly fromMs: number
  readonly toMs: number
  readonly lacks: 'events' | 'ids'
}

export interface Findings {
  /** The oldest first. */
  readonly messages: FoundMessage[]
  readonly sinceMs: number
  /** The oldest first. */
  readonly gaps: Gap[]
  /** Whether the asker may see more messages that match. */
  readonly isTruncated: boolean
}
