/** Adds metrics with precomputed values to the registry of one scrape. */
import { Counter, Gauge, type Metric, type Registry } from 'prom-client'

type Labels = Readonly<Record<string, string>>

export type Sample = readonly [labels: Labels, value: number]

/**
 * Only a limited number of queues and streams get their own series. The rest are summed in a series with this label.
 */
export const OTHERS: Labels = { others: 'true' }

export function addGauge(registry: Registry, name: string, help: string, value: number): void {
  new Gauge({ name, help, registers: [registry] }).set(value)
}

export function addCounter(registry: Registry, name: string, help: string, value: number): void {
  new Counter({ name, help, registers: [registry] }).inc(value)
}

/** Adds nothing without samples, since prom-client would then report a series without labels. */
export function addGauges(registry: Registry, name: string, help: string, samples: readonly Sample[]): void {
  if (samples.length === 0) return
  const gauge = new Gauge({ name, help, labelNames: labelNames(samples), registers: [registry] })
  for (const [labels, value] of samples) gauge.set(labels, value)
}

export function addCounters(registry: Registry, name: string, help: string, samples: readonly Sample[]): void {
  if (samples.length === 0) return
  const counter = new Counter({ name, help, labelNames: labelNames(samples), registers: [registry] })
  for (const [labels, value] of samples) counter.inc(labels, value)
}

/** Each row has a count for each of the `bounds`, and one more for all larger values. The counts are not cumulative. */
export function addHistograms(
  registry: Registry,
  name: string,
  help: string,
  bounds: readonly number[],
  rows: readonly { readonly labels: Labels; readonly buckets: readonly number[]; readonly sum: number }[],
): void {
  if (rows.length === 0) return
  const values = rows.flatMap(({ labels, buckets, sum }) => {
    let count = 0
    const cumulative = buckets.map((more, i) => {
      count += more
      return { metricName: `${name}_bucket`, labels: { ...labels, le: bounds[i] ?? '+Inf' }, value: count }
    })
    const total = (suffix: string, value: number) => ({ metricName: `${name}_${suffix}`, labels, value })
    return [...cumulative, total('sum', sum), total('count', count)]
  })
  // The Histogram of prom-client takes only single observations, so the registry gets the finished series.
  const metric = { name, get: () => ({ name, help, type: 'histogram', values }) }
  registry.registerMetric(metric as unknown as Metric)
}

function labelNames(samples: readonly Sample[]): string[] {
  return [...new Set(samples.flatMap(([labels]) => Object.keys(labels)))]
}
