/** The user's commands: how each fared, and their output beside the faults. */
import type { RunResult } from '../../run/result.ts'
import { activeAt } from '../windows.ts'
import { count, moment } from './format.ts'
import { html, type Markup } from './markup.ts'
import { table } from './tables.ts'

/** `from` is the time at which the page's charts begin. */
export function commands({ commands: all = [], faults }: RunResult, from: number): Markup {
  if (all.length === 0) return html``
  const rows = all.map(({ name, command, starts, kills, failures }) => [
    name,
    html`<code>${command}</code>`,
    ...[starts, kills, failures].map((each) => count(each)),
  ])
  const lines = [
    ...faults.flatMap((fault) => [
      { time: fault.from, name: 'fault', text: `begins: ${fault.name}`, isNote: true },
      { time: fault.to, name: 'fault', text: `ends: ${fault.name}: ${fault.what}`, isNote: true },
    ]),
    ...all.flatMap(({ name, lines }) => lines.map((line) => ({ ...line, name }))),
  ].sort((a, b) => a.time - b.time)
  const output = lines.map(({ time, name, text, isNote }) => {
    const active = activeAt(faults, time).map(({ nemesis }) => nemesis)
    return html`<tr${isNote && html` class="of-nemesis"`}><td class="number">${moment(time - from)}</td><td>${active.join(', ')}</td><td>${name}</td><td>${isNote ? text : html`<code>${text}</code>`}</td></tr>`
  })
  const head = ['time', 'faults', 'from', 'output'].map((name) => html`<th scope="col">${name}</th>`)
  return html`<section aria-labelledby="commands"><h2 id="commands">Your commands</h2>
${table('Commands, each with its whole output in a file of its name', ['name', 'command', 'starts', 'killed', 'failed'], rows)}
<div class="scroll output" role="region" tabindex="0" aria-label="Output and faults"><table class="events"><caption>Output and faults</caption><thead><tr>${head}</tr></thead><tbody>${output}</tbody></table></div></section>`
}
