/**
 * Shows operations by process: a line for each client, and a bar from the invocation to the completion of each
 * operation. Bars that touch are drawn as one. A retired process shares its line with those that replaced it.
 */
import type { Operations, Outcome, Span } from '../operations.ts'
import type { Stretch } from '../windows.ts'
import { plural } from './format.ts'
import { shaded, timeAxis } from './lanes.ts'
import { type Content, html, type Markup } from './markup.ts'
import { OUTCOMES } from './points.ts'
import { round, row, type Scale, svg, WIDTH } from './scale.ts'

/** A timeline with up to this many lines spaces them further apart, so that each has room for a label. */
const FEW = 16
/** The maximum number of client rows in the chart. */
const LINES_MAX = 64
/** The most bars of one outcome drawn in all lines together. */
const BARS_MAX = 12_000

function lineHeight(lines: number): number {
  return lines <= FEW ? 14 : 8
}

export interface Line {
  readonly name: string
  readonly spans: readonly Span[]
  /** The times of a consumer's events. */
  readonly emitted: readonly number[]
}

/** The lines of clients by number, then those of consumers by name. */
export function linesOf(operations: Operations, concurrency: number): Line[] {
  const lines = new Map<number | string, { name: string; spans: Span[]; emitted: number[] }>()
  const lineOf = (process: number | string) => {
    // If a consumer's client was lost, the new consumer has the same name with another number.
    const key = typeof process === 'number' ? process % Math.max(1, concurrency) : process.replace(/#\d+$/, '')
    return lines.getOrInsertComputed(key, () => ({ name: String(key), spans: [], emitted: [] }))
  }
  for (const span of operations.spans) lineOf(span.process).spans.push(span)
  for (const { process, time } of operations.emitted) lineOf(process).emitted.push(time)
  const rank = (key: number | string) => (typeof key === 'number' ? key : Number.MAX_SAFE_INTEGER)
  return [...lines].sort(([a], [b]) => rank(a) - rank(b) || (String(a) < String(b) ? -1 : 1)).map(([, line]) => line)
}

export function processes(lines: readonly Line[], scale: Scale): Markup {
  const shown = lines.slice(0, LINES_MAX)
  const left = lines.length - shown.length
  const about = `operations of ${plural(lines.length, 'process', 'processes')} over time`
  const height = heightOf(shown.length)
  const chart = row(
    lineLabels(shown),
    height,
    svg(height, about, [shaded(height), ...lineBars(shown, scale, BARS_MAX)]),
  )
  const more = left > 0 ? `; ${plural(left, 'more line')} not drawn` : ''
  return html`<section class="panel"><h3>By process <small>one line per client or consumer, one bar per operation${more}</small></h3>${chart}${timeAxis(scale)}</section>`
}

export function heightOf(lines: number): number {
  return lines * lineHeight(lines) + 4
}

/** The name of every line if there are few, otherwise of every fifth line. */
export function lineLabels(lines: readonly Line[]): Content {
  return lines.map(({ name }, i) =>
    lines.length <= FEW || i % 5 === 0 ? html`<span style="top:${middle(i, lines.length)}px">${name}</span>` : '',
  )
}

function middle(i: number, lines: number): number {
  return (i + 0.5) * lineHeight(lines) + 2
}

/** The bars of all lines, as one path for each outcome. `most` limits the bars of each outcome approximately. */
export function lineBars(lines: readonly Line[], scale: Scale, most: number): Content[] {
  const cells = Math.min(WIDTH, Math.ceil(most / Math.max(1, lines.length)))
  const outcomes = OUTCOMES.map((outcome) => {
    const d = lines.map(({ spans }, i) => barsOf(spans, outcome, scale, cells, middle(i, lines.length))).join('')
    return d === '' ? '' : html`<path class="${outcome}-bar" d="${d}"/>`
  })
  const emitted = lines.map(({ emitted: times }, i) => dotsOf(times, scale, cells, middle(i, lines.length))).join('')
  return [...outcomes, emitted === '' ? '' : html`<path class="emitted" d="${emitted}"/>`]
}

/** Draws bars on a grid of `cells` columns and joins bars that touch. `spans` must be in the order of their start. */
function barsOf(spans: readonly Span[], outcome: Outcome, scale: Scale, cells: number, y: number): string {
  const joined: Stretch[] = []
  for (const { from, to, type } of spans) {
    if (type !== outcome || to < scale.from || from > scale.to) continue
    const first = Math.floor((scale.x(from) / WIDTH) * cells)
    const last = Math.max(first + 1, Math.ceil((scale.x(to) / WIDTH) * cells))
    const before = joined.at(-1)
    if (before !== undefined && first <= before.to)
      joined[joined.length - 1] = { from: before.from, to: Math.max(before.to, last) }
    else joined.push({ from: first, to: last })
  }
  const x = (cell: number) => round((cell / cells) * WIDTH)
  return joined.map(({ from, to }) => `M${x(from)} ${y}H${x(to)}`).join('')
}

function dotsOf(times: readonly number[], scale: Scale, cells: number, y: number): string {
  const taken = new Set<number>()
  for (const time of times)
    if (time >= scale.from && time <= scale.to) taken.add(Math.floor((scale.x(time) / WIDTH) * cells))
  return [...taken].map((cell) => `M${round((cell / cells) * WIDTH)} ${y}h0`).join('')
}
