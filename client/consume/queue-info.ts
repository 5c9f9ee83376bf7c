/** What the cluster reports of a queue, for the code that hands out its messages. */
import type { Clock } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import type { OwnBindings } from './own-bindings.ts'

export interface QueueFacts {
  readonly durable: boolean
  readonly exclusive: boolean
  /** Messages that wait for a consumer. */
  readonly ready: number
  readonly consumers: number
  readonly bindings: readonly string[]
}

/** The client, as code that hands out messages of a queue sees it. */
export interface QueueObserver {
  readonly clock: Clock
  readonly logger: Logger
  factsOf(queue: string): Promise<QueueFacts>
  readonly ownBindings: OwnBindings
}
