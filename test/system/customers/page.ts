/** A customer's page. It sends orders, watches them and its cart, and tries to watch those of the other customer. */
import { isDeepStrictEqual } from 'node:util'
import { type Client, type JobStatus, MeshError } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'
import type { Random } from '../../support/random.ts'
import { Actor, type ActorContext } from '../actors.ts'
import type { SimulatedClient } from '../client.ts'
import { CUSTOMERS, cartOf, type History, MESSAGES_PER_SECOND, ORDERS, type Order, type Report } from './history.ts'

const STATUS_EVERY_MS_MIN = 100
const WATCHES_MAX = 6

/** The customer whose page runs in this process, if there is one. */
export function customerOf({ name }: SimulatedClient): string | undefined {
  return CUSTOMERS.find((customer) => name.startsWith(customer))
}

function expect(isTrue: boolean, rule: string, detail: unknown): void {
  if (!isTrue) throw new Violation(rule, JSON.stringify(detail))
}

export class Page extends Actor {
  readonly customer = customerOf(this.process)!
  /** The watches of jobs that have not ended. */
  watches = 0
  /** The revision of each key that the present watch has yielded. Undefined until it has called `onCurrent`. */
  cart: Map<string, number> | undefined
  readonly #history: History
  #client: Client | undefined
  #cartWatch = new AbortController()
  #orders = 0

  constructor(process: SimulatedClient, shared: ActorContext, random: Random, history: History) {
    super(process, shared, random)
    this.#history = history
  }

  override start(): void {
    if (this.#history.isOpen) super.start()
    else this.after(100, () => this.start())
  }

  protected work(client: Client): void {
    this.#client = client
    this.#run(this.#watchCart())
    this.#act()
  }

  /** Any error fails the run. */
  #run(task: Promise<unknown>): void {
    this.follow(
      task,
      () => {},
      ({ code, message }) => expect(false, 'a watch outlasts all faults', [this.process.name, code, message]),
    )
  }

  #act(): void {
    if (!this.shared.isBusy) return
    const { random } = this
    this.after(random.exponential(500), () => this.#act())
    if (random.chance(0.04)) this.#run(this.#flood())
    else if (random.chance(0.2)) this.#run(this.#watchCart())
    else if (this.watches >= WATCHES_MAX) return
    else if (random.chance(0.15)) this.#run(this.#watchOthers())
    else {
      const [steps, stepMs, failures] = [random.below(6), random.pick([0, 30, 300]), random.pick([0, 0, 0, 1, 2])]
      this.#run(this.#order({ steps, stepMs, failures }, random.pick([0, 0, 700])))
    }
  }

  /** On a healed cluster, a watcher sees each state that lasts, and a flood keeps to the rate. */
  async probe(): Promise<void> {
    const statuses = await this.#order({ steps: 2, stepMs: 50, failures: 0, waitsForWatcher: true }, 1_500)
    const states = [...new Set(statuses.map(({ state }) => state))].filter((state) => state !== 'waiting')
    expect(isDeepStrictEqual(states, ['delayed', 'running', 'completed']), 'a watcher sees each change', statuses)
    const beganMs = this.process.clock.now()
    const confirmed = await this.#flood()
    const seconds = (this.process.clock.now() - beganMs) / 1000
    const isWithinRate = confirmed > 0 && confirmed <= 1 + MESSAGES_PER_SECOND * (1 + seconds)
    expect(isWithinRate, 'a customer gets its rate, and no more', { confirmed, seconds })
  }

  /** Resolves with the job's id, or with undefined if the send has failed. */
  async #send(order: Order, delayMs = 0): Promise<string | undefined> {
    const { refused, lastJobs, counts } = this.#history
    const sending = this.#client!.queue(ORDERS).send(order, { delayMs })
    try {
      const { id } = await this.watch(`send ${order.name}`, this.shared.work.publishTimeoutMs, sending)
      lastJobs.set(this.customer, id)
      return id
    } catch (error) {
      if (!(error instanceof MeshError) || error.code === 'Forbidden') throw error
      if (error.outcome === 'not-applied') refused.add(order.name)
      if (error.code === 'Overloaded') counts.sendsHeldBack++
      return undefined
    }
  }

  #nextName(): string {
    return `${this.process.name}:${++this.#orders}`
  }

  /** Resolves with the number of confirmed sends. */
  async #flood(): Promise<number> {
    const send = () => this.#send({ name: this.#nextName(), steps: 0, stepMs: 0, failures: 0 })
    return (await Promise.all(Array.from({ length: 2 * MESSAGES_PER_SECOND }, send))).filter(Boolean).length
  }

  /** Sends a job, and watches it to its end. */
  async #order(fields: Omit<Order, 'name'>, delayMs: number): Promise<JobStatus[]> {
    const order = { ...fields, name: this.#nextName() }
    const statuses: JobStatus[] = []
    this.watches++
    const id = await this.#send(order, delayMs)
    if (id !== undefined) {
      const [beganMs, wasUpgraded] = [this.process.clock.now(), this.shared.isUpgraded()]
      for await (const status of this.#client!.queue(ORDERS).watch(id)) {
        const isInTime = statuses.length * STATUS_EVERY_MS_MIN <= this.process.clock.now() - beganMs + 1
        this.#checkStatus(order, statuses, status)
        statuses.push(status)
        expect(isInTime, 'a watcher gets at most ten statuses a second', statuses)
      }
      await this.#checkEnd(order, id, statuses, wasUpgraded)
    }
    this.watches--
    return statuses
  }

  #checkStatus({ name }: Order, earlier: readonly JobStatus[], status: JobStatus): void {
    const reportOf = ({ progress, result }: JobStatus) => (progress ?? result) as Report | undefined
    const own = reportOf(status)
    const isLater = (each: JobStatus) =>
      (each.attempt ?? 0) > (status.attempt ?? 0) || (own !== undefined && (reportOf(each)?.report ?? 0) > own.report)
    expect(status.state !== 'unknown' && (own?.name ?? name) === name, 'a watcher sees its own job', [name, status])
    expect(!earlier.some(isLater), 'a watch never goes back', [...earlier, status])
    if (own === undefined || status.state !== 'running') return
    this.#history.seen.add(own.report)
    this.#history.counts.progressSeen++
  }

  async #checkEnd(
    { failures }: Order,
    id: string,
    statuses: readonly JobStatus[],
    wasUpgraded: boolean,
  ): Promise<void> {
    const last = statuses.at(-1)
    const { value: again } = await this.#client!.queue(ORDERS).watch(id).next()
    const isEnd = last?.state === 'failed' || (last?.state === 'completed' && last.attempt! > failures)
    // A node of the previous release shows a customer the worker's error.
    const comparable = (status: unknown) =>
      wasUpgraded ? status : { ...Object(status), error: '', errorName: '', errorStack: '' }
    expect(isEnd && isDeepStrictEqual(comparable(last), comparable(again)), 'a watch ends with the last status', [
      ...statuses,
      again,
    ])
    expect(
      !wasUpgraded || statuses.every(({ errorStack }) => errorStack === undefined),
      'a customer sees no stack',
      statuses,
    )
    this.#history.counts[last!.state === 'failed' ? 'jobsWatchedToFailure' : 'jobsWatched']++
  }

  async #watchOthers(): Promise<void> {
    const other = CUSTOMERS.find((customer) => customer !== this.customer)!
    const id = this.#history.lastJobs.get(other)
    const isJob = id !== undefined && this.random.chance(0.7)
    const watch = isJob ? this.#client!.queue(ORDERS).watch(id) : this.#client!.store(cartOf(other)).watch()
    this.watches++
    const end = await watch.next().then(JSON.stringify, (error: MeshError) => error.code)
    this.watches--
    expect(end === 'Forbidden', 'a customer watches only what is its own', [this.process.name, end])
    this.#history.counts.foreignWatchesRefused++
  }

  /** Replaces the watch of the cart. */
  async #watchCart(): Promise<void> {
    this.#cartWatch.abort()
    this.#cartWatch = new AbortController()
    this.cart = undefined
    const { signal } = this.#cartWatch
    const confirmed = [...this.#history.revisions.get(this.customer)!]
    const cart = new Map<string, number>()
    const onCurrent = () => {
      if (signal.aborted) return
      const isCurrent = confirmed.every(([key, revision]) => (cart.get(key) ?? -1) >= revision)
      expect(isCurrent && this.cart !== cart, 'onCurrent is called after the present values', [confirmed, ...cart])
      this.#history.counts[cart.size === 0 ? 'emptyCartsCurrent' : 'cartsCurrent']++
      this.cart = cart
    }
    const changes = this.#client!.store(cartOf(this.customer)).watch(undefined, { onCurrent, signal })
    for await (const { key, revision, value } of changes) {
      expect(revision > (cart.get(key) ?? -1), 'a watch never goes back', [key, revision, ...cart])
      if (value === undefined) cart.delete(key)
      else cart.set(key, revision)
    }
  }
}
