/** The base of the clients of these runs, and the names that they share. */
import { type Client, MeshError } from '../../../client/index.ts'
import type { Random } from '../../support/random.ts'
import { Actor } from '../actors.ts'
import type { ActorClass } from '../workload.ts'
import { CallFailed, connectionsOf } from './connections.ts'
import type { History, Written } from './history.ts'

/** Kafka, Redis and the SDK write and read both streams. The first client creates them. The groups read `EVENTS`. */
export const EVENTS = 'events'
export const STREAMS = [EVENTS, 'orders']
export const GROUP = 'workers'
/** Redis, SQS and the SDK write and consume this queue. The first client creates it. */
export const JOBS = 'jobs'

/** The time limit of one step, which may wait for the end of all faults. */
const STEP_MS = 90_000

/** One client process, with a connection for each protocol. */
export interface Context extends ReturnType<typeof connectionsOf> {
  readonly name: string
  readonly sdk: Client
  readonly history: History
  readonly random: Random
  sleep(ms: number): Promise<void>
  /** Creates a message for each of these queues or streams. */
  create(...targets: string[]): Written[]
}

/** Called once for each process. Returns the step that the process repeats. */
export type Role = (context: Context) => () => Promise<void>

export interface Schedule {
  /** The mean pause before a step. */
  readonly everyMs: number
  readonly isActive: () => boolean
  readonly servers: readonly string[]
  readonly onFailure: (error: Error) => void
}

export function actorOf(role: Role, history: History, schedule: Schedule): ActorClass {
  return class extends Actor {
    protected override get servers() {
      return schedule.servers
    }

    protected work(sdk: Client): void {
      const { process, random } = this
      const { name } = process
      const step = role({
        ...connectionsOf(process, () => random.pick(this.servers)),
        name,
        sdk,
        history,
        random,
        sleep: (ms) => new Promise((resolve) => this.after(ms, resolve)),
        create: (...targets) => targets.map((target) => history.create(name, target, random.pick([0, 0, 200, 1_500]))),
      })
      const failed = (error: unknown) => {
        if (!(error instanceof CallFailed || error instanceof MeshError)) throw error
        schedule.onFailure(error)
      }
      const next = () =>
        this.after(random.exponential(schedule.everyMs), () => {
          if (schedule.isActive()) this.follow(this.watch('step', STEP_MS, step().catch(failed)), next)
        })
      next()
    }
  }
}

/** Returns a function that runs `action` unless an earlier call has succeeded. */
export function once(action: () => Promise<unknown>): () => Promise<void> {
  let isDone = false
  return async () => {
    if (!isDone) await action()
    isDone = true
  }
}

/** Draws from one to `max` of these names, with repeats. */
export function several(random: Random, max: number, names: readonly string[]): string[] {
  return Array.from({ length: 1 + random.below(max) }, () => random.pick(names))
}
