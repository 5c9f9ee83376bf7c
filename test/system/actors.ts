/**
 * The behavior of the clients of a run: they publish, consume, subscribe, send requests, respond and administer. Each
 * actor runs in one client process; after a crash a new process takes over its role.
 *
 * An actor uses only its client's simulated clock, never real time.
 */
import { type Client, type ConnectOptions, MeshError, type Message } from '../../client/index.ts'
import { Violation } from '../simulation/violation.ts'
import type { Random } from '../support/random.ts'
import type { SimulatedClient } from './client.ts'
import type { Features } from './features.ts'
import type { Ledger, Value } from './ledger.ts'
import { queueName } from './ledger.ts'
import type { Pending } from './pending.ts'
import { topics, type Work } from './swarm.ts'
import type { TimelineModel } from './timelines/model.ts'

/** What all actors of a run share. */
export interface ActorContext {
  readonly work: Work
  readonly features: Features
  readonly servers: readonly string[]
  readonly ledger: Ledger
  readonly pending: Pending
  /** Absent if a guest or an extension may touch the messages. */
  readonly timelines?: TimelineModel | undefined
  /** The correct wall-clock time. */
  readonly wallMs: () => number
  /** Returns true if all nodes run the newest machine version. An actor asks before it uses a feature of that version. */
  readonly isUpgraded: () => boolean
  /** False if wall clocks may jump in this run. */
  readonly areClocksRight: boolean
  /** While true, publishers publish and requesters send requests. */
  isBusy: boolean
  /** While true, consumers neither nack nor reject, and ack each message after `holdMs`. */
  isCalm: boolean
  holdMs: number
  /** Chance that a consumer rejects a message while `isCalm` is false. */
  rejectChance: number
  /** Runs the continuation of a promise. An exception fails the run. */
  readonly guard: (action: () => void) => void
}

/** The queues on which the administrator runs random commands. */
export const spareQueues = ['t1', 't2', 't3'] as const
/** The queue of the schedule in schedules.test.ts. */
export const TICKS = 'ticks'

export const requestTimeoutMs = 2_000
const connectTimeoutMs = 10_000

/** The behavior of one client process. */
export abstract class Actor {
  readonly process: SimulatedClient
  protected readonly shared: ActorContext
  protected readonly random: Random
  /** The nodes that the client connects to. */
  protected get servers(): readonly string[] {
    return this.shared.servers
  }

  constructor(process: SimulatedClient, shared: ActorContext, random: Random) {
    this.process = process
    this.shared = shared
    this.random = random
  }

  /** Connects, and works until the process dies. */
  start(): void {
    this.#connect()
  }

  protected abstract work(client: Client): void

  protected after(ms: number, action: () => void): void {
    this.process.clock.setTimer(ms, () => this.shared.guard(action))
  }

  protected watch<T>(what: string, ms: number, promise: Promise<T>): Promise<T> {
    return this.shared.pending.watch(this.process, what, ms, promise)
  }

  /** Handles the outcome of a promise. A MeshError is an expected failure; any other error fails the run. */
  protected follow<T>(
    promise: Promise<T>,
    done: (value: T) => void,
    failed: (error: MeshError) => void = () => {},
  ): void {
    promise.then(
      (value) => this.shared.guard(() => done(value)),
      (error: unknown) =>
        this.shared.guard(() => {
          if (!(error instanceof MeshError)) throw error
          failed(error)
        }),
    )
  }

  #connect(): void {
    const { publishTimeoutMs } = this.shared.work
    const options: ConnectOptions = {
      servers: this.random.shuffled(this.servers),
      publishTimeoutMs,
      requestTimeoutMs,
      connectTimeoutMs,
      reconnect: { initialMs: 50, maxMs: 1_000 },
    }
    this.follow(
      this.watch('connect', connectTimeoutMs, this.process.connect(options)),
      (client) => this.work(client),
      () => this.#connect(),
    )
  }
}

export class Publisher extends Actor {
  #n = 0

  protected work(client: Client): void {
    const { publishesPerSecond, burstMax } = this.shared.work
    const next = (): void => {
      if (this.shared.isBusy) for (let left = 1 + this.random.below(burstMax); left > 0; left--) this.publish(client)
      this.after(this.random.exponential((1000 * burstMax) / (2 * publishesPerSecond)), next)
    }
    next()
  }

  /** The body size of the next message. */
  protected bodyBytes(): number {
    return this.random.chance(0.2) ? this.random.below(this.shared.work.bodyBytesMax) : 8
  }

  /** The options of the next message. */
  protected options(): { readonly ttlMs?: number; readonly deliverAt?: number } {
    const { features, wallMs } = this.shared
    const { deliverAtChance, ttlChance } = features
    const is = (chance: number) => chance > 0 && this.random.chance(chance)
    return {
      ...(is(ttlChance) && { ttlMs: 600_000 }),
      ...(is(deliverAtChance) && { deliverAt: Math.floor(wallMs()) + this.random.below(4_000) }),
    }
  }

  protected publish(client: Client): void {
    const { ledger, timelines, work } = this.shared
    const value: Value = { publisher: this.process.name, n: ++this.#n }
    const topic = this.random.pick(topics)
    const bytes = this.bodyBytes()
    const options = this.options()
    ledger.published(value, topic, options)
    const correlationId = timelines?.published(value, topic)
    // Subscribers come and go, so a topic may have no binding. The ledger knows which queues must get a message.
    const promise = client.publish(
      topic,
      { ...value, padding: new Uint8Array(bytes) },
      { ...options, correlationId, requireQueue: false },
    )
    this.follow(
      this.watch(`publish ${value.n}`, work.publishTimeoutMs, promise),
      ({ id }) => {
        ledger.confirmed(value, id)
        timelines?.stored(value, id)
      },
      (error) => ledger.failed(value, error),
    )
  }
}

/** The settings of a `SteadyPublisher`, which publishes while the other publishers are idle. */
export interface SteadySettings {
  readonly everyMs: number
  readonly bodyBytes: number
  readonly ttlMs?: number
  /** The only nodes that it connects to; undefined: any. */
  readonly servers?: readonly string[]
}

/** Publishes steadily until it is stopped. */
export class SteadyPublisher extends Publisher {
  readonly #settings: SteadySettings
  #isOver = false

  constructor(process: SimulatedClient, shared: ActorContext, random: Random, settings: SteadySettings) {
    super(process, shared, random)
    this.#settings = settings
  }

  stop(): void {
    this.#isOver = true
  }

  protected override get servers(): readonly string[] {
    return this.#settings.servers ?? super.servers
  }

  protected override bodyBytes(): number {
    return this.#settings.bodyBytes
  }

  protected override options() {
    const { ttlMs } = this.#settings
    return ttlMs === undefined ? {} : { ttlMs }
  }

  protected override work(client: Client): void {
    if (this.#isOver) return
    this.publish(client)
    this.after(this.#settings.everyMs, () => this.work(client))
  }
}

export class Responder extends Actor {
  protected work(client: Client): void {
    const { publishTimeoutMs } = this.shared.work
    const handler = async (request: Message) => {
      await new Promise<void>((resolve) => this.after(this.random.below(20), resolve))
      return { echo: (request.body as { question: string }).question }
    }
    const again = () => this.after(300, () => this.work(client))
    const responding = this.watch('respond', publishTimeoutMs, client.respond('ask.*', handler))
    this.follow(responding, ({ closed }) => this.follow(closed, again, again), again)
  }
}

export class Requester extends Actor {
  #n = 0

  protected work(client: Client): void {
    const next = (): void => {
      if (this.shared.isBusy) this.#request(client)
      this.after(this.random.exponential(1000 / this.shared.work.requestsPerSecond), next)
    }
    next()
  }

  #request(client: Client): void {
    const { ledger } = this.shared
    const question = `${this.process.name}:${++this.#n}`
    const promise = client.request('ask.time', { question })
    this.follow(
      this.watch(`request ${this.#n}`, requestTimeoutMs, promise),
      ({ body }) => {
        ledger.replies++
        const { echo } = body as { echo: string }
        if (echo !== question) throw new Violation('a reply answers its own request', `${echo} to ${question}`)
      },
      () => {
        ledger.requestsFailed++
      },
    )
  }
}

/** Declares, binds, queries and deletes queues that no other client uses. */
export class Administrator extends Actor {
  protected work(client: Client): void {
    const next = (): void => {
      if (this.shared.isBusy) this.#act(client)
      this.after(this.random.exponential(500), next)
    }
    next()
  }

  #act(client: Client): void {
    const { publishTimeoutMs } = this.shared.work
    const queue = client.queue(this.random.pick(spareQueues))
    const pattern = this.random.pick(['a.*', '#', 'c'])
    const commands: readonly (readonly [string, number, () => Promise<unknown>])[] = [
      ['declare', publishTimeoutMs, () => queue.declare({ durable: true })],
      ['bind', publishTimeoutMs, () => queue.bind(pattern)],
      ['unbind', publishTimeoutMs, () => queue.unbind(pattern)],
      ['delete', publishTimeoutMs, () => queue.delete()],
      ['stats', requestTimeoutMs, () => queue.stats({ consistent: this.random.chance(0.5) })],
      ['queues', requestTimeoutMs, () => client.admin.queues({ consistent: this.random.chance(0.5) })],
      ['cluster', requestTimeoutMs, () => client.admin.cluster()],
    ]
    const [what, ms, command] = this.random.pick(commands)
    this.follow(this.watch(what, ms, command()), () => {})
  }
}

/** Sets the visibility timeouts of queues. */
export class Tuner extends Actor {
  #n = 0

  protected work(client: Client): void {
    const next = () => this.after(this.random.exponential(300), () => this.work(client))
    if (this.shared.isBusy) this.#tune(client, next)
    else next()
  }

  #tune(client: Client, next: () => void): void {
    const { ledger, work } = this.shared
    const { name } = this.process
    const queue = this.random.pick(ledger.queues)
    // Each call sets another value, so that the ledger can tell which call took effect.
    const visibilityTimeoutMs = this.random.pick([700, 3_000, 30_000]) + ++this.#n
    ledger.tunes(queue, visibilityTimeoutMs)
    const declared = client.queue(queue).declare({ visibilityTimeoutMs })
    const done = () => {
      ledger.tuned(queue, visibilityTimeoutMs, undefined)
      next()
    }
    this.follow(
      this.watch(`tune ${queue}`, 2 * work.publishTimeoutMs, declared),
      done,
      ({ code, outcome, message }) => {
        ledger.tuned(queue, visibilityTimeoutMs, outcome)
        if (code === 'Unsupported')
          throw new Violation('a call needs only the machine version in effect', `${name}: ${message}`)
        next()
      },
    )
  }
}

/** Declares the queues that exist throughout the run. */
export class QueueCreator extends Actor {
  readonly #onDone: () => void

  constructor(process: SimulatedClient, shared: ActorContext, random: Random, onDone: () => void) {
    super(process, shared, random)
    this.#onDone = onDone
  }

  protected work(client: Client): void {
    const again = () => this.after(300, () => this.work(client))
    this.follow(
      this.#declare(client),
      () => {
        this.#onDone()
        this.follow(client.close(), () => {})
      },
      again,
    )
  }

  async #declare(client: Client): Promise<void> {
    for (const [i, patterns] of this.shared.work.queues.entries()) {
      const queue = client.queue(queueName(i))
      await queue.declare()
      for (const pattern of patterns) await queue.bind(pattern)
    }
  }
}
