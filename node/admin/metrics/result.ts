/** The metrics of job results. */
import type { Registry } from 'prom-client'
import { limits } from '../../../wire/limits.ts'
import { omissions } from '../../../wire/model/job.ts'
import type { ResultMetrics } from '../source.ts'
import { addCounter, addCounters, addGauge } from './series.ts'

export function addResults(registry: Registry, { count, bytes, stored, evicted, omitted }: ResultMetrics): void {
  addGauge(registry, 'meshmq_results', 'Results of jobs that all queues keep', count)
  addGauge(registry, 'meshmq_results_bytes', 'Size of all results, as their limit counts it', bytes)
  addGauge(registry, 'meshmq_results_bytes_limit', 'Size at which results are deleted early', limits.resultsBytesMax)
  addCounter(registry, 'meshmq_results_stored_total', 'Results stored in the cluster since this node started', stored)
  addCounter(registry, 'meshmq_results_evicted_total', 'Results deleted early, at the limit of the cluster', evicted)
  addCounters(
    registry,
    'meshmq_results_omitted_total',
    'Results that were stored without their value',
    omissions.map((reason) => [{ reason }, omitted.get(reason) ?? 0]),
  )
}
