/** Finds a message by its id. */

import { MeshError } from '../../wire/errors.ts'
import type {
  FoundMessage,
  FoundPublish,
  MessageSearch,
  PublishSearch,
  QueryRequest,
} from '../../wire/frames/queries.ts'
import type { TimelineClient } from '../../wire/model/management/timeline.ts'
import { idOfUuid, indexOfPublishUuid } from '../../wire/model/message-uuid.ts'
import { shown } from '../base/option-values.ts'
import { defined } from '../base/options.ts'
import { type DeadLetter, deadLettersOf } from '../message/dead-letter.ts'
import type { Session } from '../session.ts'

/** The state of a message in one queue. */
export interface MessageCopy {
  /** The name of the queue. */
  readonly queue: string
  /**
   * `waiting`: ready, or behind an earlier message of its key. `delayed`: not due until `until`. `held`: in flight.
   * `blocked`: it waits for its children in a flow.
   */
  readonly state: 'waiting' | 'delayed' | 'held' | 'blocked'
  /** The number of the present delivery, or of the next one. */
  readonly attempt: number
  /** True if the message is a dead letter in this queue. `deadLetters[0]` has its origin and the reason. */
  readonly isDeadLetter: boolean
  /** The message's dead-letter records, the latest first. */
  readonly deadLetters: readonly DeadLetter[]
  /** When the delay ends, or when the lease of a message in flight expires. */
  readonly until?: Date
  /** When the message was delivered to its consumer. */
  readonly since?: Date
  /** The number of the consumer that holds the message. */
  readonly consumer?: number
  /** The name of the client that holds the message. Empty if that client has no name. */
  readonly client?: string
  /** The node that serves the client. Undefined while the client has no connection. */
  readonly node?: string
}

/** The result of `client.find`. */
export interface MessageWhereabouts {
  /**
   * - `queued`: at least one queue has the message, or a group has yet to read it; see `copies`.
   * - `gone`: the cluster got the message, and no queue has it any more. It was settled, expired or deleted, or no
   *   queue was bound to its topic.
   * - `unpublished`: the cluster never got a message with this id.
   * - `unknown`: no queue has the message, and its publisher's session has ended, so the cluster no longer knows
   *   whether it existed.
   */
  readonly state: 'queued' | 'gone' | 'unpublished' | 'unknown'
  /** One entry for each queue that has the message. */
  readonly copies: readonly MessageCopy[]
  /** The message's topic. Undefined if the cluster no longer stores the message. */
  readonly topic?: string
  /** When the cluster accepted the message. Undefined if it no longer stores the message. */
  readonly timestamp?: Date
  /** The client that has published it. Undefined without a `topic`, or if the node no longer knows that client. */
  readonly publisher?: TimelineClient
}

export async function findMessage(
  id: string,
  signal: AbortSignal | undefined,
  session: Session,
): Promise<MessageWhereabouts> {
  const { settles } = session
  const publish = readPublishId(id, settles.idPrefix)
  if (publish === undefined)
    return resultOf(await findCopies(readId(id, settles.idPrefix), signal, session), settles.idPrefix)
  let all: FoundMessage = { copies: [] }
  for (const message of await messagesOfPublish(publish, signal, session)) {
    const found = await findCopies(message, signal, session)
    all = { ...found, ...all, copies: [...all.copies, ...found.copies] }
  }
  return resultOf(all, settles.idPrefix)
}

/** Parses the `MessageId` that SNS's Publish returns. Returns undefined for any other value. */
export function readPublishId(id: unknown, prefix: string): PublishSearch | undefined {
  const from = typeof id === 'string' ? indexOfPublishUuid(id, prefix) : undefined
  return from === undefined ? undefined : { id: (id as string).toLowerCase(), from }
}

/** Returns the ids of the messages that an SNS publish has stored, as far as the log still has them. */
export async function messagesOfPublish(
  { id, from: start }: PublishSearch,
  signal: AbortSignal | undefined,
  { queries }: Session,
): Promise<FoundPublish['messages']> {
  for (let from = start; ;) {
    const found = (await queries.ask('find', { publish: { id, from }, consistent: true }, { signal })) as FoundPublish
    if (found.from === undefined) return found.messages
    from = found.from
  }
}

async function findCopies(
  message: MessageSearch,
  signal: AbortSignal | undefined,
  { queries }: Session,
): Promise<FoundMessage> {
  const query: FindQuery = async (fields) =>
    (await queries.ask('find', { message, ...fields, consistent: true }, { signal })) as FoundMessage
  let found = await findInQueues(query, message)
  const { streams = [] } = found
  for (const name of streams) {
    let after: string | undefined
    do {
      const { copies, next, published } = await query({ name, unread: true, ...defined({ after }) })
      found = { ...defined({ published }), ...found, copies: [...found.copies, ...copies] }
      after = next
    } while (after !== undefined)
  }
  // If the message was not found, search the queues again. A stream group may have moved it from the stream into the
  // group's queue between the two searches above.
  return streams.length > 0 && found.copies.length === 0 ? await findInQueues(query, message) : found
}

type FindQuery = (fields: QueryRequest<'find'>) => Promise<FoundMessage>

async function findInQueues(query: FindQuery, sought: MessageSearch): Promise<FoundMessage> {
  let published: FoundMessage['published']
  for (let message = sought; ;) {
    const found = await query({ message })
    published = found.published ?? published
    if (found.rest === undefined) return { ...found, ...(published && { published }) }
    message = { ...message, ...found.rest }
  }
}

/** Throws MeshError Validation. */
export function readId(id: unknown, prefix: string): { session: number; sequence: number } {
  const ofUuid = idOfUuid(String(id), prefix)
  if (ofUuid !== undefined) return ofUuid
  const [, before, session, sequence] = /^(.*?)(\d{1,16})-(\d{1,16})$/.exec(String(id)) ?? []
  if (before === undefined)
    throw new MeshError(
      'Validation',
      typeof id === 'string'
        ? `'${id}' is not the id of a message`
        : `the id of a message must be a string, ${insteadOfId(id)}`,
    )
  if (before !== prefix) {
    throw new MeshError('Validation', `the id '${id}' is of another cluster: here, ids begin with '${prefix}'`)
  }
  return { session: Number(session), sequence: Number(sequence) }
}

/** Returns a hint for the error about an invalid message id, such as "not the whole object: pass its 'id'". */
export function insteadOfId(given: unknown): string {
  const { id, then, dedupId } = Object(given) as Readonly<Record<string, unknown>>
  if (typeof then === 'function') return "not a Promise: await it, and pass the result's 'id'"
  if (typeof id === 'string') return "not the whole object: pass its 'id'"
  if (dedupId !== undefined) return "not { dedupId }: pass the 'id' with which the publish has resolved"
  return `not ${shown(given)}`
}

function resultOf({ copies, published, isKnown }: FoundMessage, idPrefix: string): MessageWhereabouts {
  const isGone = isKnown === true || published !== undefined
  return {
    state: copies.length > 0 ? 'queued' : isGone ? 'gone' : isKnown === false ? 'unpublished' : 'unknown',
    copies: copies.map(({ isDead, deaths, untilMs, sinceMs, ...copy }) => ({
      ...copy,
      isDeadLetter: isDead,
      deadLetters: deadLettersOf(deaths, idPrefix),
      ...(untilMs !== undefined && { until: new Date(untilMs) }),
      ...(sinceMs !== undefined && { since: new Date(sinceMs) }),
    })),
    ...(published && { topic: published.topic, timestamp: new Date(published.wallMs) }),
    ...defined({ publisher: published?.publisher }),
  }
}
