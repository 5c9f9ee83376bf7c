/** The shop's backend. It adds the customers' user, works on their orders, and changes their carts. */
import { sleep } from '../../../client/base/timeouts.ts'
import type { Client, Message } from '../../../client/index.ts'
import type { Random } from '../../support/random.ts'
import { Actor, type ActorContext } from '../actors.ts'
import type { SimulatedClient } from '../client.ts'
import {
  CUSTOMERS,
  cartOf,
  DELETED_KEY,
  DOMAIN,
  type History,
  LASTING_KEYS,
  MESSAGES_PER_SECOND,
  ORDERS,
  type Order,
  type Report,
} from './history.ts'

export class Shop extends Actor {
  client: Client | undefined
  readonly #history: History

  constructor(process: SimulatedClient, shared: ActorContext, random: Random, history: History) {
    super(process, shared, random)
    this.#history = history
  }

  protected work(client: Client): void {
    const again = () => this.after(300, () => this.work(client))
    if (this.#history.isOpen) {
      this.client = client
      this.#consume(client)
      this.#changeCart(client)
    } else this.follow(this.#open(client), () => this.work(client), again)
  }

  async #open(client: Client): Promise<void> {
    const settings = { results: { ttlMs: 3_600_000 }, maxAttempts: 2, visibilityTimeoutMs: 3_000 }
    await Promise.all([
      client.queue(ORDERS).declare(settings),
      ...CUSTOMERS.map((customer) => client.store(cartOf(customer)).declare()),
      client.admin.setUser('customer', {
        trust: { [`certificate:dns=${DOMAIN}`]: true },
        rights: { write: [ORDERS], read: [cartOf('{{cn}}')] },
        quotas: { messagesPerSecond: MESSAGES_PER_SECOND },
      }),
    ])
    this.#history.isOpen = true
  }

  #consume(client: Client): void {
    const again = () => this.after(300, () => this.#consume(client))
    const consuming = client.queue(ORDERS).consume((message) => this.#handle(message), { concurrency: 20 })
    this.follow(consuming, ({ closed }) => this.follow(closed, again, again), again)
  }

  async #handle(message: Message): Promise<Report> {
    const history = this.#history
    const { name, steps, stepMs, failures, waitsForWatcher } = message.body as Order
    history.started.add(name)
    for (let step = 0; step < steps; step++) {
      const report = ++history.reports
      await message.progress!({ name, report })
      do await sleep(this.process.clock, stepMs)
      while (waitsForWatcher && !history.seen.has(report))
    }
    if (message.attempt <= failures) throw new Error(name)
    return { name, report: ++history.reports }
  }

  #changeCart(client: Client): void {
    if (!this.shared.isBusy) return
    const { random } = this
    this.after(random.exponential(400), () => this.#changeCart(client))
    const [customer, key] = [random.pick(CUSTOMERS), random.pick([...LASTING_KEYS, DELETED_KEY])]
    const cart = client.store(cartOf(customer))
    const change = <T>(call: Promise<T>) => this.watch(`change ${key}`, 2 * this.shared.work.publishTimeoutMs, call)
    const revisions = this.#history.revisions.get(customer)!
    if (key === DELETED_KEY && random.chance(0.5)) this.follow(change(cart.delete(key)), () => {})
    else
      this.follow(change(cart.set(key, customer)), ({ revision }) => {
        if (key !== DELETED_KEY) revisions.set(key, Math.max(revision, revisions.get(key) ?? 0))
      })
  }
}
