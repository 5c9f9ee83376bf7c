/** A line chart over time, with the current values in its legend. */
import { useState } from 'preact/hooks'

export interface ChartLine {
  readonly label: string
  readonly values: readonly number[]
}

interface ChartProps {
  readonly title: string
  readonly times: readonly Date[]
  readonly lines: readonly ChartLine[]
  readonly format: (value: number) => string
}

/** The drawing is stretched to the width of the page. */
const WIDTH = 1000
const HEIGHT = 100

const clock = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' })

export function Chart({ title, times, lines, format }: ChartProps) {
  const [pointed, setPointed] = useState<number | undefined>(undefined)
  const last = times.length - 1
  const chosen = pointed === undefined ? last : Math.min(pointed, last)
  const top = roundTop(Math.max(...lines.flatMap(({ values }) => values), 0))
  const [firstMs = 0, lastMs = 0] = [times[0]?.getTime(), times[last]?.getTime()]
  const xOf = (i: number) => (last < 1 ? WIDTH : ((times[i]!.getTime() - firstMs) / (lastMs - firstMs)) * WIDTH)
  const follow = (event: PointerEvent) => {
    const { left, width } = (event.currentTarget as Element).getBoundingClientRect()
    const pointedMs = firstMs + ((event.clientX - left) / width) * (lastMs - firstMs)
    setPointed(
      Math.max(
        0,
        times.findLastIndex((time) => time.getTime() <= pointedMs),
      ),
    )
  }
  return (
    <figure class="chart">
      <figcaption>
        <h2>{title}</h2>
        <span class="quiet">{times[chosen] === undefined ? '' : clock.format(times[chosen])}</span>
      </figcaption>
      <div class="plot">
        <span class="top quiet">{format(top)}</span>
        {/* Hidden from screen readers, which get the same values from the legend. */}
        <svg
          aria-hidden="true"
          viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
          preserveAspectRatio="none"
          onPointerMove={follow}
          onPointerLeave={() => setPointed(undefined)}
        >
          {[0, HEIGHT / 2, HEIGHT].map((y) => (
            <path key={y} class="grid" d={`M0 ${y}H${WIDTH}`} />
          ))}
          {/* The first line is drawn last, so it lies above the others. */}
          {lines
            .map(({ label, values }, number) => (
              <path key={label} class={`line line-${number}`} d={pathOf(values, xOf, top)} />
            ))
            .reverse()}
          {pointed !== undefined && <path class="pointer" d={`M${xOf(chosen)} 0V${HEIGHT}`} />}
        </svg>
      </div>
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

function pathOf(values: readonly number[], xOf: (i: number) => number, top: number): string {
  const points = values.map((value, i) => `${xOf(i).toFixed(1)} ${(HEIGHT - (value / top) * HEIGHT).toFixed(1)}`)
  return points.length === 0 ? '' : `M${points.join('L')}`
}

/** The next of 1, 2, 4, 10, 20, 40 and so on, so the scale rarely changes. */
function roundTop(value: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 1)))
  return [1, 2, 4, 10].map((step) => step * power).find((top) => top >= value)!
}
