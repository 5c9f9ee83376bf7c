/**
 * The report of a run as a single HTML file, without network access or libraries. The charts need no script. The
 * verdict comes first, then the anomalies, the run over time, and the tables. The file stays small even for a long run:
 * charts are downsampled and lists truncated, with a note on the page.
 */
import type { RunResult } from '../../run/result.ts'
import { commandOf } from '../command.ts'
import { type Operations, operationsOf } from '../operations.ts'
import { type OperationStats, statsOf } from '../stats.ts'
import { electionsOf, endOfFaults, type Lane, type Leadership, lanesOf, leadershipsOf, spanOfRun } from '../windows.ts'
import { ANOMALIES_MAX, anomalies } from './anomalies.ts'
import { BUCKETS, type Buckets, bucketsOf } from './buckets.ts'
import { commands } from './commands.ts'
import { count, duration, plural, shorten } from './format.ts'
import { electionLane, faultLanes, nodeLanes, phases, shades, timeAxis } from './lanes.ts'
import { html, jsonScript, Markup } from './markup.ts'
import { type Panel, panel } from './panels.ts'
import { legend } from './points.ts'
import { linesOf, processes } from './processes.ts'
import { consumerPanel } from './rates.ts'
import { row, type Scale, scaleOf } from './scale.ts'
import { READOUT_ID, type Readout, script } from './script.ts'
import { style } from './style.ts'
import { effectTable, errorTable, faultTable, operationTable, settingsTable, totalsTable } from './tables.ts'

/** The most kinds of operations with a panel. The tables show all. */
const PANELS_MAX = 8
const REASONS_MAX = 5
/** The charts mark the operations of this many anomalies, and at most this many of each. */
const MARKED_MAX = 50
/** The most faults and leaders that the readout under the pointer can show. */
const READOUT_MAX = 1000

interface View {
  readonly result: RunResult
  readonly operations: Operations
  readonly stats: readonly OperationStats[]
  readonly scale: Scale
  readonly lanes: readonly Lane[]
  readonly leaderships: readonly Leadership[]
}

export function reportPage(result: RunResult): string {
  const operations = operationsOf(result.history)
  const view: View = {
    result,
    operations,
    stats: statsOf(result.history, operations, endOfFaults(result)),
    scale: scaleOf(spanOfRun(result)),
    lanes: lanesOf(result),
    leaderships: leadershipsOf(result.watch),
  }
  const { settings } = result
  const title = `${VERDICTS[String(result.verdict.valid) as keyof typeof VERDICTS].word}: ${settings.workload} under ${settings.nemeses.join(', ') || 'no faults'}, seed ${settings.seed}`
  const page = html`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:">
<link rel="icon" href="data:,"><title>${title}</title><style>${new Markup(style)}</style></head>
<body><a class="skip" href="#main">To the report</a>
<header>${verdict(view)}${tiles(view)}</header>
<main id="main">
${anomalies(result.verdict.anomalies, { history: result.history, operations, faults: result.faults, run: view.scale })}
${commands(result, view.scale.from)}
${timeline(view)}
${tables(view)}
</main><script>${new Markup(script)}</script></body></html>
`
  return page.text
}

const VERDICTS = {
  true: {
    word: 'Valid',
    mark: '✓',
    kind: 'valid',
    says: 'Every guarantee that this workload checks held.',
  },
  false: { word: 'Invalid', mark: '✗', kind: 'invalid', says: 'A guarantee was violated:' },
  unknown: {
    word: 'Unknown',
    mark: '?',
    kind: 'unknown',
    says: 'No anomaly was found, but the run is inconclusive:',
  },
} as const

function verdict({ result }: View): Markup {
  const { settings, verdict: found, versions, startedAt } = result
  const { word, mark, kind, ...general } = VERDICTS[String(found.valid) as keyof typeof VERDICTS]
  const says = settings.application && found.valid === true ? 'Your check passed.' : general.says
  const reasons = found.reasons.slice(0, REASONS_MAX).map((reason) => html`<li>${shorten(reason, 1000)}</li>`)
  const left = found.reasons.length - reasons.length
  return html`<section class="verdict ${kind}"><h1><span class="mark" aria-hidden="true">${mark}</span>${word}</h1>
<p>${says}${found.valid === true && (settings.nemeses.length > 0 ? ' The faults took effect.' : ' There were no faults.')}</p>${reasons.length > 0 && html`<ul>${reasons}${left > 0 && html`<li>and ${left} more</li>`}</ul>`}
<p class="what">Workload <b>${settings.workload}</b> under <b>${settings.nemeses.join(', ') || 'no faults'}</b>, ${settings.seconds} s, ${plural(settings.nodes, settings.embedded ? 'embedded node' : 'node')}, seed <b>${settings.seed}</b>; meshmq ${versions.meshmq}${versions.commit !== undefined && ` (${versions.commit.slice(0, 16)})`}, ${startedAt}</p></section>`
}

function tiles({ result, operations, stats, scale }: View): Markup {
  const sum = (pick: (each: OperationStats) => number) => stats.reduce((total, each) => total + pick(each), 0)
  const seconds = (scale.to - scale.from) / 1e9
  const [ok, all] = [sum((each) => each.ok), operations.spans.length]
  const worst = stats.reduce<OperationStats | undefined>(
    (most, each) => (most === undefined || each.gaps.longestMs > most.gaps.longestMs ? each : most),
    undefined,
  )
  const list: (readonly [string, string])[] = [
    [count(result.verdict.anomalies.length), 'anomalies'],
    [count(all), `operations, ${count(Math.round(all / seconds))} per second`],
    [
      all === 0 ? '–' : `${((ok / all) * 100).toFixed(ok === all ? 0 : 2)} %`,
      `of them ok, ${count(sum((each) => each.info))} info (indeterminate)`,
    ],
    [count(result.faults.length), 'faults'],
    [count(result.evidence.elections ?? electionsOf(result.watch)), 'elections'],
    [
      worst === undefined ? '–' : duration(worst.gaps.longestMs),
      `longest time without an ok${worst === undefined ? '' : ` (${worst.f})`}`,
    ],
  ]
  return html`<ul class="tiles">${list.map(([counter, name]) => html`<li><b>${counter}</b><span>${name}</span></li>`)}</ul>`
}

function timeline(view: View): Markup {
  const { result, operations, stats, scale, lanes } = view
  const marked = new Set(
    result.verdict.anomalies.slice(0, MARKED_MAX).flatMap(({ events }) => events.slice(0, MARKED_MAX)),
  )
  const invoked = stats.filter(({ ok, fail, info }) => ok + fail + info > 0)
  const late = lateOnly(view)
  const slices = (some: readonly OperationStats[]) =>
    some.slice(0, PANELS_MAX).map((each): [OperationStats, Buckets] => [each, bucketsOf(operations, each.f, scale)])
  const called = slices(invoked.filter(({ f }) => !late.has(f)))
  const emitted = slices(stats.filter((each) => !invoked.includes(each)))
  const context = { operations, lanes, scale, marked, panels: called.length }
  const panels = called.map(([each, buckets]) => panel(each, buckets, context))
  const more = stats.length - late.size - called.length - emitted.length
  return html`<section id="run" aria-labelledby="time"><h2 id="time">The run over time</h2>
${overview(view)}${legend()}${panels.map(({ markup }) => markup)}${consumerPanel(emitted, scale)}
${late.size > 0 && html`<p class="note">The tables show operations after the faults (${[...late].join(', ')}).</p>`}
${more > 0 && html`<p class="note">The tables show ${plural(more, 'more kind')} of operations.</p>`}
${processes(linesOf(operations, result.settings.concurrency), scale)}
<p class="note">${thinning(panels)}</p>${jsonScript(READOUT_ID, readoutOf(view, called))}</section>`
}

/** The operations that were invoked only after the faults, such as the drain. */
function lateOnly({ result, operations }: View): Set<string> {
  const end = endOfFaults(result)
  const early = new Set(operations.spans.filter(({ from }) => from <= end).map(({ f }) => f))
  return new Set(operations.spans.filter(({ f }) => !early.has(f)).map(({ f }) => f))
}

function overview(view: View): Markup {
  const { result, scale, lanes, leaderships } = view
  const hidden = html`<div style="height:0;overflow:hidden" aria-hidden="true">${shades(lanes, scale)}</div>`
  return html`<div class="chart">${timeAxis(scale)}${phases(result, scale)}${anomalyLane(view)}${faultLanes(lanes, scale)}${nodeLanes(result, scale)}${electionLane(leaderships, scale)}${hidden}</div>`
}

function thinning(panels: readonly Panel[]): string {
  const drawn = panels.reduce((sum, each) => sum + each.drawn, 0)
  const of = panels.reduce((sum, each) => sum + each.of, 0)
  return drawn === of
    ? 'Every operation is drawn.'
    : `${count(drawn)} of ${count(of)} operations are drawn: one for each dot of the picture, the slowest of each column, and those of the first anomalies. The history has all.`
}

/** Marks the times of the anomalies that are listed above. */
function anomalyLane({ result, scale }: View): Markup {
  const shown = result.verdict.anomalies.slice(0, ANOMALIES_MAX)
  if (shown.length === 0) return html``
  const marks = shown.map(({ type, events }, i) => {
    const time = result.history[events.at(-1) ?? -1]?.time
    if (time === undefined) return ''
    return html`<a class="found-at" href="#anomaly-${i + 1}" style="left:${scale.percent(time)}" title="${type}" aria-label="anomaly ${i + 1}: ${type}">▲</a>`
  })
  return row('anomalies', 18, marks)
}

function readoutOf(
  { result, scale, leaderships }: View,
  slices: readonly (readonly [OperationStats, Buckets])[],
): Readout {
  const seconds = (time: number) => Math.round((time - scale.from) / 1e7) / 100
  const digits = (values: Iterable<number>) =>
    Array.from(values, (each) => (Number.isNaN(each) ? null : Number(each.toPrecision(3))))
  return {
    seconds: (scale.to - scale.from) / 1e9,
    buckets: BUCKETS,
    faults: result.faults
      .slice(0, READOUT_MAX)
      .map(({ from, to, name }) => [seconds(from), seconds(to), shorten(name, 80)]),
    leaders: leaderships
      .slice(0, READOUT_MAX)
      .map(({ from, to, leader, term }) => [seconds(from), seconds(to), leader ?? '', term]),
    operations: Object.fromEntries(
      slices.map(([{ f }, { rate, p50, p99 }]) => [
        f,
        [
          digits(rate.ok),
          digits(rate.fail.map((each, i) => each + rate.info[i]!)),
          digits(stretched(p50)),
          digits(stretched(p99)),
        ],
      ]),
    ),
  }
}

/** Resamples values of fewer and longer time slices to one value for each of the chart's buckets. */
function stretched(values: Float64Array): Float64Array {
  return Float64Array.from({ length: BUCKETS }, (_, i) => values[Math.floor((i * values.length) / BUCKETS)]!)
}

function tables({ result, stats, scale }: View): Markup {
  return html`<h2>Operations and availability</h2>${operationTable(stats, scale.from)}${errorTable(result.history)}
<h2>Faults</h2>${effectTable(result)}${faultTable(result, scale.from)}
<h2>Counts</h2><div class="two">${totalsTable('By the checker', result.verdict.counts)}${totalsTable('By proxies, processes and nodes', result.evidence)}</div>
<h2>Repeat this run</h2><p>The command makes the same operations and faults from the same seed. Their exact timing depends on the machine:</p><pre><code>${commandOf(result.settings)}</code></pre>
${settingsTable(result)}
<p class="note">In the same folder: results.json, history.jsonl and history.edn (one event per line), and the nodes' logs.</p>`
}
