/** A line chart over time. Its legend has the latest values, or those under the pointer. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import UPlot from 'uplot'
import { clock } from '../format.ts'

export interface ChartLine {
  readonly label: string
  readonly values: readonly number[]
}

interface ChartProps {
  readonly title: string
  readonly times: readonly Date[]
  /** The lines to draw. Their number must not change between renders. */
  readonly lines: readonly ChartLine[]
  readonly format: (value: number) => string
}

const HEIGHT = 170
/** The time axis is at least this long, so that the first few points do not fill the chart. */
const SPAN_SECONDS_MIN = 120
const TIME_STEPS = [30, 60, 120, 300, 600, 900, 1_800, 3_600, 10_800, 21_600, 43_200, 86_400, 604_800]
const VALUE_STEPS = Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat()
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })

export function Chart({ title, times, lines, format }: ChartProps) {
  const frame = useRef<HTMLDivElement>(null)
  const plot = useRef<UPlot | undefined>(undefined)
  const [pointed, setPointed] = useState<number | undefined>(undefined)
  useLayoutEffect(() => {
    const element = frame.current!
    const created = new UPlot(optionsOf(element, lines.length, setPointed), undefined, element)
    plot.current = created
    const resizing = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }))
    resizing.observe(element)
    const scheme = matchMedia('(prefers-color-scheme: dark)')
    const recolor = () => created.redraw()
    scheme.addEventListener('change', recolor)
    return () => {
      scheme.removeEventListener('change', recolor)
      resizing.disconnect()
      created.destroy()
    }
  }, [])
  useLayoutEffect(() => {
    // The series are reversed, since later ones are drawn on top and the first line matters most.
    const series = lines.map(({ values }) => [...values]).reverse()
    plot.current!.setData([times.map((time) => time.getTime() / 1000), ...series])
  }, [times, lines])
  const chosen = Math.min(pointed ?? Number.POSITIVE_INFINITY, times.length - 1)
  return (
    <figure class="chart" aria-label={title}>
      <figcaption>
        <h2>{title}</h2>
        <span class="quiet">{times[chosen] === undefined ? 'no data yet' : clock(times[chosen])}</span>
      </figcaption>
      {/* Hidden from screen readers, which get the values from the legend. */}
      <div class="plot" aria-hidden="true" ref={frame} />
      <dl class="legend">
        {lines.map(({ label, values }, number) => (
          <div key={label}>
            <dt>
              <i class={`swatch line-${number}`} />
              {label}
            </dt>
            <dd>{values[chosen] === undefined ? '–' : format(values[chosen])}</dd>
          </div>
        ))}
      </dl>
    </figure>
  )
}

function optionsOf(element: HTMLElement, lines: number, point: (index: number | undefined) => void): UPlot.Options {
  // A canvas knows no CSS variables, so they are read at each drawing.
  const color = (name: string) => () => getComputedStyle(element).getPropertyValue(name)
  const axis = {
    stroke: color('--quiet'),
    font: '11px system-ui, sans-serif',
    grid: { stroke: color('--grid'), width: 1 },
    ticks: { stroke: color('--grid'), width: 1, size: 4 },
    gap: 3,
  }
  const line = (number: number) => ({ stroke: color(`--line-${number}`), width: 1.5, points: { show: false } })
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    series: [{}, ...Array.from({ length: lines }, (_, at) => line(lines - 1 - at))],
    scales: {
      x: { range: ({ data: [seconds] }) => timeRange(seconds) },
      y: { range: (_, __, max) => [0, Math.max(4, 1.1 * (max ?? 0))] },
    },
    axes: [
      { ...axis, size: 24, space: 70, incrs: TIME_STEPS, values: (_, ticks, __, ___, step) => timeLabels(ticks, step) },
      { ...axis, size: 42, space: 28, incrs: VALUE_STEPS, values: (_, ticks) => ticks.map((at) => compact.format(at)) },
    ],
    hooks: { setCursor: [({ cursor }) => point(cursor.idx ?? undefined)] },
  }
}

function timeRange(seconds: ArrayLike<number> | undefined = []): [number, number] {
  const last = seconds[seconds.length - 1] ?? Date.now() / 1000
  return [Math.min(seconds[0] ?? last, last - SPAN_SECONDS_MIN), last]
}

function timeLabels(ticks: readonly number[], stepSeconds: number): string[] {
  return ticks.map((seconds) => clock(new Date(1000 * seconds)).slice(0, stepSeconds < 60 ? undefined : -3))
}
