/** Asks the client's node what has happened to the messages with an id, a correlation id, a dedup id or a key. */

import { MeshError } from '../../wire/errors.ts'
import type { QueryRequest } from '../../wire/frames/queries.ts'
import type { DeathReason } from '../../wire/model/delivery.ts'
import {
  type AttemptOutcome,
  type CopyRow,
  type MessageRow,
  TIMELINE_TEXT_CHARS_MAX,
  type TimelineClient,
  type TimelineEnd,
  type TimelineMatch,
} from '../../wire/model/management/timeline.ts'
import { hasLoneSurrogate } from '../../wire/model/name-checks.ts'
import type { CallOptions } from '../base/abort.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'
import { insteadOfId, messagesOfPublish, readId, readPublishId } from './find.ts'

/** One delivery of a message to a consumer. */
export interface TimelineAttempt {
  /** The number of the delivery, from 1 on, as in `message.attempt`. */
  readonly attempt: number
  /** The client that got the message. Undefined if the node does not know it, or if you may not. */
  readonly consumer?: TimelineClient
  /** When the message was delivered. */
  readonly startedAt: Date
  /** Undefined while the outcome is `running`. */
  readonly endedAt?: Date
  /** How the delivery has ended. */
  readonly outcome: AttemptOutcome
  /** The first 256 characters of the handler's error, with its name. A longer one ends with `…`. */
  readonly error?: string
}

/** One stay of a message in a queue. A message that returns to a queue, as by a redrive, begins another stay. */
export interface TimelineCopy {
  /** The name of the queue. */
  readonly queue: string
  /** The deliveries that the node knows of, the oldest first. */
  readonly attempts: readonly TimelineAttempt[]
  /** How the stay has ended. */
  readonly end: TimelineEnd
  /** Why the message was dead-lettered, if `end` is `dead`. It is `deleted` if the message was `purged` with its queue. */
  readonly reason?: DeathReason | 'deleted'
  /** The state of a `queued` message, as in `client.find`. Undefined if it has changed during the call. */
  readonly state?: 'waiting' | 'delayed' | 'blocked' | 'held'
  /** When a `delayed` message is due. */
  readonly until?: Date
  /** Undefined if `end` is `queued` or `unknown`. */
  readonly endedAt?: Date
  /** The client whose call has ended the stay. Undefined if no client has, as with a TTL. */
  readonly by?: TimelineClient
}

/** What has happened to one message. */
export interface TimelineMessage {
  /** The id of the message. */
  readonly id: string
  /** Which of its ids is the text. A message that has the correlation id of the sought one has `correlationId`. */
  readonly matchedBy: TimelineMatch
  /** The topic, the routing key, or the queue to which the message was sent. */
  readonly topic: string
  /** The exchange to which the message was published, if any. */
  readonly exchange?: string
  /** When the cluster accepted the message. */
  readonly timestamp: Date
  /** The client that has published the message. Undefined if the node does not know it, or if you may not. */
  readonly publisher?: TimelineClient
  /** The streams that have stored the message, as far as you may read them. */
  readonly streams: readonly string[]
  /** Its stays in the queues that you may read, in the order in which they began. */
  readonly copies: readonly TimelineCopy[]
  /** True if copies or early attempts are left out, since the answer would be too large. */
  readonly isPartial?: true
}

/** A time about which a node knows less. */
export interface TimelineGap {
  /** When the gap begins. */
  readonly from: Date
  /** When the gap ends. */
  readonly to: Date
  /** `events`: the node knows nothing of that time. `ids`: only a message id finds the messages of that time. */
  readonly lacks: 'events' | 'ids'
}

/** The result of `client.timeline`. */
export interface Timeline {
  /** At most 100 messages, the oldest first. */
  readonly messages: readonly TimelineMessage[]
  /** When the node's journal begins. Older messages are not found, although they may still be queued. */
  readonly since: Date
  /** The times after `since` about which the node knows less. Another node may know more. */
  readonly gaps: readonly TimelineGap[]
  /** True if more messages match. The answer then has the newest ones of each publisher. */
  readonly isTruncated: boolean
  /** The node that has answered. */
  readonly node: string
}

export async function readTimeline(
  text: string,
  options: CallOptions | undefined,
  session: Session,
): Promise<Timeline> {
  const signal = rejectUnknown('timeline', options)
  checkSought(text)
  const { idPrefix } = session.settles
  const publish = readPublishId(text, idPrefix)
  const [first, ...others] =
    publish === undefined ? idsIn(text, idPrefix) : await messagesOfPublish(publish, signal, session)
  const ask = (fields: QueryRequest<'timeline'>) =>
    session.queries.ask('timeline', { ...fields, consistent: true }, { signal }).catch(explainOldNode)
  // A text in the form of a message id may also be the correlation id of other messages, so it is always sent.
  const found = await ask({ name: text, ...defined({ message: first }) })
  const messages = found.messages.map((row) => messageOf(row, idPrefix))
  // An SNS publish stores a message for each format that its queues need. These have no correlation id.
  for (const message of others)
    messages.push(...(await ask({ message })).messages.map((row) => messageOf(row, idPrefix)))
  return {
    messages,
    since: new Date(found.sinceMs),
    gaps: found.gaps.map(({ fromMs, toMs, lacks }) => ({ from: new Date(fromMs), to: new Date(toMs), lacks })),
    isTruncated: found.isTruncated,
    node: found.node,
  }
}

/** This query needs no `observe`. But a node asks for that permission before it admits that it lacks a query. */
function explainOldNode(error: unknown): never {
  if (!(error instanceof MeshError && error.code === 'Forbidden' && error.message.includes("right 'observe'")))
    throw error
  throw new MeshError('Unsupported', "there is no query 'timeline' in the release of this node: upgrade the node")
}

/** Whether the text is the id of a message of this cluster, in any protocol's form. */
export function isMessageId(text: string, idPrefix: string): boolean {
  return readPublishId(text, idPrefix) !== undefined || idsIn(text, idPrefix).length > 0
}

function idsIn(text: string, idPrefix: string): ReturnType<typeof readId>[] {
  try {
    const id = readId(text, idPrefix)
    return Number.isSafeInteger(id.session) && Number.isSafeInteger(id.sequence) ? [id] : []
  } catch {
    return []
  }
}

function checkSought(text: unknown): void {
  const fail = (problem: string) => new MeshError('Validation', `the id or key of a timeline ${problem}`)
  if (typeof text !== 'string') throw fail(`must be a string, ${insteadOfId(text)}`)
  if (text === '') throw fail('is empty')
  if (text.length > TIMELINE_TEXT_CHARS_MAX) throw fail(`has more than ${TIMELINE_TEXT_CHARS_MAX} characters`)
  if (hasLoneSurrogate(text)) throw fail('has half of a character')
}

function messageOf({ session, sequence, wallMs, copies, ...rest }: MessageRow, idPrefix: string): TimelineMessage {
  return { id: `${idPrefix}${session}-${sequence}`, timestamp: new Date(wallMs), ...rest, copies: copies.map(copyOf) }
}

function copyOf({ attempts, endedMs, untilMs, ...copy }: CopyRow): TimelineCopy {
  const ended = (ms: number | undefined) => ms !== undefined && { endedAt: new Date(ms) }
  return {
    ...copy,
    ...(untilMs !== undefined && { until: new Date(untilMs) }),
    ...ended(endedMs),
    attempts: attempts.map(({ startedMs, endedMs, ...attempt }) => ({
      ...attempt,
      startedAt: new Date(startedMs),
      ...ended(endedMs),
    })),
  }
}
