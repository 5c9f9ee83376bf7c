/** The options and results of `queue.list` and `queue.get`. */
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { type MessageState, messageStates, type QueuedMessage } from '../../wire/model/queued-message.ts'
import { flag, integer } from '../base/option-values.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import { type DeadLetterFilter, readFilter, Stored, type StoredMessage } from './peek.ts'

const MESSAGES_BY_DEFAULT = 20

/** Options of `queue.list`. */
export interface ListOptions extends DeadLetterFilter {
  /**
   * Which messages to list: `ready` ones by priority and arrival, `delayed` ones by due time, `in-flight` ones by
   * delivery time, or `blocked` ones by arrival. Default `ready`.
   */
  readonly state?: MessageState | undefined
  /**
   * With `true`, lists the newest messages first, regardless of priority. Only for `ready` messages, and not for a
   * stream group. Default false.
   */
  readonly newestFirst?: boolean | undefined
  /**
   * The cursor to continue from: `next` of the previous page, which must have had the same `state` and filters.
   * Default: the first page.
   */
  readonly after?: string | undefined
  /** The maximum number of messages on the page, from 1 to 100. Default 20. */
  readonly max?: number | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** The result of `queue.list`. */
export interface MessagePage<T = unknown> {
  /** The messages of this page. A page holds about 1 MiB, so any page may have fewer than `max` messages. */
  readonly messages: ListedMessage<T>[]
  /** Pass this as `after` to get the following page, on any node. Undefined on the last page. */
  readonly next: string | undefined
}

/** A message with its state in one queue. It stays in that queue, so it cannot be settled. */
export interface ListedMessage<T = unknown> extends StoredMessage<T> {
  /**
   * - `ready`: it waits for a consumer, or for an earlier message with its key.
   * - `delayed`: it was published for a later time, or waits for a retry.
   * - `in-flight`: a consumer has it.
   * - `blocked`: it waits for its children in a flow.
   */
  readonly state: MessageState
  /** True if the message is a dead letter in this queue. `deadLetters[0]` has its origin, reason and error. */
  readonly isDeadLetter: boolean
  /** True if the message is a unique or debounced job that holds its `dedupId` now. */
  readonly holdsDedupId?: boolean
  /** Set if `get` has found the job in the list of this name, to which a Redis worker has moved it. */
  readonly processingList?: string | undefined
  /** The number of the message's failed attempts in this queue. */
  readonly failures: number
  /** The error of the message's last failure in this queue. Undefined if none was given, as after an expired lease. */
  readonly lastError: LastError | undefined
  /** When a delayed message is due. */
  readonly dueAt: Date | undefined
  /** When a message in flight was delivered. */
  readonly since: Date | undefined
  /** When the lease of a message in flight expires. */
  readonly until: Date | undefined
  /** The number of the consumer that holds the message. */
  readonly consumer: number | undefined
  /** The name of the client that holds the message. Empty if that client has no name. */
  readonly client: string | undefined
  /** The node that serves the client. Undefined while the client has no connection. */
  readonly node: string | undefined
}

/** The error with which an attempt has failed. */
export interface LastError {
  /** The error's message, up to 1,000 characters. */
  readonly message: string
  /** The error's name, such as `TypeError`. Undefined if the thrown value was not an `Error`. */
  readonly name?: string
  /** The error's stack trace, up to 4,096 characters. */
  readonly stack?: string
}

export class Listed extends Stored implements ListedMessage {
  readonly state: MessageState
  readonly isDeadLetter: boolean
  readonly holdsDedupId: boolean
  readonly processingList: string | undefined
  readonly failures: number
  readonly lastError: LastError | undefined
  readonly dueAt: Date | undefined
  readonly since: Date | undefined
  readonly until: Date | undefined
  readonly consumer: number | undefined
  readonly client: string | undefined
  readonly node: string | undefined

  constructor(row: QueuedMessage, idPrefix: string) {
    super(row, idPrefix)
    const { error, errorName, errorStack } = row.lastError ?? {}
    this.state = row.state
    this.isDeadLetter = row.isDead
    this.holdsDedupId = row.holdsDedupId ?? false
    this.failures = row.failures
    this.lastError =
      error === undefined ? undefined : { message: error, ...defined({ name: errorName, stack: errorStack }) }
    this.dueAt = row.state === 'delayed' ? dateOf(row.untilMs) : undefined
    this.since = dateOf(row.sinceMs)
    this.until = row.state === 'in-flight' ? dateOf(row.untilMs) : undefined
    this.consumer = row.consumer
    this.client = row.client
    this.node = row.node
  }

  protected override shownFields(): object {
    const { state, dedupId, processingList, dueAt, since, client, lastError, deadLetters } = this
    return defined({
      state,
      dedupId,
      processingList,
      dueAt,
      since,
      client,
      lastError,
      deadLetters: deadLetters.length > 0 ? deadLetters : undefined,
    })
  }
}

function dateOf(ms: number | undefined): Date | undefined {
  return ms === undefined ? undefined : new Date(ms)
}

export function readListOptions(options: ListOptions | undefined) {
  rejectUnknown('list', options, ['state', 'after', 'max', 'origin', 'reason', 'newestFirst', 'signal'])
  const { state = 'ready', after, max } = options || {}
  if (!messageStates.includes(state))
    throw new MeshError('Validation', `state must be one of ${messageStates.join(', ')}`)
  if (after !== undefined && typeof after !== 'string') {
    throw new MeshError('Validation', 'after must be the `next` of the previous page')
  }
  return {
    state,
    max: integer('max', max, MESSAGES_BY_DEFAULT, limits.namedMessagesMax),
    ...defined({ after }),
    ...(flag('newestFirst', options?.newestFirst, false) && { descending: true }),
    ...readFilter(options || {}),
  }
}
