/** The types of `queue.stats`. */
import type { ExchangeSource } from '../../wire/model/exchange.ts'
import type { StoredQueueSettings } from '../../wire/model/queue-settings.ts'
import type { BaseQueueStats } from '../../wire/model/queue-stats.ts'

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
