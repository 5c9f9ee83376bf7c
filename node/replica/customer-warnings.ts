/** Logs what customers lose so that they stop nobody else. Customers can cause that often, so lines are limited. */

import type { Effect } from '../machine/index.ts'

const PERIOD_MS = 60_000
/** In each period, a warning is logged once for each customer, and for at most this many. The metrics count all. */
const WARNINGS_MAX = 100

type Loss = Extract<Effect, { type: 'deadLettersDeleted' | 'slowConsumerEnded' }>

export class CustomerWarnings {
  readonly #warn: (message: string, fields: Record<string, string>) => void
  readonly #logged = new Set<string>()
  #untilMs = 0

  constructor(warn: (message: string, fields: Record<string, string>) => void) {
    this.#warn = warn
  }

  add(loss: Loss, nowMs: number): void {
    if (nowMs >= this.#untilMs) {
      this.#logged.clear()
      this.#untilMs = nowMs + PERIOD_MS
    }
    const { type, customer } = loss
    const key = `${type} ${customer}`
    if (this.#logged.has(key) || this.#logged.size >= WARNINGS_MAX) return
    this.#logged.add(key)
    if (type === 'deadLettersDeleted')
      this.#warn('new dead letters of a customer are deleted, since it has too many; delete or redrive the others', {
        customer,
      })
    else
      this.#warn("a customer's session has ended, since its stalled private queues filled a publisher's quota", {
        customer,
        publisher: loss.publisher,
      })
  }
}
