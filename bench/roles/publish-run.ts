/**
 * Publishes, or sends requests, with a limited number in flight, and measures the time of each confirmation or reply.
 */
import { Latencies, type LatencySummary, wallMs } from '../stats/figures.ts'

export interface PublishPlan {
  readonly window: number
  /**
   * When to stop: some seconds after the warm-up, or after a number of messages, counted from the first. Nothing is
   * counted in the warm-up: meanwhile code is compiled, and connections reach their full speed. A timed run
   * also ends after `messagesMax`, and its warm-up after a quarter of them. If nothing is confirmed in the measured
   * time, that time is extended to the first confirmation.
   */
  readonly until:
    | { readonly warmUpSeconds: number; readonly seconds: number; readonly messagesMax?: number }
    | { readonly messages: number }
}

export interface PublishFigures {
  readonly acked: number
  readonly errors: number
  readonly lastError: string
  /** Confirmations per second during the measured time. */
  readonly rate: number
  readonly latency: LatencySummary
  readonly startedMs: number
  readonly endedMs: number
}

const WARM_UP_SHARE_MAX = 0.25

export class PublishRun {
  readonly finished: Promise<void>
  /** Publishes the message with this number. Resolves when the message is confirmed. */
  readonly #publish: (id: number) => Promise<unknown>
  readonly #window: number
  readonly #latencies = new Latencies()
  readonly #startedMs = wallMs()
  readonly #messagesMax: number
  #measuredMs: number
  #from: number
  #sent = 0
  #inFlight = 0
  #acked = 0
  #counted = 0
  #errors = 0
  #lastError = ''
  #endedAt = 0
  #finish = () => {}

  constructor({ window, until }: PublishPlan, publish: (id: number) => Promise<unknown>) {
    this.#publish = publish
    this.#window = window
    const now = performance.now()
    this.#from = 'seconds' in until ? now + until.warmUpSeconds * 1000 : now
    this.#measuredMs = 'seconds' in until ? until.seconds * 1000 : Number.POSITIVE_INFINITY
    this.#messagesMax = 'messages' in until ? until.messages : (until.messagesMax ?? Number.POSITIVE_INFINITY)
    this.finished = new Promise((resolve) => {
      this.#finish = resolve
    })
    this.#pump()
  }

  figures(): PublishFigures {
    const measuredMs = Math.min(this.#measuredMs, this.#endedAt - this.#from)
    return {
      acked: this.#acked,
      errors: this.#errors,
      lastError: this.#lastError,
      rate: (this.#counted / measuredMs) * 1000,
      latency: this.#latencies.summary(),
      startedMs: this.#startedMs,
      endedMs: performance.timeOrigin + this.#endedAt,
    }
  }

  #pump(): void {
    while (this.#inFlight < this.#window && this.#sent < this.#messagesMax && this.#endedAt === 0) {
      this.#inFlight += 1
      const calledAt = performance.now()
      this.#publish(this.#sent++).then(
        () => this.#settled(calledAt, undefined),
        (error: unknown) => this.#settled(calledAt, error),
      )
    }
  }

  #settled(calledAt: number, error: unknown): void {
    const now = performance.now()
    const to = this.#from + this.#measuredMs
    this.#inFlight -= 1
    if (error === undefined) {
      this.#acked += 1
      if (now >= this.#from && (now < to || this.#counted === 0)) {
        this.#measuredMs = Math.max(this.#measuredMs, now - this.#from)
        this.#counted += 1
        this.#latencies.add(now - calledAt)
      }
    } else {
      this.#errors += 1
      this.#lastError = String(error)
    }
    if (now < this.#from && this.#acked >= WARM_UP_SHARE_MAX * this.#messagesMax) this.#from = now
    if (this.#endedAt === 0 && now >= to) this.#endedAt = now
    this.#pump()
    if (this.#inFlight > 0) return
    if (this.#endedAt === 0) this.#endedAt = now
    this.#finish()
  }
}
