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
  /** The consumers that were idle at the last check. A running check ends when `stop` replaces this map. */
  #observations = new Map<Consumer, Observation>()
  #cancel = () => {}

  constructor(clock: Clock, callbacks: WatchdogCallbacks) {
    this.#clock = clock
    this.#callbacks = callbacks
  }

  /** Called after each new attachment. */
  start(): void {
    this.stop()
    this.#schedule()
  }

  stop(): void {
    this.#cancel()
    this.#observations = new Map()
  }

  #schedule(): void {
    this.#cancel = this.#clock.setTimer(CHECK_MS, () => void this.#check(), 'periodic')
  }

  /** Sends one query for each queue, one at a time, so that many idle consumers cannot overload their node. */
  async #check(): Promise<void> {
    const idle = this.#observe()
    const observations = this.#observations
    const isStopped = (): boolean => this.#observations !== observations
    for (const [queue, consumers] of idle) {
      const ready = await this.#callbacks.ready(queue).catch(() => undefined)
      if (ready !== undefined && !isStopped() && this.#countStrikes(consumers, ready)) this.#callbacks.stalled(queue)
      if (isStopped()) return
    }
    this.#schedule()
  }

  /** Records the idle consumers. Returns those that have received nothing since the last check, by queue. */
  #observe(): Map<string, Consumer[]> {
    const [previous, idle] = [this.#observations, new Map<string, Consumer[]>()]
    this.#observations = new Map()
    for (const consumer of this.#callbacks.consumers()) {
      if (!consumer.isIdle) continue
      const { lastDelivery, queue } = consumer
      const observation = previous.get(consumer)
      const wasIdle = observation?.lastDelivery === lastDelivery
      this.#observations.set(consumer, wasIdle ? observation : { lastDelivery, strikes: 0 })
      if (!wasIdle) continue
      if (!idle.has(queue)) idle.set(queue, [])
      idle.get(queue)!.push(consumer)
    }
    return idle
  }

  /** Returns true if one of the consumers is stalled. Their queue has `ready` messages. */
  #countStrikes(consumers: readonly Consumer[], ready: number): boolean {
    for (const consumer of consumers) {
      const observation = this.#observations.get(consumer)!
      // The consumer is not stalled if it has received a message while the watchdog was querying its queue.
      const isStalled = ready > 0 && consumer.isIdle && consumer.lastDelivery === observation.lastDelivery
      observation.strikes = isStalled ? observation.strikes + 1 : 0
      if (observation.strikes >= STRIKES_MAX) return true
    }
    return false
  }
}
