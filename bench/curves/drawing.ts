/**
 * Draws the curves as one SVG page: a row for each curve, with the rate on the left and the CPU time on the right. The
 * colours follow the reader's light or dark mode.
 */
import { axisFor } from './axis.ts'

/** One diagram: a value for each x. */
export interface Diagram {
  readonly title: string
  readonly xLabel: string
  readonly points: readonly (readonly [x: number, y: number])[]
  /** The text for a value of x. */
  readonly textOf: (x: number) => string
}

const PANEL = { width: 420, height: 200 }
const PLOT = { left: 52, right: 24, top: 44, bottom: 38 }
const ROW_TITLE_HEIGHT = 26
const TICK_GAP = 6

const style = `
  svg { background: var(--page); --page: #fff; color: #1f2328; --faint: #59636e; --grid: #d1d9e0; --even: #0969da; --odd: #bc4c00 }
  @media (prefers-color-scheme: dark) {
    svg { --page: #0d1117; color: #f0f6fc; --faint: #9198a1; --grid: #3d444d; --even: #4493f8; --odd: #f0883e }
  }
  text { font: 11px system-ui, sans-serif; fill: currentColor }
  .value { paint-order: stroke; stroke: var(--page); stroke-width: 3px }
  .row { font-size: 14px; font-weight: 600 }
  .tick, .label { fill: var(--faint) }
  .grid { stroke: var(--grid) }
  .line { fill: none; stroke-width: 2 }
  .even { stroke: var(--even) }
  .odd { stroke: var(--odd) }
`

/** Each row has a title and its diagrams, from left to right. */
export function drawPage(rows: readonly (readonly [title: string, diagrams: readonly Diagram[]])[]): string {
  const rowHeight = ROW_TITLE_HEIGHT + PANEL.height
  const width = PANEL.width * Math.max(...rows.map(([, diagrams]) => diagrams.length))
  const height = rowHeight * rows.length
  const body = rows.map(([title, diagrams], row) => {
    const panels = diagrams.map((diagram, column) => {
      const position = `translate(${column * PANEL.width} ${ROW_TITLE_HEIGHT})`
      return `<g transform="${position}">${drawDiagram(diagram, column % 2 === 0 ? 'even' : 'odd')}</g>`
    })
    return `<g transform="translate(0 ${row * rowHeight})">${text(12, 20, title, 'row', 'start')}${panels.join('\n')}</g>`
  })
  return svg('Curves of rates and CPU time', width, height, body)
}

/** An SVG document with the styles of this file. */
export function svg(title: string, width: number, height: number, body: readonly string[]): string {
  const size = `width="${width}" height="${height}" viewBox="0 0 ${width} ${height}"`
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size}>\n<title>${title}</title>\n<style>${style}</style>\n${body.join('\n')}\n</svg>\n`
}

function drawDiagram({ title, xLabel, points, textOf }: Diagram, colour: string): string {
  const bottom = PANEL.height - PLOT.bottom
  const right = PANEL.width - PLOT.right
  const x = axisFor(
    points.map(([value]) => value),
    PLOT.left + TICK_GAP,
    right,
    true,
  )
  const y = axisFor(
    points.map(([, value]) => value),
    bottom,
    PLOT.top,
  )
  const parts = [text(12, 16, title, 'label', 'start')]
  for (const tick of y.ticks) {
    const at = y.position(tick)
    parts.push(`<path class="grid" d="M${PLOT.left} ${at}H${right}"/>`)
    parts.push(text(PLOT.left - TICK_GAP, at + 4, short(tick), 'tick', 'end'))
  }
  const positions = points.map(([px, py]) => [x.position(px), y.position(py)] as const)
  parts.push(`<polyline class="line ${colour}" points="${positions.map((position) => position.join(',')).join(' ')}"/>`)
  for (const [i, [px, py]] of positions.entries()) {
    const [value, result] = points[i]!
    parts.push(`<circle class="${colour}" fill="var(--${colour})" cx="${px}" cy="${py}" r="3"/>`)
    parts.push(text(px, py - 8, short(result), 'value'))
    parts.push(text(px, bottom + 16, textOf(value), 'tick'))
  }
  parts.push(text((PLOT.left + right) / 2, bottom + 32, xLabel, 'label'))
  return parts.join('\n')
}

export function text(x: number, y: number, content: string, kind: string, anchor = 'middle'): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;')
  return `<text x="${x}" y="${y}" class="${kind}" text-anchor="${anchor}">${escaped}</text>`
}

const shortFormat = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 })

/** Three digits, and a letter for thousands or millions. */
export function short(value: number): string {
  return shortFormat.format(value)
}
