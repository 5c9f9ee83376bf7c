/**
 * Detects stalled consumers, which are idle although their queue has ready messages. This means that some component
 * between the client and the cluster has lost track of the consumer, even if the connection seems healthy. A reconnect
 * repairs that.
 */
import type { Clock } from '../base/clock.ts'
import type { Consumer } from './consumer.ts'

/** The interval at which idle consumers are checked for being stalled, milliseconds. */
const CHECK_MS = 30_000
/** A consumer counts as stalled after this many consecutive checks find it idle while its queue has ready messages. */
const STRIKES_MAX = 2

export interface WatchdogCallbacks {
  consumers(): Iterable<Consumer>
  ready(queue: string): Promise<number>
  stalled(queue: string): void
}

interface Observation {
  readonly lastDelivery: number
  strikes: number
}

export class Watchdog {
  readonly #clock: Clock
  readonly #callbacks: WatchdogCallbacks
  /** The consumers that were idle at the last check. */
  #observations = new Map<Consumer, Observation>()
  #cancel = () => {}

  constructor(clock: Clock, callbacks: WatchdogCallbacks) {
    this.#clock = clock
    this.#callbacks = callbacks
  }

  /** Called after each new attachment. */
  start(): void {
    this.stop()
    this.#cancel = this.#clock.setTimer(CHECK_MS, () => this.#check(), 'periodic')
  }

  stop(): void {
    this.#cancel()
    this.#observations.clear()
  }

  #check(): void {
    const previous = this.#observations
    this.#observations = new Map()
    for (const consumer of this.#callbacks.consumers()) {
      if (!consumer.isIdle) continue
      const { lastDelivery } = consumer
      const observation = previous.get(consumer)
      if (observation?.lastDelivery === lastDelivery) this.#probe(consumer, observation)
      this.#observations.set(
        consumer,
        observation?.lastDelivery === lastDelivery ? observation : { lastDelivery, strikes: 0 },
      )
    }
    this.#cancel = this.#clock.setTimer(CHECK_MS, () => this.#check(), 'periodic')
  }

  #probe(consumer: Consumer, observation: Observation): void {
    const decide = (ready: number) => {
      // The consumer is not stalled if it has received a message while the watchdog was querying its queue.
      const isStalled = ready > 0 && consumer.isIdle && consumer.lastDelivery === observation.lastDelivery
      observation.strikes = isStalled ? observation.strikes + 1 : 0
      if (observation.strikes < STRIKES_MAX || this.#observations.get(consumer) !== observation) return
      observation.strikes = 0
      this.#callbacks.stalled(consumer.queue)
    }
    this.#callbacks.ready(consumer.queue).then(decide, () => {})
  }
}
