/** A client that checks that a purge does not begin after its call has timed out. */
import type { Client } from '../../client/index.ts'
import { Violation } from '../simulation/violation.ts'
import { Actor } from './actors.ts'

/** The start of the names of the purged queues. */
export const PURGED = 'purged.'
const PURGE_TIMEOUT_MS = 300
/** Covers the error of the client's estimate of the cluster's clock, since simulated clocks run at different speeds. */
const CLOCK_ERROR_MS = 1_500

/**
 * Purges a queue again and again through a single node. After each failure, it sends a message through any node. That
 * message must still be there when the purge is over for good.
 */
export class Purger extends Actor {
  readonly #queue = `${PURGED}${this.process.name}`

  protected work(sender: Client): void {
    const options = { servers: [this.random.pick(this.servers)], publishTimeoutMs: PURGE_TIMEOUT_MS }
    const connected = this.process.connect({ ...options, reconnect: { initialMs: 50, maxMs: 1_000 } })
    const again = () => this.after(500, () => this.shared.isBusy && this.work(sender))
    this.follow(connected, (operator) => this.#repeat(operator, sender), again)
  }

  #repeat(operator: Client, sender: Client): void {
    const next = () => this.after(this.random.exponential(200), () => this.#repeat(operator, sender))
    if (!this.shared.isBusy) return void operator.close().catch(() => {})
    if (this.shared.isUpgraded()) this.follow(this.#check(operator, sender), next, next)
    else next()
  }

  async #check(operator: Client, sender: Client): Promise<void> {
    const [own, other] = [operator.queue(this.#queue), sender.queue(this.#queue)]
    await own.declare()
    if (await succeeds(own.purge())) return
    await new Promise<void>((resolve) => this.after(CLOCK_ERROR_MS, resolve))
    await other.send('later')
    // A client's commands are applied in order, so the purge is over once this one has succeeded.
    while (!(await succeeds(own.declare()))) if (!this.shared.isBusy) return
    if ((await other.stats({ consistent: true })).ready === 0)
      throw new Violation(
        'a deletion that was given up does not begin later',
        `${this.#queue} has lost a later message`,
      )
  }
}

function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    () => false,
  )
}
