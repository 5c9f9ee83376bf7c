/**
 * A shop and its customers, who log in as one user with placeholders and a rate quota. They run beside the usual workload
 * in every sixth seed, as soon as the cluster has the newest machine version.
 */
import { isDeepStrictEqual } from 'node:util'
import { Violation } from '../../simulation/violation.ts'
import type { Actor, ActorContext } from '../actors.ts'
import type { SimulatedClient } from '../client.ts'
import { certify } from '../services/logins.ts'
import type { SideContext, SideWorkload } from '../side-workload.ts'
import type { CreateActor } from '../workload.ts'
import { cartOf, DELETED_KEY, DOMAIN, History, LASTING_KEYS } from './history.ts'
import { customerOf, Page } from './page.ts'
import { Shop } from './shop.ts'

/** The seeds with services have other remainders, and so have those that were recorded without customers. */
const SEEDS = { divisor: 36, remainders: [0, 15, 17, 25, 28, 31] }
/** One customer has two pages, which share its rate. */
const PAGES = { ann: 2, bob: 1 }
const ENDED_WITHIN_MS = 30_000

export function customersOf(seed: number): Customers | undefined {
  return SEEDS.remainders.includes(seed % SEEDS.divisor) ? new Customers() : undefined
}

class Customers implements SideWorkload {
  readonly #history = new History()
  readonly #actors: Actor[] = []
  readonly hasLogins = true
  readonly counts = this.#history.counts

  prepare(process: SimulatedClient): void {
    const customer = customerOf(process)
    if (customer === undefined) certify(process)
    else certify(process, customer, DOMAIN)
  }

  roles(shared: ActorContext): ReturnType<SideWorkload['roles']> {
    const create =
      (Class: typeof Shop | typeof Page): CreateActor =>
      (process, random) => {
        this.#actors.push(new Class(process, shared, random, this.#history))
        return this.#actors.at(-1)!
      }
    return [
      ['shop', 1, create(Shop)],
      ['ann', PAGES.ann, create(Page)],
      ['bob', PAGES.bob, create(Page)],
    ]
  }

  async check({ run, trace }: SideContext): Promise<void> {
    trace.note('customers', '')
    const alive = () => this.#actors.filter(({ process }) => process.host.alive)
    const pages = () => alive().filter((actor) => actor instanceof Page)
    const shop = () => alive().find((actor) => actor instanceof Shop)
    const expectSoon = async (rule: string, isDone: (page: Page) => boolean) => {
      const late = () => pages().filter((page) => !isDone(page))
      await run(ENDED_WITHIN_MS, () => late().length === 0)
      if (late().length > 0) throw new Violation(rule, `${late().map(({ process }) => process.name)}`)
    }
    const perform = async <T>({ process }: Actor, rule: string, task: () => Promise<T>): Promise<T> => {
      let ended: Promise<T> | undefined
      process.clock.defer(() => {
        const running = task()
        void Promise.allSettled([running]).then(() => (ended = running))
      })
      await run(ENDED_WITHIN_MS, () => ended !== undefined)
      if (ended === undefined) throw new Violation(rule, process.name)
      return await ended
    }

    await run(ENDED_WITHIN_MS, () => pages().length === PAGES.ann + PAGES.bob && shop()?.client !== undefined)
    await expectSoon('onCurrent is called after the present values', ({ cart }) => cart !== undefined)
    await expectSoon('a watch ends with the last status', ({ watches }) => watches === 0)
    const keys = [...LASTING_KEYS, DELETED_KEY]
    for (const page of pages()) {
      const cart = shop()!.client!.store(cartOf(page.customer))
      const stored = await perform(shop()!, 'a healed cluster serves', () =>
        Promise.all(keys.map((key) => cart.get(key))),
      )
      const revisions = stored.map((entry) => entry?.revision)
      const hasAll = () =>
        isDeepStrictEqual(
          revisions,
          keys.map((key) => page.cart!.get(key)),
        )
      await expectSoon('a watcher gets the last value of each key', (each) => each !== page || hasAll())
    }
    const bob = pages().find(({ customer }) => customer === 'bob')!
    await perform(bob, 'a watcher sees each change', () => bob.probe())
    const { refused, started } = this.#history
    const ran = [...refused].filter((name) => started.has(name))
    if (ran.length > 0) throw new Violation('what was not applied does not appear', `${ran}`)
  }
}
