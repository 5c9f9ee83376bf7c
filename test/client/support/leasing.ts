/**
 * A small model of the leases of one consumer. It redelivers each message whose lease has expired, and reports late
 * settles as stale.
 */
import { FrameKind } from '../../../wire/frame.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import type { ManualClock } from './manual-clock.ts'
import type { ScriptedNode } from './scripted-node.ts'

interface Lease {
  readonly body: unknown
  readonly attempt: number
  deadlineMs: number
}

/** The steps in which time passes, milliseconds. */
const STEP_MS = 50

export class Leasing {
  readonly #node: ScriptedNode
  readonly #clock: ManualClock
  readonly #consumer: number
  readonly #visibilityTimeoutMs: number
  readonly #open = new Map<number, Lease>()
  #last = 0
  /** How many settle frames were handled. */
  #read = 0
  #heardMs = 0
  /** The longest time in which nothing came from the client. */
  silenceMs = 0
  /** How many extensions made a delivery's time end earlier. */
  shortened = 0

  constructor(node: ScriptedNode, clock: ManualClock, consumer: number, visibilityTimeoutMs: number) {
    this.#node = node
    this.#clock = clock
    this.#consumer = consumer
    this.#visibilityTimeoutMs = visibilityTimeoutMs
    this.#read = node.settles.length
    this.#heardMs = clock.now()
    node.auto.settle = false
  }

  /** The number of deliveries that are neither settled nor requeued. */
  get open(): number {
    return this.#open.size
  }

  deliver(bodies: readonly unknown[], attempt = 1): void {
    const deadlineMs = this.#clock.now() + this.#visibilityTimeoutMs
    const first = this.#last + 1
    for (const body of bodies) this.#open.set(++this.#last, { body, attempt, deadlineMs })
    this.#node.socket.deliver(this.#consumer, first, bodies, { attempt })
  }

  /** Lets time pass. The node sends a heartbeat every `heartbeatMs`. */
  async pass(ms: number, heartbeatMs = Number.POSITIVE_INFINITY): Promise<void> {
    for (let passed = STEP_MS; passed <= ms; passed += STEP_MS) {
      const { frames } = this.#node
      await this.#clock.advance(STEP_MS)
      if (passed % heartbeatMs === 0) this.#node.socket.heartbeat()
      await this.#clock.settle()
      if (this.#node.frames > frames) this.#heardMs = this.#clock.now()
      this.silenceMs = Math.max(this.silenceMs, this.#clock.now() - this.#heardMs)
      this.#settle()
      this.#expire()
      await this.#clock.settle()
    }
  }

  #settle(): void {
    for (const { sequence: tag, items } of this.#node.settles.slice(this.#read)) {
      const stale: [number, number, number][] = []
      for (const { firstDelivery, count, outcome, ms } of items) {
        for (let number = firstDelivery; number < firstDelivery + count; number++) {
          const lease = this.#open.get(number)
          if (lease === undefined) stale.push([this.#consumer, number, 1])
          else if (outcome === SettleOutcome.extended || outcome === SettleOutcome.kept) this.#extend(lease, ms)
          else if (outcome === SettleOutcome.accepted) this.#open.delete(number)
          // The message was released, and is redelivered at once. A claim leaves the lease as it is.
          else if (outcome !== SettleOutcome.claimed) lease.deadlineMs = 0
        }
      }
      this.#node.socket.say(FrameKind.settled, { tag, stale })
    }
    this.#read = this.#node.settles.length
  }

  #extend(lease: Lease, ms: number): void {
    const deadlineMs = this.#clock.now() + ms
    if (deadlineMs < lease.deadlineMs) this.shortened++
    lease.deadlineMs = deadlineMs
  }

  #expire(): void {
    for (const [number, { body, attempt, deadlineMs }] of [...this.#open]) {
      if (deadlineMs > this.#clock.now()) continue
      this.#open.delete(number)
      this.deliver([body], attempt + 1)
    }
  }
}
