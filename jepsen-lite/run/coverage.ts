/**
 * Checks the minimum coverage of a run: enough operations must succeed during the faults. Operations before the first
 * fault and after the last one prove nothing about faults.
 */
import type { Event } from '../history.ts'
import type { Workload } from '../workload.ts'
import type { FaultWindow } from './result.ts'

export interface CoverageInput {
  readonly history: readonly Event[]
  readonly workload: Pick<Workload, 'minSuccesses'>
  /** The time from the first operation until all faults were over, before the heal. */
  readonly from: number
  readonly to: number
  /** The faults, in the order in which they began. */
  readonly faults: readonly FaultWindow[]
}

/**
 * Returns a sentence for each kind of operation of which too few succeeded. Checks the time from the start of the first
 * fault to the end of the last one; without faults, the whole time. Recoveries have their own limit, and do not count.
 */
export function shortfallsOf({ history, workload, faults, ...all }: CoverageInput): string[] {
  const from = faults[0]?.from ?? all.from
  const to = faults.length === 0 ? all.to : Math.max(...faults.map((fault) => fault.to))
  const counts = countsOf(history.filter(({ time }) => time >= from && time <= to))
  const recoveryMs = faults.reduce((sum, fault) => sum + (fault.to < to ? (fault.recoveryMs ?? 0) : 0), 0)
  const seconds = (to - from) / 1e9 - recoveryMs / 1000
  return Object.entries(workload.minSuccesses).flatMap(([f, perMinute]) => {
    const least = Math.floor((perMinute * seconds) / 60)
    const found = counts[`ok.${f}`] ?? 0
    if (found >= least) return []
    const under = faults.length === 0 ? '' : ' under faults'
    return [
      `only ${found} of at least ${least} ${f} succeeded${under}, in ${seconds.toFixed(1)} s: run longer, with --seconds`,
    ]
  })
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
