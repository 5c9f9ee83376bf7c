/**
 * Decides the verdict of a run. Invalid: there is an anomaly, whatever else happened. Unknown: there is none, but the
 * run is inconclusive: its faults had no effect, too few operations succeeded, or its end could not be checked.
 * Otherwise the run is valid.
 */
import type { Nemesis } from '../nemesis.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import { type Outage, sumOf } from './faults.ts'
import { RECOVERY_MS_MAX } from './recovery.ts'
import type { FaultWindow, NemesisEffect, Verdict } from './result.ts'

export interface Evidence {
  readonly check: CheckResult
  /**
   * Anomalies found outside of the history: different state hashes, nodes and workers that crashed, operations that
   * hung.
   */
  readonly anomalies: readonly Anomaly[]
  /** Counts such as `ok.publish`; see countsOf. */
  readonly counts: Readonly<Record<string, number>>
  readonly bite: readonly NemesisEffect[]
  readonly faults: readonly FaultWindow[]
  readonly outage?: (Outage & { readonly operation: string }) | undefined
  /**
   * Why the run is inconclusive, as sentences: the cluster did not heal, the queues were not drained, the nodes did not
   * agree, the run ended early, or too few operations succeeded.
   */
  readonly shortcomings: readonly string[]
}

export function verdictOf(given: Evidence): Verdict {
  const evidence = withOutage(given)
  const { check, bite } = evidence
  const anomalies = [...check.anomalies, ...evidence.anomalies]
  const counts = { ...evidence.counts, ...check.counts }
  const wrong = anomalies.map(({ type, message }) => `${type}: ${message}`)
  if (check.valid === false && check.anomalies.length === 0) wrong.push('the checker found the history invalid')
  if (wrong.length > 0) return { valid: false, reasons: wrong, anomalies, counts, bite }
  const reasons = unknownReasonsOf(evidence)
  return { valid: reasons.length === 0 ? true : 'unknown', reasons, anomalies, counts, bite }
}

/** An outage is an anomaly, unless the run may have caused it: no client tried, or a fault could not begin or end. */
function withOutage(evidence: Evidence): Evidence {
  const { outage, faults, anomalies, shortcomings } = evidence
  if (outage === undefined) return evidence
  const { operation, after, attempts } = outage
  const message = `no ${operation} began and succeeded within ${RECOVERY_MS_MAX / 1000} s after ${after} (${attempts} attempts)`
  return attempts === 0 || faults.some(({ error }) => error !== undefined)
    ? { ...evidence, shortcomings: [...shortcomings, message] }
    : { ...evidence, anomalies: [...anomalies, { type: 'unrecovered', message, events: [] }] }
}

function unknownReasonsOf({ check, bite, faults, shortcomings }: Evidence): string[] {
  const reasons = [...shortcomings]
  if (check.valid === 'unknown') reasons.push(`the checker could not decide: ${check.reason ?? 'it gave no reason'}`)
  for (const { nemesis, problem } of bite) {
    if (problem !== undefined) reasons.push(`the faults of ${nemesis} had no effect: ${problem}`)
  }
  for (const { error } of faults) if (error !== undefined) reasons.push(error)
  return reasons
}

/** Whether the faults of each nemesis had their intended effect. */
export function effectsOf(nemeses: readonly Nemesis[], windows: readonly FaultWindow[]): NemesisEffect[] {
  return nemeses.map(({ name, checkEffect }) => {
    const own = windows.filter(({ nemesis }) => nemesis === name)
    const done = sumOf(own.map((window) => window.done))
    const problem = own.length === 0 ? 'none of its faults was run' : checkEffect(done)
    return { nemesis: name, faults: own.length, done, ...(problem === undefined ? {} : { problem }) }
  })
}
