/** Detects deliveries of a channel that stay unacknowledged for longer than `x-consumer-timeout`. */
import { TIMER_MS_MAX } from '../../../../wire/limits.ts'
import type { Clock } from '../../shared/adapter.ts'

interface Deadline {
  readonly atMs: number
  readonly timeoutMs: number
}

export class AckTimeouts<Delivery extends object> {
  readonly #clock: Clock
  readonly #open: () => Iterable<Delivery>
  readonly #exceeded: (timeoutMs: number) => void
  readonly #deadlines = new WeakMap<Delivery, Deadline>()
  /** When the deliveries are next checked for a timeout; infinity if no check is scheduled. */
  #nextMs = Number.POSITIVE_INFINITY
  #cancelTimer = () => {}
  /** The deliveries of one millisecond share their deadline, to save memory. */
  #latest: Deadline | undefined

  /** `open` returns the deliveries that the client has not settled. */
  constructor(clock: Clock, open: () => Iterable<Delivery>, exceeded: (timeoutMs: number) => void) {
    this.#clock = clock
    this.#open = open
    this.#exceeded = exceeded
  }

  begin(delivery: Delivery, timeoutMs: number): void {
    const atMs = Math.ceil(this.#clock.now() + timeoutMs)
    if (this.#latest?.atMs !== atMs || this.#latest.timeoutMs !== timeoutMs) this.#latest = { atMs, timeoutMs }
    this.#deadlines.set(delivery, this.#latest)
    if (atMs < this.#nextMs) this.#scheduleCheck(atMs)
  }

  stop(): void {
    this.#cancelTimer()
  }

  #scheduleCheck(atMs: number): void {
    this.#cancelTimer()
    this.#nextMs = atMs
    const remainingMs = Math.min(atMs - this.#clock.now(), TIMER_MS_MAX)
    // After a stall of this process, acknowledgements may be waiting in the socket. Let them be read before checking
    // for timeouts.
    this.#cancelTimer = this.#clock.setTimer(remainingMs, () => this.#clock.defer(() => this.#check()))
  }

  #check(): void {
    let first: Deadline | undefined
    for (const delivery of this.#open()) {
      const deadline = this.#deadlines.get(delivery)
      if (deadline !== undefined && deadline.atMs < (first?.atMs ?? Number.POSITIVE_INFINITY)) first = deadline
    }
    this.#nextMs = Number.POSITIVE_INFINITY
    if (first === undefined) return
    if (first.atMs > this.#clock.now()) this.#scheduleCheck(first.atMs)
    else this.#exceeded(first.timeoutMs)
  }
}
