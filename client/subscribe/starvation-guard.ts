/**
 * Keeps a stuck subscription from starving the others on the same queue. Messages that are buffered for it use up the
 * prefetch of all the client's consumers, so the other subscriptions get nothing. The guard detects this and requeues
 * those messages. As long as every subscription makes progress, messages keep the order of the queue.
 */

import type { ClaimHost } from '../consume/consumer-setup.ts'
import type { Lane, Lanes, Taker } from './pattern-buffers.ts'
import type { Strays } from './undeliverable.ts'

/** Time between two checks, milliseconds. A buffer that dispatches nothing in that time counts as stuck. */
const LOOK_MS = 3_000

export class Crowding {
  readonly #queue: string
  readonly #host: ClaimHost
  readonly #lanes: Lanes
  readonly #strays: Strays
  #takers: readonly Taker[] = []
  #cancelTimer: (() => void) | undefined

  constructor(queue: string, host: ClaimHost, lanes: Lanes, strays: Strays) {
    this.#queue = queue
    this.#host = host
    this.#lanes = lanes
    this.#strays = strays
  }

  /** Starts periodic checks, which continue while messages are buffered or being requeued. */
  watch(takers: readonly Taker[]): void {
    this.#takers = takers
    if (takers.length < 2 || this.#cancelTimer !== undefined || !this.#isWaiting()) return
    for (const lane of this.#lanes) lane.handedBefore = lane.handedOut
    this.#cancelTimer = this.#host.clock.setTimer(LOOK_MS, () => this.#look())
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  #isWaiting(): boolean {
    for (const lane of this.#lanes) if (lane.isPassedOver || lane.first !== undefined) return true
    return false
  }

  #look(): void {
    this.#cancelTimer = undefined
    const isSomebodyIdle = this.#takers.some(({ hasRoom }) => hasRoom)
    const stuck: Lane[] = []
    for (const lane of this.#lanes) {
      const hasRecovered = lane.first === undefined && lane.takers.some(({ hasRoom }) => hasRoom)
      if (hasRecovered || (!isSomebodyIdle && !isHung(lane))) lane.isPassedOver = false
      else if (lane.isPassedOver || (lane.first !== undefined && lane.handedOut === lane.handedBefore)) stuck.push(lane)
    }
    if (stuck.length > 0) void this.#makeWay(stuck)
    this.watch(this.#takers)
  }

  /**
   * Requeues the messages of these buffers if that helps: the queue has ready messages for the idle subscriptions, or
   * the handlers are hung and another client consumes the queue.
   */
  async #makeWay(stuck: readonly Lane[]): Promise<void> {
    const info = await this.#host.factsOf(this.#queue).catch(() => undefined)
    if (info === undefined) return
    const hasOthers = this.#strays.noteConsumers(info.consumers)
    for (const lane of stuck) {
      if (info.ready === 0 && !(hasOthers && isHung(lane))) continue
      if (lane.handedOut !== lane.handedBefore || lane.nextTaker() !== undefined) continue
      lane.isPassedOver = true
      this.#strays.makeWay(lane)
    }
  }
}

function isHung({ takers }: Lane): boolean {
  return takers.length > 0 && takers.every(({ isOverdue }) => isOverdue)
}
