/**
 * Checks the minimum coverage of a run: enough operations must succeed during the faults, and in the quiet periods
 * between them, in which the cluster must recover. Operations before the first fault and after the last one prove
 * nothing about faults.
 */
import { operationsOf } from '../check/operations.ts'
import type { Event } from '../history.ts'
import type { Workload } from '../workload.ts'
import type { FaultWindow } from './result.ts'

export interface CoverageInput {
  readonly history: readonly Event[]
  readonly workload: Pick<Workload, 'minSuccesses' | 'livenessOperation'>
  /** The time from the first operation until all faults were over, before the heal. */
  readonly from: number
  readonly to: number
  /** In the order of their start. */
  readonly faults: readonly FaultWindow[]
}

/** A time without active faults. */
interface Quiet {
  readonly from: number
  readonly to: number
  /** For example `after kill leader`. */
  readonly when: string
}

/**
 * The time that a cluster gets to recover: nodes start, elect a leader, and clients reconnect. Shorter quiet periods
 * are not checked.
 */
const RECOVERY_MS = 3_000

/** Returns a sentence for each kind of operation of which too few succeeded. */
export function shortfallsOf(input: CoverageInput): string[] {
  return [...missedMinimums(input), ...missedRecoveries(input)]
}

/** Checks the time from the start of the first fault to the end of the last one; without faults, the whole time. */
function missedMinimums({ history, workload, faults, ...all }: CoverageInput): string[] {
  const from = faults[0]?.from ?? all.from
  const to = faults.length === 0 ? all.to : Math.max(...faults.map((fault) => fault.to))
  const counts = countsOf(history.filter(({ time }) => time >= from && time <= to))
  const seconds = (to - from) / 1e9
  return Object.entries(workload.minSuccesses).flatMap(([f, perMinute]) => {
    const least = Math.floor((perMinute * seconds) / 60)
    const found = counts[`ok.${f}`] ?? 0
    if (found >= least) return []
    const under = faults.length === 0 ? '' : ' under faults'
    return [`only ${found} of at least ${least} ${f} succeeded${under}, in ${seconds.toFixed(1)} s`]
  })
}

/** Reports quiet periods that were long enough for the cluster to recover, but in which it did not. */
function missedRecoveries(input: CoverageInput): string[] {
  const { livenessOperation } = input.workload
  const successes = operationsOf(input.history).filter(({ f, type }) => f === livenessOperation && type === 'ok')
  return quietTimesOf(input).flatMap(({ from, to, when }) => {
    if (to - from <= RECOVERY_MS * 1e6) return []
    if (successes.some(({ invoke, end }) => invoke.time >= from && end!.time <= to)) return []
    const seconds = (ns: number) => (ns / 1e9).toFixed(1)
    return [
      `no ${livenessOperation} began and succeeded in the quiet period ${when}, from ${seconds(from)} s to ${seconds(to)} s`,
    ]
  })
}

function quietTimesOf({ from, to, faults }: CoverageInput): Quiet[] {
  const quiet: Quiet[] = []
  let since = { at: from, when: 'before the first fault' }
  for (const fault of faults) {
    if (fault.from > since.at) quiet.push({ from: since.at, to: fault.from, when: since.when })
    if (fault.to > since.at) since = { at: fault.to, when: `after ${fault.name}` }
  }
  return [...quiet, { from: since.at, to, when: since.when }]
}

/** The number of operations by outcome: `ok.publish`, `fail.publish`, `info.publish`. */
export function countsOf(history: readonly Event[]): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const { type, f, process } of history) {
    if (type === 'invoke' || process === 'nemesis') continue
    const name = `${type}.${f}`
    counts[name] = (counts[name] ?? 0) + 1
  }
  return counts
}
