/**
 * Checks flows. A parent must run only after its children, with their results. Each job of a stored flow must run, or
 * become a dead letter if a child has failed. The jobs of a cancelled flow must not be retried.
 *
 * Anomalies: premature, stuck, duplicated, unexpected.
 */

import type { Event, Json } from '../../history.ts'
import type { Anomaly, CheckResult } from '../../workload.ts'
import { countOf, eventsOf, fields, isDrained, operationsOf, resultOf, timeOf } from '../operations.ts'

/** A job and its descendants, as the operation `flow` records them. The job's handler rejects it if `rejects` is set. */
export type Tree = {
  readonly job: string
  readonly rejects: boolean
  readonly continues: boolean
  readonly children: readonly Tree[]
  /** The operation that is planned for the tree. Its leaves fail at first, and complete in the end. */
  readonly repair?: 'resume' | 'redrive' | 'cancel'
}

/** A cancelled job may still run for the delivery that a worker has, and for earlier ones at workers that were cut off. */
const RUNS_AFTER_CANCEL_MAX = 3

function jobsOf(tree: Tree): Tree[] {
  return [tree, ...tree.children.flatMap(jobsOf)]
}

function mustRun({ continues, children }: Tree): boolean {
  return continues || children.every(completes)
}

function completes(tree: Tree): boolean {
  return !tree.rejects && mustRun(tree)
}

export function checkFlows(history: readonly Event[], { concurrency }: { readonly concurrency: number }): CheckResult {
  const operations = operationsOf(history)
  const drained = isDrained(operations, concurrency)
  const byJob = (kind: string) =>
    Map.groupBy(
      history.filter(({ f }) => f === kind),
      ({ value }) => fields(value).job,
    )
  const [runs, deaths] = [byJob('run'), byJob('dead')]
  const cancels = Map.groupBy(
    operations.filter(({ f }) => f === 'cancel'),
    ({ invoke }) => fields(invoke.value).job,
  )
  const anomalies: Anomaly[] = []
  for (const operation of operations.filter(({ f }) => f === 'flow')) {
    const jobs = jobsOf(operation.invoke.value as Tree)
    const [cancel] = cancels.get(jobs[0]!.job) ?? []
    const cancelled = cancel?.type === 'ok' && fields(cancel.end!.value).removed === true ? cancel.end : undefined
    const isStored = operation.type === 'ok' || jobs.some(({ job }) => runs.has(job) || deaths.has(job))
    for (const tree of isStored ? jobs : []) {
      const [ran, died] = [runs.get(tree.job) ?? [], deaths.get(tree.job) ?? []]
      const events = [...eventsOf(operation), ...[...ran, ...died].map(({ index }) => index)]
      const report = (type: string, what: string) =>
        anomalies.push({ type, message: `the job ${tree.job} ${what}`, events })
      if (operation.type === 'fail') report('unexpected', 'belongs to a flow that was refused, and yet stored')
      if (completes(tree) && died.length > 0) report('unexpected', 'became a dead letter')
      if (ran.some((run) => !mustRun(tree) || !followsChildren(tree, run, runs)))
        report('premature', 'ran without the results of its children')
      if (new Set(ran.map(({ value }) => fields(value).message)).size > 1) report('duplicated', 'was stored twice')
      if (cancelled && ran.filter((run) => timeOf(run) > timeOf(cancelled)).length > RUNS_AFTER_CANCEL_MAX)
        report('unexpected', 'was retried after its flow was cancelled')
      if (drained && cancel === undefined && (completes(tree) ? ran : died).length === 0)
        report('stuck', 'has never ended')
    }
  }
  return resultOf(anomalies, { ...countOf(operations, 'flow'), jobsRun: runs.size, deadLetters: deaths.size }, drained)
}

/** Whether each child that runs has run earlier, and the parent has got the result of such a run. */
function followsChildren(
  { children }: Tree,
  run: Event,
  runs: ReadonlyMap<Json | undefined, readonly Event[]>,
): boolean {
  const { results } = fields(run.value)
  if (!Array.isArray(results) || results.length !== children.length) return false
  return children.every((child, i) => {
    const earlier = (runs.get(child.job) ?? []).filter((each) => timeOf(each) <= timeOf(run))
    if (completes(child)) return earlier.some(({ value }) => fields(value).result === results[i])
    return results[i] === null && (earlier.length > 0 || !mustRun(child))
  })
}
