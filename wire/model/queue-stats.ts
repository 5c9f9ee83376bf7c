/** The statistics of a queue that the state machine produces and the SDK returns. */

import type { DeathReason } from './delivery.ts'
import type { ExchangeSource } from './exchange.ts'
import type { PolicyDefinition, PolicyStats } from './policies/policy.ts'
import type { QueueSettings, StoredQueueSettings } from './queue-settings.ts'
import type { GroupStats } from './stream.ts'

/** Returns how many of a stream group's `ready` messages are still only in its stream. 0 for an ordinary queue. */
export function unreadOf({ group }: Pick<BaseQueueStats, 'group'>): number {
  return group?.unread?.reduce((sum, count) => sum + count, 0) ?? 0
}

export interface BaseQueueStats {
  /** The name of the queue. */
  readonly queue: string
  /** False if the queue is deleted with its last consumer. */
  readonly durable: boolean
  /** True if the queue belongs to one client. */
  readonly exclusive: boolean
  /**
   * The number of ready messages, which wait for a consumer. For a stream group it includes the unread messages of its
   * stream.
   */
  readonly ready: number
  /** The number of messages in flight: delivered, and not yet settled. */
  readonly unsettled: number
  /** The number of delayed messages, which are not due yet. */
  readonly delayed: number
  /** The number of parents in flows that wait for their children. Undefined if there are none. */
  readonly blocked?: number
  /**
   * The number of consumers whose clients are connected or have only just disconnected. Calls of `receive` do not
   * count.
   */
  readonly consumers: number
  /** True while the queue is paused. */
  readonly paused: boolean
  /** When a pause ends by itself, in milliseconds since 1970. */
  readonly resumesAtMs?: number
  /** The state of the group. Present only if the queue is a group of a stream. */
  readonly group?: GroupStats
  /** The number of results that the queue keeps. Undefined unless it has the setting `results`. */
  readonly storedResults?: number
  /** Counts the messages that entered the queue. */
  readonly published: number
  /** Counts the deliveries. */
  readonly delivered: number
  /** Counts the deliveries that consumers have acknowledged or rejected, or that were a message's last attempt. */
  readonly settled: number
  /** Counts the redeliveries: all deliveries of a message after its first. */
  readonly redelivered: number
  /** Counts the messages that left the queue as dead letters. */
  readonly deadLettered: number
  /**
   * Set if the user who configured `deadLetter` has lost a permission that this setting needs. The text names that
   * permission. Meanwhile dead letters go to `meshmq.dead-letters`.
   */
  readonly deadLetterRefusal?: string
  /** The names of the settings that an operator has overridden. Undefined if there are none. */
  readonly overridden?: string[]
  /** For each of these settings, the name or pattern of the override that wins. Only `queue.stats` has it. */
  readonly overriddenBy?: Readonly<Record<string, string>>
  /** The policies that apply to the queue, and the settings that they determine. Undefined if there are none. */
  readonly policies?: PolicyStats
  /** The redrives and moves from this queue: those that run, and the latest that have ended. */
  readonly redrives?: RedriveStats[]
}

/** The effective settings of a queue and its number of ready messages, as the adapters read them. */
export interface QueueInfo extends QueueSettings {
  readonly ready: number
  /**
   * The queue's settings before policies are applied. A new declaration of the queue is compared with these settings.
   * Set only if the queue has policies.
   */
  readonly withoutPolicies?: QueueSettings
  /** If the queue has policies: their merged definitions. */
  readonly policyDefinition?: PolicyDefinition
}

/** The progress of a redrive or a move. */
export interface RedriveStats {
  /** The number that the cluster gave the redrive or move. */
  readonly redrive: number
  /** The target queue. Undefined if each dead letter returns to the queue that it came from. */
  readonly to?: string
  /** Set if the redrive moves only the dead letters that came from this queue. */
  readonly origin?: string
  /** Set if the redrive moves only the dead letters that came from the queues of this user. */
  readonly user?: string
  /** Set if the redrive moves only the dead letters with this reason. */
  readonly reason?: DeathReason
  /** The most messages that are moved per second, if a limit was given. */
  readonly perSecond?: number
  /** True for a move, which takes all ready messages and not only dead letters. */
  readonly isMove?: true
  /** The most messages that the move takes in total, if a limit was given. */
  readonly max?: number
  /** The number of messages that were moved so far. */
  readonly moved: number
  /** True once the redrive or move has ended. */
  readonly isDone: boolean
  /** True while the memory alarm pauses the redrive or move, until consumers reduce the target queue's backlog. */
  readonly waitsForMemory?: true
  /** True if the redrive or move was cancelled before it had finished. */
  readonly isCancelled?: true
  /** Set if the move left messages behind: the queue named here was full, deleted, or forbidden to the user. */
  readonly stoppedBy?: { readonly queue: string; readonly reason: 'full' | 'deleted' | 'forbidden' }
}

/**
 * The stats of a queue at one moment, together with the settings that it has. Counters start when the queue is
 * declared.
 */
export interface QueueFigures extends BaseQueueStats, StoredQueueSettings {
  /** Nodes of a later release may report further fields. */
  readonly [figure: string]: unknown
}

/** The result of `queue.stats`. */
export interface QueueStats extends QueueFigures {
  /** The patterns that the queue is bound to. */
  readonly bindings: readonly string[]
  /** The bindings from exchanges to the queue. Undefined if there are none. */
  readonly boundTo?: readonly ExchangeSource[]
}
