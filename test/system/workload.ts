/** The client processes of a run: starts one for each role, and replaces those that crash. actors.ts has the roles. */
import type { Random } from '../support/random.ts'
import {
  type Actor,
  type ActorContext,
  Administrator,
  Publisher,
  QueueCreator,
  Requester,
  Responder,
  SteadyPublisher,
  type SteadySettings,
  Tuner,
} from './actors.ts'
import { SimulatedClient } from './client.ts'
import { Consumer, ExclusiveSubscriber, QueueConsumer, Receiver } from './consumers.ts'
import { queueName } from './ledger.ts'
import type { Network } from './network.ts'
import { Limiter, Redriver } from './operators.ts'
import { Purger } from './purger.ts'
import { UserCreator } from './services/logins.ts'
import { Inquirer } from './timelines/inquirer.ts'

export type CreateActor = (process: SimulatedClient, random: Random) => Actor

/** The clients of a side workload. */
export interface SideClients {
  /** Whether all clients of the run log in. */
  readonly hasLogins: boolean
  /** Called for each new client process of the run. */
  prepare(process: SimulatedClient): void
  roles(shared: ActorContext): [name: string, count: number, create: CreateActor][]
}

export type ActorClass = new (process: SimulatedClient, shared: ActorContext, random: Random) => Actor

interface Role {
  readonly name: string
  readonly create: CreateActor
  starts: number
  actor: Actor | undefined
}

export interface WorkloadOptions {
  readonly shared: ActorContext
  readonly network: Network
  readonly random: Random
  readonly clockSkew: number
  readonly guest?: ActorClass | undefined
  readonly side?: SideClients | undefined
}

export class Workload {
  isBootstrapped = false
  readonly #options: WorkloadOptions
  readonly #roles: Role[] = []

  constructor(options: WorkloadOptions) {
    this.#options = options
    const { ledger, work } = options.shared
    for (const [i, patterns] of work.queues.entries()) ledger.addQueue(queueName(i), patterns)
  }

  /** Declares the queues, and then starts all other clients. */
  start(): void {
    const { shared, side } = this.#options
    const creator = this.#add('declare', (process, random) => {
      const first = new QueueCreator(process, shared, random, () => {
        this.isBootstrapped = true
        this.#startAll()
      })
      return side?.hasLogins ? new UserCreator(process, shared, random, first) : first
    })
    this.#start(creator)
  }

  /** A process dies; another one takes its role after `downMs`. */
  crashOne(downMs: number): void {
    const role = this.#anyRole()
    if (role !== undefined) this.#crash(role, downMs)
  }

  /** Kills all consumers of shared queues. New processes take their roles after `downMs`. */
  crashConsumers(downMs: number): void {
    for (const role of this.#roles) if (role.actor instanceof QueueConsumer) this.#crash(role, downMs)
  }

  #crash(role: Role, downMs: number): void {
    if (role.actor === undefined) return
    const { network, shared } = this.#options
    const { process } = role.actor
    network.trace.note('crash', process.name)
    process.kill()
    shared.pending.died(process)
    role.actor = undefined
    network.scheduler.after(downMs, () => this.#start(role))
  }

  /** Pauses a process. The returned function resumes it. */
  pauseOne(): (() => void) | undefined {
    const { network, shared } = this.#options
    const process = this.#anyRole()?.actor?.process
    if (process === undefined || process.host.clock.paused) return undefined
    const since = network.scheduler.now()
    network.trace.note('pause', process.name)
    process.host.clock.pause()
    return () => {
      if (!process.host.alive) return
      network.trace.note('resume', process.name)
      shared.pending.extend(process, network.scheduler.now() - since)
      process.host.clock.resume()
    }
  }

  /** The name of a random client's machine. */
  anyMachine(): string | undefined {
    return this.#anyRole()?.actor?.process.name
  }

  /** Starts a publisher that runs while the others are idle, under a new `name`. The returned function stops it. */
  startPublisher(name: string, settings: SteadySettings): () => void {
    const { shared } = this.#options
    let pulse: SteadyPublisher | undefined
    this.#start(
      this.#add(name, (process, random) => {
        pulse = new SteadyPublisher(process, shared, random, settings)
        return pulse
      }),
    )
    return () => pulse?.stop()
  }

  /** Starts a client that creates dead letters and redrives them slowly. */
  startRedriver(): Redriver {
    const { shared } = this.#options
    const role = this.#add('redriver', (process, random) => new Redriver(process, shared, random))
    this.#start(role)
    return role.actor as Redriver
  }

  /** Starts a client that a test has defined. */
  startGuest(name: string, Guest: ActorClass): void {
    this.#start(this.#add(name, (process, random) => new Guest(process, this.#options.shared, random)))
  }

  /** Names of all clients' machines. */
  get machines(): readonly string[] {
    return this.#roles.flatMap(({ actor }) => (actor === undefined ? [] : [actor.process.name]))
  }

  /** Kills all processes without replacing them. */
  killAll(): void {
    const { shared } = this.#options
    for (const role of this.#roles) {
      if (role.actor === undefined) continue
      role.actor.process.kill()
      shared.pending.died(role.actor.process)
      role.actor = undefined
    }
  }

  #startAll(): void {
    const { shared } = this.#options
    const { work } = shared
    const add = (name: string, count: number, create: CreateActor) => {
      for (let i = 1; i <= count; i++) this.#start(this.#add(`${name}${i}`, create))
    }
    add('p', work.publishers, (process, random) => new Publisher(process, shared, random))
    for (const [i, patterns] of work.queues.entries()) {
      const queue = queueName(i)
      // A subscription receives only the messages that match its pattern, so each pattern has its own.
      for (const [k, pattern] of patterns.entries()) {
        add(`${queue}${k === 0 ? 'c' : 'd'}`, work.consumersPerQueue, (process, random) => {
          return new Consumer(process, shared, random, queue, pattern)
        })
      }
    }
    add('x', work.exclusives, (process, random) => new ExclusiveSubscriber(process, shared, random))
    add('r', work.requesters > 0 ? 2 : 0, (process, random) => new Responder(process, shared, random))
    add('s', work.requesters, (process, random) => new Requester(process, shared, random))
    add('admin', work.admins, (process, random) => new Administrator(process, shared, random))
    add('purger', shared.areClocksRight ? work.admins : 0, (process, random) => new Purger(process, shared, random))
    add('tuner', work.hasTuner ? 1 : 0, (process, random) => new Tuner(process, shared, random))
    add('limiter', shared.features.hasLimits ? 1 : 0, (process, random) => new Limiter(process, shared, random))
    for (const queue of shared.ledger.queues) {
      add(`${queue}r`, work.receiversPerQueue, (process, random) => new Receiver(process, shared, random, queue))
    }
    const { guest, side } = this.#options
    for (const role of side?.roles(shared) ?? []) add(...role)
    add('inquirer', shared.timelines ? 1 : 0, (process, random) => new Inquirer(process, shared, random))
    if (guest !== undefined) this.startGuest('guest1', guest)
  }

  #add(name: string, create: CreateActor): Role {
    const role: Role = { name, create, starts: 0, actor: undefined }
    this.#roles.push(role)
    return role
  }

  #start(role: Role): void {
    const { network, random, clockSkew } = this.#options
    const process = new SimulatedClient(`${role.name}.${++role.starts}`, network, random.fork(), clockSkew)
    process.onReturn = () => this.#options.shared.ledger.returned()
    this.#options.side?.prepare(process)
    role.actor = role.create(process, random.fork())
    role.actor.start()
  }

  /** A random running role, except the first one, which declares the queues and is never replaced. */
  #anyRole(): Role | undefined {
    const others = this.#roles.slice(1).filter(({ actor }) => actor !== undefined)
    return others.length === 0 ? undefined : this.#options.random.pick(others)
  }
}
