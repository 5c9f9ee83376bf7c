/**
 * Shows each anomaly with its context: the message, the time in the run, the operations of the clients at that time,
 * and the rows of the history around the anomaly's events.
 */
import { type Event, NEMESIS } from '../../history.ts'
import type { FaultWindow } from '../../run/result.ts'
import type { Anomaly } from '../../workload.ts'
import { type Context, contextOf } from '../context.ts'
import type { Operations, Span } from '../operations.ts'
import { activeAt, type Stretch } from '../windows.ts'
import { count, moment, plural, shorten, shortJson } from './format.ts'
import { html, type Markup } from './markup.ts'
import { heightOf, type Line, lineBars, lineLabels } from './processes.ts'
import { row, type Scale, scaleOf, svg } from './scale.ts'

/** The number of anomalies shown with their context. results.json has all of them. */
export const ANOMALIES_MAX = 20
const LINES_MAX = 12
const BARS_MAX = 1200
const VALUE_MAX = 120
const MESSAGE_MAX = 600
/** How many events are shown for each of the first anomalies. EVENTS_MAX applies to each later one. */
const FIRST = { anomalies: 5, events: 12 }
const EVENTS_MAX = 2

export interface AnomalyContext {
  readonly history: readonly Event[]
  readonly operations: Operations
  readonly faults: readonly FaultWindow[]
  readonly run: Scale
}

export function anomalies(all: readonly Anomaly[], context: AnomalyContext): Markup {
  if (all.length === 0) return html``
  const shown = all.slice(0, ANOMALIES_MAX)
  const pairs = pairsOf(context.operations, new Set(shown.flatMap(({ events }) => events)))
  const more = all.length - shown.length
  const kinds = new Map<string, number>()
  for (const { type } of all) kinds.set(type, (kinds.get(type) ?? 0) + 1)
  const summary = [...kinds].map(([type, number]) => html`<li><b>${count(number)}</b> ${type}</li>`)
  return html`<section aria-labelledby="anomalies"><h2 id="anomalies">${plural(all.length, 'anomaly', 'anomalies')}</h2>
<ul class="kinds">${summary}</ul>
${shown.map((anomaly, i) => one(anomaly, i, pairs, context))}
${more > 0 ? html`<p class="note">${plural(more, 'anomaly', 'anomalies')} more in results.json.</p>` : ''}</section>`
}

/**
 * Maps the index of each end of an operation to that of the other end, for the operations whose index is in `wanted`.
 */
function pairsOf({ spans }: Operations, wanted: ReadonlySet<number>): Map<number, number> {
  const pairs = new Map<number, number>()
  for (const { invoked, completed } of spans) {
    if (completed === undefined || !(wanted.has(invoked) || wanted.has(completed))) continue
    pairs.set(invoked, completed)
    pairs.set(completed, invoked)
  }
  return pairs
}

function one(anomaly: Anomaly, i: number, pairs: ReadonlyMap<number, number>, context: AnomalyContext): Markup {
  const around = contextOf(context.history, anomaly, pairs, i < FIRST.anomalies ? FIRST.events : EVENTS_MAX)
  const marked = around.parts.flatMap(({ rows }) => rows.filter((each) => each.marked).map(({ event }) => event))
  const body =
    marked.length === 0
      ? html`<p class="note">The history has no event for this anomaly.</p>`
      : html`${picture(marked, context)}${table(around, context)}`
  return html`<details class="anomaly" id="anomaly-${i + 1}"${i === 0 && html` open`}><summary><span class="kind">${anomaly.type}</span> ${shorten(anomaly.message, MESSAGE_MAX)}</summary>${body}</details>`
}

function picture(marked: readonly Event[], { operations, faults, run }: AnomalyContext): Markup {
  const scale = scaleOf(windowOf(marked, run))
  const [plain, bold] = linesAround(marked, operations, scale)
  const height = heightOf(plain.length)
  const held = faults.filter(({ from, to }) => from <= scale.to && to >= scale.from)
  const shade = held.map(({ from, to }) => `M${scale.x(from)} 0H${scale.x(to)}v${height}H${scale.x(from)}z`)
  const moments = marked.map(({ time }) => `M${scale.x(time)} 0v${height}`)
  const content = [
    html`<path class="shade" d="${shade.join('')}"/><path class="moment" d="${moments.join('')}"/>`,
    lineBars(plain, scale, BARS_MAX),
    html`<g class="bold">${lineBars(bold, scale, BARS_MAX)}</g>`,
  ]
  const names = [...new Set(held.map(({ name }) => name))].join(', ')
  const shading = names === '' ? 'no active fault' : `active faults (shaded): ${shorten(names, 300)}`
  const times = `${moment(scale.from - run.from)} to ${moment(scale.to - run.from)}`
  return html`<figure class="chart"><figcaption>Operations of the processes from ${times}; ${shading}. Operations that show the anomaly are bold; dashed lines mark their times.</figcaption>${row(lineLabels(plain), height, svg(height, 'operations around the anomaly', content))}</figure>`
}

/**
 * Builds the timeline of an anomaly, with one line per process, beginning with the processes that are involved. Returns
 * two sets of lines: the unrelated operations, and the operations of the anomaly.
 */
function linesAround(marked: readonly Event[], operations: Operations, { from, to }: Scale): [Line[], Line[]] {
  const indexes = new Set(marked.map(({ index }) => index))
  const shows = ({ invoked, completed }: Span) =>
    indexes.has(invoked) || (completed !== undefined && indexes.has(completed))
  const near = operations.spans.filter((span) => span.to >= from && span.from <= to)
  const emitted = operations.emitted.filter(({ time }) => time >= from && time <= to)
  const processes = [...new Set([...marked, ...near, ...emitted].map(({ process }) => process))]
  const shown = processes.filter((process) => process !== NEMESIS).slice(0, LINES_MAX)
  const line = (process: number | string, wanted: boolean): Line => ({
    name: String(process),
    spans: near.filter((span) => span.process === process && shows(span) === wanted),
    emitted: emitted
      .filter((each) => each.process === process && indexes.has(each.index) === wanted)
      .map(({ time }) => time),
  })
  return [shown.map((process) => line(process, false)), shown.map((process) => line(process, true))]
}

/** Returns the time range from an anomaly's first event to its last, with a margin on both sides. */
function windowOf(marked: readonly Event[], run: Stretch): Stretch {
  const times = marked.map(({ time }) => time)
  const [first, last] = [Math.min(...times), Math.max(...times)]
  const margin = Math.max(50e6, (last - first) * 0.08)
  return { from: Math.max(run.from, first - margin), to: Math.min(Math.max(run.to, last), last + margin) }
}

function table(context: Context, { faults, run }: AnomalyContext): Markup {
  const rows = context.parts.map(({ skipped, rows: part }) => [
    skipped > 0 ? html`<tr class="gap"><td colspan="6">${plural(skipped, 'event')} not shown</td></tr>` : '',
    ...part.map(({ event, marked }) => eventRow(event, marked, faults, run)),
  ])
  const omitted =
    context.omitted === 0
      ? ''
      : html`<p class="note">${plural(context.omitted, 'more event')} of this anomaly: see results.json.</p>`
  return html`<div class="scroll" role="region" tabindex="0" aria-label="events around the anomaly"><table class="events"><caption>Rows of the history; those that show the anomaly are marked ▶.</caption>
<thead><tr><th scope="col">index</th><th scope="col">time</th><th scope="col">process</th><th scope="col">operation</th><th scope="col">value, error</th><th scope="col">faults</th></tr></thead><tbody>${rows}</tbody></table></div>${omitted}`
}

function eventRow(event: Event, marked: boolean, faults: readonly FaultWindow[], run: Stretch): Markup {
  const { index, time, process, type, f, value, error } = event
  const kind = `${marked ? 'marked ' : ''}${process === NEMESIS ? 'of-nemesis' : ''}`.trim()
  const active = [...new Set(activeAt(faults, time).map(({ nemesis }) => nemesis))].join(', ')
  const errorText = error === undefined ? '' : html` <span class="error">${shorten(error, VALUE_MAX)}</span>`
  return html`<tr class="${kind}"><td class="number">${marked ? html`<span aria-label="marked">▶</span> ` : ''}${index}</td><td class="number">${moment(time - run.from)}</td><td>${process}</td><td>${f} <b class="type-${type}">${type}</b></td><td><code>${shortJson(value, VALUE_MAX)}</code>${errorText}</td><td>${active}</td></tr>`
}
