/**
 * Detects stalled consumers: they are idle although their queue has ready messages. Some component between this client
 * and the cluster has then lost track of them, even if the connection seems healthy. A new attachment repairs that.
 */
import type { Clock } from '../base/clock.ts'
import type { Consumer } from './consumer.ts'

/** Time between two checks, milliseconds. */
const LOOK_MS = 30_000
/** A consumer counts as stalled after this many consecutive failed checks. */
const STRIKES_MAX = 2

export interface WatchdogHost {
  consumers(): Iterable<Consumer>
  /** Queries the queue's number of ready messages. Rejects if the query fails. */
  ready(queue: string): Promise<number>
  stalled(queue: string): void
}

interface Look {
  readonly lastDelivery: number
  strikes: number
}

export class Watchdog {
  readonly #clock: Clock
  readonly #host: WatchdogHost
  /** The consumers that were idle at the last check. */
  #looks = new Map<Consumer, Look>()
  #cancel = () => {}

  constructor(clock: Clock, host: WatchdogHost) {
    this.#clock = clock
    this.#host = host
  }

  /** Starts the checks. Called after each new attachment. */
  start(): void {
    this.stop()
    this.#cancel = this.#clock.setTimer(LOOK_MS, () => this.#look(), 'periodic')
  }

  stop(): void {
    this.#cancel()
    this.#looks.clear()
  }

  #look(): void {
    const former = this.#looks
    this.#looks = new Map()
    for (const consumer of this.#host.consumers()) {
      if (!consumer.isIdle) continue
      const { lastDelivery } = consumer
      const look = former.get(consumer)
      if (look?.lastDelivery === lastDelivery) this.#suspect(consumer, look)
      this.#looks.set(consumer, look?.lastDelivery === lastDelivery ? look : { lastDelivery, strikes: 0 })
    }
    this.#cancel = this.#clock.setTimer(LOOK_MS, () => this.#look(), 'periodic')
  }

  #suspect(consumer: Consumer, look: Look): void {
    const decide = (ready: number) => {
      // A message that arrived during the query shows that the consumer works.
      const isPassedOver = ready > 0 && consumer.isIdle && consumer.lastDelivery === look.lastDelivery
      look.strikes = isPassedOver ? look.strikes + 1 : 0
      if (look.strikes < STRIKES_MAX || this.#looks.get(consumer) !== look) return
      look.strikes = 0
      this.#host.stalled(consumer.queue)
    }
    this.#host.ready(consumer.queue).then(decide, () => {})
  }
}
