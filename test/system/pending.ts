/**
 * Checks that the promises of clients settle by their deadlines, with some slack. Promises of a client that has died
 * are ignored.
 */
import type { Scheduler } from '../simulation/scheduler.ts'
import { Violation } from '../simulation/violation.ts'
import type { SimulatedClient } from './client.ts'

/** Slack for slow clocks, and for the event-loop turns that a promise takes to settle. */
const SLACK_MS = 1_000

interface Open {
  readonly what: string
  readonly client: SimulatedClient
  deadline: number
}

export class Pending {
  readonly #scheduler: Scheduler
  readonly #open = new Set<Open>()

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  get size(): number {
    return this.#open.size
  }

  /** Returns the same promise, and expects it to settle within `ms` of the client's time. */
  watch<T>(client: SimulatedClient, what: string, ms: number, promise: Promise<T>): Promise<T> {
    const open: Open = { what, client, deadline: this.#scheduler.now() + 1.1 * ms + SLACK_MS }
    this.#open.add(open)
    const over = () => this.#open.delete(open)
    promise.then(over, over)
    return promise
  }

  /** Extends the client's deadlines by the time for which it was paused. */
  extend(client: SimulatedClient, ms: number): void {
    for (const open of this.#open) if (open.client === client) open.deadline += ms
  }

  died(client: SimulatedClient): void {
    for (const open of this.#open) if (open.client === client) this.#open.delete(open)
  }

  /** The number of pending promises of all processes of the client with this name. */
  openOf(name: string): number {
    return [...this.#open].filter(({ client }) => client.name.startsWith(`${name}.`)).length
  }

  /** Lists a few of the pending promises. */
  describe(): string {
    return [...this.#open]
      .slice(0, 10)
      .map(({ what, client }) => `${client.name} ${what}`)
      .join(', ')
  }

  check(): void {
    const now = this.#scheduler.now()
    for (const { what, client, deadline } of this.#open) {
      if (now > deadline && !client.host.clock.paused) {
        throw new Violation('every promise settles by its deadline', `${client.name}: ${what}`)
      }
    }
  }
}
