/**
 * Checks consumers that hold nothing and get nothing. If their queue has waiting messages all the while, something
 * between this client and the cluster has forgotten them, even if the connection looks alive. A new attachment repairs
 * that.
 */
import type { Clock } from '../base/clock.ts'
import type { Consumer } from './consumer.ts'

/** Time between two checks, milliseconds. */
const LOOK_MS = 30_000
/** The client acts when this many checks in a row find the same consumer without messages. */
const STRIKES_MAX = 2

export interface WatchdogHost {
  consumers(): Iterable<Consumer>
  /** Returns the number of messages of the queue that wait for a consumer. Rejects if nobody can tell. */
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
  /** The consumers that held nothing at the last check. */
  #looks = new Map<Consumer, Look>()
  #cancel = () => {}

  constructor(clock: Clock, host: WatchdogHost) {
    this.#clock = clock
    this.#host = host
  }

  /** Begins the checks, after each new attachment. */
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
      // A message that arrived while the question was under way clears the consumer.
      const isPassedOver = ready > 0 && consumer.isIdle && consumer.lastDelivery === look.lastDelivery
      look.strikes = isPassedOver ? look.strikes + 1 : 0
      if (look.strikes < STRIKES_MAX || this.#looks.get(consumer) !== look) return
      look.strikes = 0
      this.#host.stalled(consumer.queue)
    }
    this.#host.ready(consumer.queue).then(decide, () => {})
  }
}
