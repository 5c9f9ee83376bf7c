/**
 * One panel for each kind of operation: the latencies over time on a logarithmic scale, with a marker per operation,
 * and the number of completions below.
 */

import type { Operations, Outcome, Span } from '../operations.ts'
import type { OperationStats } from '../stats.ts'
import { type Point, thin } from '../thinning.ts'
import type { Lane } from '../windows.ts'
import type { Buckets } from './buckets.ts'
import { count, duration } from './format.ts'
import { faultLabels, shaded, timeAxis } from './lanes.ts'
import { html, type Markup } from './markup.ts'
import { markers, OUTCOMES } from './points.ts'
import { rateChart } from './rates.ts'
import { type LogScale, logScaleOf, round, row, type Scale, svg, WIDTH } from './scale.ts'

const HEIGHT = 190
/** A chart with only about this many operations, such as that of the drain, is drawn less tall. */
const FEW = 50
const FEW_HEIGHT = 76
/** The approximate limits of markers in one panel and in all. PARTS limits the share of each outcome. */
const PANEL_MARKERS_MAX = 20_000
const MARKERS_MAX = 40_000
const PARTS: Readonly<Record<Outcome, number>> = { ok: 0.7, fail: 0.15, info: 0.15 }

export interface PanelContext {
  readonly operations: Operations
  readonly lanes: readonly Lane[]
  readonly scale: Scale
  readonly panels: number
  /** Indexes of the events that belong to anomalies. */
  readonly marked: ReadonlySet<number>
}

export interface Panel {
  readonly markup: Markup
  /** The number of markers drawn, and of operations. */
  readonly drawn: number
  readonly of: number
}

export function panel(stats: OperationStats, buckets: Buckets, context: PanelContext): Panel {
  const spans = context.operations.spans.filter(({ f }) => f === stats.f)
  const { markup: latency, drawn } = latencyChart(stats, spans, buckets, context)
  const rate = rateChart(stats, buckets)
  const markup = html`<section class="panel"><h3>${stats.f} ${summary(stats)}</h3>${latency}${rate}${timeAxis(context.scale)}</section>`
  return { markup, drawn, of: spans.length }
}

function summary({ ok, fail, info, latencyMs }: OperationStats): Markup {
  const parts = [
    `${count(ok)} ok`,
    fail > 0 && `${count(fail)} fail`,
    info > 0 && `${count(info)} info`,
    latencyMs !== undefined &&
      `median ${duration(latencyMs.p50)}, 99 % within ${duration(latencyMs.p99)}, longest ${duration(latencyMs.max)}`,
  ].filter((part) => part !== false)
  return html`<small>${parts.join(' · ')}</small>`
}

interface Marker extends Point {
  readonly type: Outcome
}

function latencyChart(stats: OperationStats, spans: readonly Span[], buckets: Buckets, context: PanelContext) {
  const { scale, lanes, marked, panels } = context
  const most = Math.min(PANEL_MARKERS_MAX, MARKERS_MAX / panels)
  const height = spans.length < FEW ? FEW_HEIGHT : HEIGHT
  const log = latencyScale(spans, height)
  const all = spans.map((span): Marker => {
    const must = marked.has(span.invoked) || (span.completed !== undefined && marked.has(span.completed))
    return { x: scale.x(span.from), y: log.y((span.to - span.from) / 1e6), must, type: span.type }
  })
  const drawn = OUTCOMES.map((outcome) =>
    thin(
      all.filter(({ type }) => type === outcome),
      most * PARTS[outcome],
    ),
  )
  const grid = html`<path class="grid" d="${log.decades.map((ms) => `M0 ${log.y(ms)}h${WIDTH}`).join('')}"/>`
  const found = html`<path class="found" d="${all
    .filter(({ must }) => must)
    .map(({ x, y }) => `M${x} ${y}h0`)
    .join('')}"/>`
  const content = [
    shaded(height),
    grid,
    found,
    ...OUTCOMES.map((outcome, i) => markers(outcome, drawn[i]!)),
    html`<path class="p50" d="${curve(buckets.p50, log)}"/><path class="p99" d="${curve(buckets.p99, log)}"/>`,
  ]
  const labels = log.decades.map(
    (ms) => html`<span style="top:${log.y(ms)}px">${duration(ms).replace(/\.0+ /, ' ')}</span>`,
  )
  const about = `latency of ${stats.f} over time, logarithmic`
  const markup = row(labels, height, svg(height, about, content), faultLabels(lanes, scale))
  return { markup, drawn: drawn.reduce((sum, each) => sum + each.length, 0) }
}

function latencyScale(spans: readonly Span[], height: number): LogScale {
  let [least, most] = [Number.POSITIVE_INFINITY, 0]
  for (const { from, to } of spans) {
    const ms = Math.max((to - from) / 1e6, 0.01)
    least = Math.min(least, ms)
    most = Math.max(most, ms)
  }
  return logScaleOf(least, most, height)
}

function curve(values: Float64Array, log: LogScale): string {
  let d = ''
  let pen = false
  values.forEach((ms, i) => {
    if (Number.isNaN(ms)) pen = false
    else {
      d += `${pen ? 'L' : 'M'}${round(((i + 0.5) / values.length) * WIDTH)} ${log.y(ms)}`
      // Draws a dot, so that a slice between two empty ones stays visible.
      if (!pen) d += 'h0'
      pen = true
    }
  })
  return d
}
