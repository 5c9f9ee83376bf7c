/** The types of `queue.stats`. */
import type { DeathReason } from '../../wire/frames/deliver.ts'
import type { ExchangeSource } from '../../wire/model/exchange.ts'
import type { StoredQueueSettings } from '../../wire/model/queue-settings.ts'
import type { BaseQueueStats } from '../../wire/model/queue-stats.ts'

/**
 * The stats of a queue at one moment, together with the settings that it has. Counters start when the queue is
 * declared.
 */
export interface QueueFigures extends BaseQueueStats, StoredQueueSettings {
  /** Counts the messages that entered the queue. */
  readonly published: number
  /** Counts the deliveries. */
  readonly delivered: number
  /** Counts the deliveries that consumers have acknowledged or rejected, or that were a message's last attempt. */
  readonly settled: number
  /** Counts the deliveries that were not the first of their message. */
  readonly redelivered: number
  /** Counts the messages that left the queue as dead letters. */
  readonly deadLettered: number
  /** The names of the settings that an operator has overridden. Undefined if there are none. */
  readonly overridden?: string[]
  /** The redrives and moves from this queue: those that run, and the latest that have ended. */
  readonly redrives?: RedriveStats[]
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

/** The progress of a redrive or a move. */
export interface RedriveStats {
  /** The number that the cluster gave the redrive or move. */
  readonly redrive: number
  /** The target queue. Undefined if each dead letter returns to the queue that it came from. */
  readonly to?: string
  /** The option `origin`. */
  readonly origin?: string
  /** Set if the redrive moves only the dead letters that came from the queues of this user. */
  readonly user?: string
  /** The option `reason`. */
  readonly reason?: DeathReason
  /** The option `perSecond`. */
  readonly perSecond?: number
  /** True for a move, which takes all ready messages and not only dead letters. */
  readonly isMove?: true
  /** The option `max` of a move. */
  readonly max?: number
  /** The number of messages that were moved so far. */
  readonly moved: number
  /** True once the redrive or move has ended. */
  readonly isDone: boolean
  /** Set if messages stayed behind, because this target queue was full or was deleted. */
  readonly stoppedBy?: { readonly queue: string; readonly reason: 'full' | 'deleted' }
}
