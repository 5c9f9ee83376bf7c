/** The charts of rates and depths, for the cluster or for one queue. */
import type { HistoryPoint } from '../../client/browser.ts'
import { count, rate } from '../format.ts'
import { Chart } from './chart.tsx'

/** The charts show this much of the past. The history of an idle cluster has few points, and reaches further back. */
const SPAN_MS = 15 * 60_000

export function HistoryCharts({ history }: { readonly history: readonly HistoryPoint[] }) {
  const points = recent(history)
  const times = points.map(({ at }) => at)
  const line = (label: string, stat: Exclude<keyof HistoryPoint, 'at'>) => ({
    label,
    values: points.map((point) => point[stat] ?? 0),
  })
  return (
    <div class="charts">
      <Chart
        title="Messages per second"
        times={times}
        format={rate}
        lines={[
          line('Published', 'published'),
          line('Delivered', 'delivered'),
          line('Settled', 'settled'),
          line('Dead', 'deadLettered'),
        ]}
      />
      <Chart
        title="Messages"
        times={times}
        format={count}
        lines={[line('Ready', 'ready'), line('In flight', 'unsettled'), line('Delayed', 'delayed')]}
      />
    </div>
  )
}

/** Returns the history points of the last `SPAN_MS`. If older ones are cut off, adds a point at the chart's start. */
function recent(history: readonly HistoryPoint[]): readonly HistoryPoint[] {
  const startMs = (history.at(-1)?.at.getTime() ?? 0) - SPAN_MS
  const kept = history.filter(({ at }) => at.getTime() > startMs)
  return kept.length === history.length ? history : [{ ...kept[0]!, at: new Date(startMs) }, ...kept]
}
