/** Runs the operator's script, an asynchronous function, in simulated time, and gives it the means to wait and to retry. */
import { MeshError } from '../../../client/index.ts'
import { NodeClock } from '../../simulation/node-clock.ts'
import { Scheduler } from '../../simulation/scheduler.ts'
import { Trace } from '../../simulation/trace.ts'
import { Violation } from '../../simulation/violation.ts'
import { Random } from '../../support/random.ts'
import { CallFailed } from '../protocols/connections.ts'
import { type Counts, noCounts } from './coverage.ts'

/** The time limits of one call, of a wait with all its attempts, and of the run. */
const CALL_MS = 45_000
const PATIENCE_MS = 90_000
const RUN_MS = 3_600_000
const POLL_MS = 400

export class Simulation {
  readonly scheduler = new Scheduler(3)
  readonly counts: Counts = { ...noCounts }
  /** For the operator's decisions. Each procedure gets its own, so a change of the product's timing seldom alters them. */
  random: Random
  /** For the draws whose number or order depends on timing. */
  readonly noise: Random
  /** The steps of the operator and the faults. */
  readonly trace: Trace
  /** The steps of the nodes, which would push the others out of a report. */
  readonly nodeTrace: Trace
  /** Lists of errors. Any error ends the run. */
  readonly failures: unknown[][] = [[]]
  readonly #clock = new NodeClock(this.scheduler, 0, 1)
  #offline: (() => Promise<void>) | undefined

  constructor(seed: number, print?: (line: string) => void) {
    this.random = new Random(seed)
    this.noise = this.random.fork()
    this.trace = new Trace(() => this.now, print)
    this.nodeTrace = new Trace(() => this.now, print)
  }

  get now(): number {
    return this.scheduler.now()
  }

  /** Counts an event for the coverage, and adds it to the trace. */
  note(what: keyof Counts, detail = ''): void {
    this.counts[what]++
    this.trace.note(what, detail)
  }

  /** Draws whether something happens, and notes it if so. */
  draws(what: keyof Counts, chance: number): boolean {
    const happens = this.random.chance(chance)
    if (happens) this.note(what)
    return happens
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.setTimer(ms, resolve))
  }

  pause(msMax: number): Promise<void> {
    return this.sleep(this.noise.between(0, msMax))
  }

  /** Lets work run beside the script. */
  spawn(work: Promise<unknown>): Promise<unknown> {
    return work.catch((error: unknown) => this.failures[0]!.push(error))
  }

  /** Resolves with the call's result, or with its error if a user could get that error. */
  async attempt<T>(call: () => Promise<T>): Promise<T | Error> {
    let cancel = () => {}
    const timeout = new Promise<Error>((resolve) => {
      cancel = this.#clock.setTimer(CALL_MS, () => resolve(new CallFailed('the call hangs')))
    })
    const outcome = call().catch((error: unknown) => {
      if (error instanceof MeshError || error instanceof CallFailed) return error
      throw error
    })
    // Any other error ends the run, also after the timeout.
    this.spawn(outcome)
    return await Promise.race([outcome, timeout]).finally(cancel)
  }

  /** Repeats a call until it succeeds. */
  async retry<T>(invariant: string, call: () => Promise<T>): Promise<T> {
    for (const endMs = this.now + PATIENCE_MS; ; await this.sleep(POLL_MS)) {
      const result = await this.attempt(call)
      if (!(result instanceof Error)) return result
      if (this.now > endMs) throw new Violation(invariant, result.message)
    }
  }

  /** Waits until the function names no problem. */
  until(invariant: string, problem: () => Problem | Promise<Problem>): Promise<void> {
    return this.retry(invariant, async () => {
      const found = await problem()
      if (found) throw new CallFailed(found)
    })
  }

  /** Simulated time stands still during this work, so it may use real files. */
  offline<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#offline = async () => {
        const done = work()
        await done.catch(() => {})
        this.#clock.defer(() => void done.then(resolve, reject))
      }
    })
  }

  /** Rejects with the first error of the script, of the work beside it, or of a node. */
  async run(script: () => Promise<void>, afterEach: () => void): Promise<void> {
    let isDone = false
    const begin = async () => {
      await this.spawn(script())
      isDone = true
    }
    this.#clock.defer(begin)
    const hasEnded = () => isDone || this.failures.some((list) => list.length > 0)
    while (!hasEnded()) {
      await this.scheduler.runUntil(RUN_MS, afterEach, () => hasEnded() || this.#offline !== undefined)
      if (this.now >= RUN_MS) throw new Violation('every procedure ends', 'the run has taken an hour')
      const work = this.#offline
      this.#offline = undefined
      await work?.()
    }
    for (const error of this.failures.flat()) throw error
  }
}

type Problem = string | false | undefined

/** The invariants that several files check. */
export const READABLE = 'every confirmed message can be read'
export const SUCCEEDS = 'a procedure of the manual succeeds'
