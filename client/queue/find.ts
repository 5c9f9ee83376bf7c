/** Finds a message by its id. */
import { MeshError } from '../../wire/errors.ts'
import type { FoundMessage } from '../../wire/frames/session.ts'
import { type DeadLetter, deadLettersOf } from '../message/message.ts'
import type { Session } from '../session.ts'

/** A message in one queue. */
export interface MessageCopy {
  readonly queue: string
  /**
   * `waiting`: for a consumer, or for its turn. `delayed`: its time has not come. `held`: a consumer works on it.
   */
  readonly state: 'waiting' | 'delayed' | 'held'
  /** The number of the present delivery, or of the next one. */
  readonly attempt: number
  /** True: the message is a dead letter in this queue. `deadLetters[0]` tells where it came from, and why. */
  readonly isDeadLetter: boolean
  /** The times that the message became a dead letter, the newest first. */
  readonly deadLetters: readonly DeadLetter[]
  /** When the delay is over, or when the message comes back unless its consumer settles it before. */
  readonly until?: Date
  /** When the consumer got the message. */
  readonly since?: Date
  /** The number of the consumer that holds the message. */
  readonly consumer?: number
  /** The name of that consumer's client; empty if it has none. */
  readonly client?: string
  /** The node that serves the client. Undefined while the client has no connection. */
  readonly node?: string
}

/** What the cluster knows of a message. */
export interface MessageWhereabouts {
  /**
   * `queued`: `copies` has the queues. `gone`: the cluster got the message, and no queue has it any more, because it was
   * settled, expired or deleted, or because no queue was bound to its topic. `unpublished`: the cluster never got a message
   * with this id. `unknown`: no queue has it, and the cluster no longer knows whether there was such a message.
   */
  readonly state: 'queued' | 'gone' | 'unpublished' | 'unknown'
  readonly copies: readonly MessageCopy[]
  /** Undefined if the cluster does not have the message any more. */
  readonly topic?: string
  /** When the cluster got the message. */
  readonly timestamp?: Date
}

const FIND_VERSION = 4

export async function findMessage(
  id: string,
  signal: AbortSignal | undefined,
  session: Session,
  timeoutMs: number,
): Promise<MessageWhereabouts> {
  const { machineVersion, requests, settles } = session
  await machineVersion.until(FIND_VERSION, "'find'", timeoutMs, signal)
  let message: { session: number; sequence: number; from?: number; to?: number } = readId(id, settles.idPrefix)
  let published: FoundMessage['published']
  for (;;) {
    const found = (await requests.query('find', { message, consistent: true }, { signal })) as FoundMessage
    published = found.published ?? published
    if (found.rest === undefined) return whereabouts({ ...found, ...(published && { published }) })
    message = { ...message, ...found.rest }
  }
}

function readId(id: unknown, prefix: string): { session: number; sequence: number } {
  const [, before, session, sequence] = /^(.*?)(\d{1,16})-(\d{1,16})$/.exec(String(id)) ?? []
  if (before === undefined) throw new MeshError('Validation', `'${id}' is not the id of a message`)
  if (before !== prefix) {
    throw new MeshError('Validation', `the id '${id}' is of another cluster: here, ids begin with '${prefix}'`)
  }
  return { session: Number(session), sequence: Number(sequence) }
}

function whereabouts({ copies, published, isKnown }: FoundMessage): MessageWhereabouts {
  const isGone = isKnown === true || published !== undefined
  return {
    state: copies.length > 0 ? 'queued' : isGone ? 'gone' : isKnown === false ? 'unpublished' : 'unknown',
    copies: copies.map(({ isDead, deaths, untilMs, sinceMs, ...copy }) => ({
      ...copy,
      isDeadLetter: isDead,
      deadLetters: deadLettersOf(deaths),
      ...(untilMs !== undefined && { until: new Date(untilMs) }),
      ...(sinceMs !== undefined && { since: new Date(sinceMs) }),
    })),
    ...(published && { topic: published.topic, timestamp: new Date(published.wallMs) }),
  }
}
