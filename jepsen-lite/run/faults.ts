/**
 * Runs the fault schedule: begins each fault at its time, and ends it after its hold time or when the run stops. Both
 * are recorded in the history. A fault that fails does not end the run, but makes it inconclusive, so the error goes
 * into the verdict. An episode begins only when the cluster has recovered from the previous one.
 */
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FaultReport, FaultTarget, Totals } from '../nemesis.ts'
import type { Recorder } from './recorder.ts'
import type { Recovery } from './recovery.ts'
import type { FaultWindow } from './result.ts'
import { episodesOf, type ScheduledFault } from './schedule.ts'

/** Time limit for a fault to begin or to end. Rolling restarts and membership changes are slow. */
const STEP_MS_MAX = 120_000

export interface Timing {
  /** The planned length of the schedule. Slow recoveries extend it. */
  readonly durationMs: number
  readonly recover: (stopped: AbortSignal) => Promise<Recovery>
}

/** A quiet period in which the cluster did not recover. */
export interface Outage {
  /** The name of the last fault. */
  readonly after: string
  /** How often clients tried the operation whose success shows that the cluster has recovered. */
  readonly attempts: number
}

export class Faults {
  readonly #schedule: readonly ScheduledFault[]
  readonly #target: FaultTarget
  readonly #recorder: Recorder
  readonly #now: () => number
  readonly #windows: FaultWindow[] = []
  readonly #active = new Map<number, ScheduledFault>()

  /** `now` returns the nanoseconds since the run began. */
  constructor(schedule: readonly ScheduledFault[], target: FaultTarget, recorder: Recorder, now: () => number) {
    this.#schedule = schedule
    this.#target = target
    this.#recorder = recorder
    this.#now = now
  }

  /** The names of the active faults. */
  get active(): readonly string[] {
    return [...this.#active.values()].map(({ name }) => name)
  }

  /** The faults that have ended, in the order of their start. */
  get windows(): readonly FaultWindow[] {
    return [...this.#windows].sort((a, b) => a.from - b.from)
  }

  /**
   * Resolves when all faults have ended, and the cluster has recovered or has failed to. If `stopped` aborts, the faults
   * end at once.
   */
  async run(stopped: AbortSignal, { durationMs, recover }: Timing): Promise<Outage | undefined> {
    setMaxListeners(0, stopped)
    // The time from which the fault schedule counts. It is shifted when a group of faults begins late.
    let originNs = this.#now()
    let endNs = originNs + durationMs * 1e6
    for (const episode of episodesOf(this.#schedule)) {
      // Faults such as rolling restarts take longer than planned. Each nemesis still gets its turn.
      if (this.#now() > endNs && episode.every(({ nemesis }) => this.#hasRun(nemesis))) continue
      originNs = Math.max(originNs, this.#now() - episode[0]!.atMs * 1e6)
      await this.#performAll(episode, originNs, stopped)
      const recovery = await recover(stopped)
      if (stopped.aborted) break
      const last = this.#windows.at(-1)!
      if (recovery.ms === undefined) return { after: last.name, attempts: recovery.attempts }
      this.#windows.splice(-1, 1, { ...last, recoveryMs: recovery.ms })
      endNs += recovery.ms * 1e6
    }
    await this.#until(Math.min(endNs, originNs + durationMs * 1e6), stopped)
    return undefined
  }

  #hasRun(nemesis: string): boolean {
    return this.#windows.some((window) => window.nemesis === nemesis)
  }

  async #performAll(episode: readonly ScheduledFault[], originNs: number, stopped: AbortSignal): Promise<void> {
    const begun: Promise<void>[] = []
    for (const scheduled of episode) {
      await this.#until(originNs + scheduled.atMs * 1e6, stopped)
      if (stopped.aborted) break
      begun.push(this.#perform(scheduled, stopped))
    }
    await Promise.all(begun)
  }

  async #perform(scheduled: ScheduledFault, stopped: AbortSignal): Promise<void> {
    const { number, nemesis, name, holdMs, fault } = scheduled
    const from = this.#now()
    this.#active.set(number, scheduled)
    const begin = await this.#step(scheduled, 'begin', () => fault.begin(this.#target))
    await this.#until(this.#now() + holdMs * 1e6, stopped)
    const end = await this.#step(scheduled, 'end', () => fault.end(this.#target))
    this.#active.delete(number)
    const what = [begin.what, end.what].filter((part) => part !== '').join('; ')
    const window = { number, nemesis, name, from, to: this.#now(), what, done: sumOf([begin.done, end.done]) }
    const errors = [begin.error, end.error].filter((error) => error !== undefined)
    this.#windows.push(errors.length === 0 ? window : { ...window, error: errors.join('; ') })
  }

  /**
   * Resolves at `atNs`, or when `stopped` aborts. A timer alone could fire too early, since it counts whole
   * milliseconds.
   */
  async #until(atNs: number, stopped: AbortSignal): Promise<void> {
    while (!stopped.aborted) {
      const leftMs = (atNs - this.#now()) / 1e6
      if (leftMs <= 0) return
      await sleep(Math.ceil(leftMs), undefined, { signal: stopped }).catch(() => {})
    }
  }

  async #step(
    { number, nemesis, name }: ScheduledFault,
    step: 'begin' | 'end',
    action: () => Promise<FaultReport>,
  ): Promise<FaultReport & { readonly error?: string }> {
    try {
      const { what, done } = await withinMs(STEP_MS_MAX, action())
      this.#recorder.fault(nemesis, { number, fault: name, step, what, done })
      return { what, done }
    } catch (failure) {
      const error = `${name} could not ${step}: ${failure instanceof Error ? failure.message : String(failure)}`
      this.#recorder.fault(nemesis, { number, fault: name, step }, error)
      return { what: '', done: {}, error }
    }
  }
}

export function sumOf(all: readonly Totals[]): Totals {
  const sum: Record<string, number> = {}
  for (const totals of all) {
    for (const [counter, value] of Object.entries(totals)) sum[counter] = (sum[counter] ?? 0) + value
  }
  return sum
}

async function withinMs<T>(ms: number, promise: Promise<T>): Promise<T> {
  const over = new AbortController()
  const late = sleep(ms, undefined, { signal: over.signal }).then(() => {
    throw new Error(`not done within ${ms} ms`)
  })
  try {
    return await Promise.race([promise, late])
  } finally {
    late.catch(() => {})
    over.abort()
  }
}
