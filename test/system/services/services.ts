/**
 * Services and their callers, which run beside the usual workload in every sixth seed. Their check on the healed cluster
 * makes each kind of call, and looks for what is left of the requests.
 */
import { Violation } from '../../simulation/violation.ts'
import type { ActorContext } from '../actors.ts'
import type { SimulatedClient } from '../client.ts'
import type { SimulatedNode } from '../node.ts'
import type { SideContext, SideWorkload } from '../side-workload.ts'
import type { CreateActor } from '../workload.ts'
import { Caller } from './caller.ts'
import { History } from './history.ts'
import { certify } from './logins.ts'
import { killNodeOfStream } from './node-death.ts'
import { Service } from './service.ts'
import type { ServiceActor } from './service-actor.ts'

const SEEDS = { divisor: 18, remainders: [4, 6, 9], withLogins: 9 }
const SERVICES = 3
const CALLERS = 2
/** A stream ends after 30 s without credit, and its handler may then take some seconds to return. */
const ENDED_WITHIN_MS = 40_000
const CHECK_EVERY_MS = 250

/**
 * The seed decides, and not a draw, so that the other seeds have the runs that they would have without services. The
 * seeds of regressions.test.ts and witnesses.json that were recorded without services have other remainders.
 */
export function servicesOf(seed: number): Services | undefined {
  const remainder = seed % SEEDS.divisor
  if (!SEEDS.remainders.includes(remainder)) return undefined
  return new Services(new History(remainder === SEEDS.withLogins))
}

class Services implements SideWorkload {
  readonly hasLogins: boolean
  readonly counts: object
  readonly #history: History
  readonly #actors: ServiceActor[] = []

  constructor(history: History) {
    this.#history = history
    this.hasLogins = history.hasLogins
    this.counts = history.counts
  }

  prepare(process: SimulatedClient): void {
    if (this.hasLogins) certify(process)
  }

  roles(shared: ActorContext): ReturnType<SideWorkload['roles']> {
    const create =
      (Class: typeof Service | typeof Caller): CreateActor =>
      (process, random) => {
        const actor = new Class(process, shared, random, this.#history)
        this.#actors.push(actor)
        return actor
      }
    return [
      ['service', SERVICES, create(Service)],
      ['caller', CALLERS, create(Caller)],
    ]
  }

  get #alive(): ServiceActor[] {
    return this.#actors.filter(({ process }) => process.host.alive)
  }

  async check(context: SideContext): Promise<void> {
    const { run, trace } = context
    trace.note('services', '')
    const services = () => this.#alive.filter((actor) => actor instanceof Service)
    const areReady = () =>
      this.#alive.length === SERVICES + CALLERS && services().every((each) => each.responding === 2 && each.isSound)
    await run(ENDED_WITHIN_MS, areReady)
    if (!areReady()) throw new Violation('a healed cluster serves', 'a service does not respond')
    await this.#expectNothingLeft(context)
    const names = services().map(({ process }) => process.name)
    for (const caller of this.#alive.filter((actor) => actor instanceof Caller)) {
      let end: string | undefined
      const probe = () => caller.probe(names).then(() => 'succeeded', String)
      caller.process.clock.defer(() => void probe().then((how) => (end = how)))
      await run(ENDED_WITHIN_MS, () => end !== undefined)
      if (end !== 'succeeded') throw new Violation('a healed cluster serves', `${caller.process.name}: ${end}`)
    }
    await killNodeOfStream(context, this.#alive.find((actor) => actor instanceof Caller)!, this.#history)
    await this.#expectNothingLeft(context)
  }

  async #expectNothingLeft({ nodes, run }: SideContext): Promise<void> {
    for (let waitedMs = 0; ; waitedMs += CHECK_EVERY_MS) {
      const left = [...this.#alive.map(({ leftovers }) => leftovers), ...nodes.map(leftoversOf)].filter(Boolean)
      if (left.length === 0) return
      if (waitedMs >= ENDED_WITHIN_MS) throw new Violation('nothing outlives its request', left.join(', '))
      await run(CHECK_EVERY_MS)
    }
  }
}

function leftoversOf({ id, core }: SimulatedNode): string {
  const { waitingBytes = 0, stats } = core?.requests ?? {}
  const inFlight = stats?.inFlight ?? 0
  return waitingBytes === 0 && inFlight === 0 ? '' : `${id} ${JSON.stringify({ waitingBytes, inFlight })}`
}
