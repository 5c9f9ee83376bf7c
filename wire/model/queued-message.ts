/** Single messages in a queue: how queries list and locate them, and how commands name them. */
import type { HandlerError, OutgoingDelivery } from './delivery.ts'

export const messageStates = ['ready', 'delayed', 'in-flight', 'blocked'] as const
/**
 * `ready`: the message waits for a consumer, or for an earlier message with its key. `delayed`: it was published for a
 * later time, or waits for a retry. `in-flight`: a consumer has it. `blocked`: it waits for its children in a flow.
 */
export type MessageState = (typeof messageStates)[number]

/**
 * Names a message by its id, or by the `dedupId` that it was published with, as long as the cluster remembers that
 * `dedupId`.
 */
export type MessageRef = { readonly session: number; readonly sequence: number } | { readonly dedupId: string }

export interface RememberedId {
  readonly dedupId: string
  readonly session: number
  readonly sequence: number
}

/**
 * Where one copy of a message is in its queue. Clients pass it from an answer to a command unchanged. A handle may
 * become stale when the message changes its state. A stale handle names no message.
 */
export interface MessageHandle {
  /** The index of the log entry that has the message. `position` is where the message is in that entry. */
  readonly index: number
  readonly position: number
  /** The message's sort key in its queue. Absent if the message's position in the log determines its order. */
  readonly orderIndex?: number
  readonly orderNumber?: number
  /**
   * Which of the queue's internal lists holds the ready message. A message with an ordering key is in the list of that
   * `key`. For other messages, `level` is the priority level, and `list` names a list within that level.
   */
  readonly key?: string
  readonly level?: number
  readonly list?: string
  readonly dueMs?: number
  readonly consumer?: number
  /**
   * The message's position in the stream, if the queue is a group that has not read the message yet. `index` and
   * `position` are 0 then.
   */
  readonly unread?: UnreadHandle
}

/**
 * Where a message is in a stream: its partition and offset. A delayed message has no offset yet, so its place in the
 * log and its due time identify it.
 */
export type UnreadPosition =
  | { readonly partition: number; readonly offset: number }
  | { readonly index: number; readonly position: number; readonly dueMs: number; readonly isByClock: boolean }

/** Names a message that a stream group has not read yet. `queue` is the id of the group's queue. */
export type UnreadHandle = UnreadPosition & { readonly queue: number }

/** A message as the query `peek` returns it. */
export interface PeekedMessage extends OutgoingDelivery {
  /** The `dedupId` with which the message was published. */
  readonly dedupId?: string
}

/**
 * A message as the queries `list` and `locate` return it. For a message in flight, `attempt` is the number of the
 * current delivery. Otherwise it is the number of the next delivery.
 */
export interface QueuedMessage extends PeekedMessage {
  readonly state: MessageState
  readonly handle: MessageHandle
  /** True if the message is a dead letter in this queue. `deaths[0]` then has its origin, reason and error. */
  readonly isDead: boolean
  /** True if the message is a unique or debounced job that holds its `dedupId`. */
  readonly holdsDedupId?: true
  readonly failures: number
  /** The error of the message's last failure in this queue. Absent if that failure had no error, as after a timeout. */
  readonly lastError?: HandlerError
  /** Wall clock, milliseconds: when a delayed message is due, or when the lease of one in flight expires. */
  readonly untilMs?: number
  /** Wall clock, milliseconds: when a message in flight was delivered. */
  readonly sinceMs?: number
  /** The consumer of a message in flight, the name of its client, and the client's node while it is connected. */
  readonly consumer?: number
  readonly client?: string
  readonly node?: string
}

/** One page of messages, in the answer to the query `list` or `locate`. */
export interface MessagePage {
  readonly messages: readonly QueuedMessage[]
  /** The cursor to pass as `after` for the next page. Absent on the last page. Other pages may be short, or empty. */
  readonly next?: string
  /**
   * Only for `locate`: true if the queue is a stream group. More matches may then be in the part of the stream that the
   * group has not read. A query with `unread` searches that part.
   */
  readonly isGroup?: true
  /**
   * Only on the last page of a `locate` that has not found its one message: the job is in a Redis worker's processing
   * list, where it holds its dedup id. `list` is absent if the user may not read that list.
   */
  readonly processing?: { readonly session: number; readonly sequence: number; readonly list?: string }
}
