/**
 * Runs the schedule: begins each fault at its time, and ends it after its hold time or when the run stops. Both are
 * recorded in the history. A fault that fails does not end the run, but makes it inconclusive, so the error goes into
 * the verdict.
 */
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FaultReport, FaultTarget, Totals } from '../nemesis.ts'
import type { Recorder } from './recorder.ts'
import type { FaultWindow } from './result.ts'
import type { ScheduledFault } from './schedule.ts'

/** Time limit for a fault to begin or to end. Rolling restarts and membership changes are slow. */
const STEP_MS_MAX = 120_000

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

  /** Resolves when all faults have ended. If `stopped` aborts, they end at once. */
  async run(stopped: AbortSignal): Promise<void> {
    setMaxListeners(0, stopped)
    const beganNs = this.#now()
    const begun: Promise<void>[] = []
    for (const scheduled of this.#schedule) {
      await this.#until(beganNs + scheduled.atMs * 1e6, stopped)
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
