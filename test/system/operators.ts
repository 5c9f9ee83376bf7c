/** Clients that operate on whole queues: one limits their lengths, another one redrives dead letters. */
import type { Client } from '../../client/index.ts'
import { Actor } from './actors.ts'

/** Limits the lengths of queues while other clients publish, and unsets the limits when they are idle. */
export class Limiter extends Actor {
  protected work(client: Client): void {
    const { isBusy, ledger, work } = this.shared
    const next = () => this.after(this.random.exponential(400), () => this.work(client))
    const limit = { maxLength: this.random.pick([2, 10, 50]), overflow: 'reject' } as const
    const changes = isBusy ? limit : { maxLength: null, overflow: null }
    const queues = isBusy ? [this.random.pick(ledger.queues)] : ledger.queues
    const declared = Promise.all(queues.map((queue) => client.queue(queue).declare(changes)))
    this.follow(this.watch(`limit ${queues}`, 2 * work.publishTimeoutMs, declared), isBusy ? next : () => {}, next)
  }
}

/** The queue whose messages `Redriver` rejects. */
export const REDRIVEN = 'redriven'
/** At one per second, the redrive of this many dead letters lasts longer than other queues may wait. */
const LETTERS = 20

/** Creates dead letters, and redrives them slowly. */
export class Redriver extends Actor {
  isUnderWay = false

  protected work(client: Client): void {
    this.follow(this.#makeLetters(client), () => {
      this.isUnderWay = true
      this.follow(client.queue('meshmq.dead-letters').redrive({ origin: REDRIVEN, perSecond: 1 }), () => {
        this.isUnderWay = false
      })
    })
  }

  async #makeLetters(client: Client): Promise<void> {
    const queue = client.queue(REDRIVEN)
    await queue.declare()
    await Promise.all(Array.from({ length: LETTERS }, (_, i) => queue.send(i)))
    for (let left = LETTERS; left > 0;) {
      const messages = await queue.receive({ max: left, waitMs: 1_000 })
      await Promise.all(messages.map((message) => message.reject()))
      left -= messages.length
    }
  }
}
