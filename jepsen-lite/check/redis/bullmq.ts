/**
 * The checker of the workload `bullmq`. A job may run several times, and each run has a result of its own. Each job
 * whose `add` has resolved must end as completed, with the result of one run. A confirmed completion is final.
 *
 * Anomalies: lost, resurrected, unexpected.
 */
import type { Event, Json } from '../../history.ts'
import type { Anomaly, CheckContext, CheckResult } from '../../workload.ts'
import { countOf, eventsOf, fields, isDrained, operationsOf, resultOf } from '../operations.ts'

export function checkBullmq(
  history: readonly Event[],
  { concurrency }: Pick<CheckContext, 'concurrency'>,
): CheckResult {
  const operations = operationsOf(history)
  const drained = isDrained(operations, concurrency)
  const adds = new Map(operations.filter(({ f }) => f === 'add').map((add) => [fields(add.invoke.value).id, add]))
  const jobs = Map.groupBy(history.flatMap(resultsOf), ({ id }) => id)
  const anomalies: Anomaly[] = []
  for (const id of new Set([...adds.keys(), ...jobs.keys()])) {
    const [add, rows] = [adds.get(id), jobs.get(id) ?? []]
    const events = [...(add === undefined ? [] : eventsOf(add)), ...rows.map(({ index }) => index)]
    const report = (type: string, what: string) => anomalies.push({ type, message: `the job ${id} ${what}`, events })
    const ran = rows.filter(({ f }) => f === 'run').map(({ result }) => result)
    const finals = rows.filter(({ f }) => f !== 'run').map(({ result }) => result)
    if (add === undefined) report('unexpected', 'was never added')
    if (finals.some((result) => !ran.includes(result))) report('unexpected', 'has a result that no run has returned')
    if (new Set(finals).size > 1) report('resurrected', 'was completed twice')
    if (drained && add?.type === 'ok' && !rows.some(({ f }) => f === 'stored'))
      report('lost', 'was added, and is not among the completed jobs')
  }
  const runs = history.filter(({ f }) => f === 'run').length
  return resultOf(anomalies, { ...countOf(operations, 'add'), jobsRun: jobs.size, runs }, drained)
}

/** The events `run` and `completed` have one job's id and result. `stored` has a list of them. */
function resultsOf({ f, value, index }: Event) {
  const rows = f === 'stored' ? (value as readonly Json[]) : f === 'run' || f === 'completed' ? [value] : []
  return rows.map(fields).map(({ id, result }) => ({ f, index, id, result }))
}
