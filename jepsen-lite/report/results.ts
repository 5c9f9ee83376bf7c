/**
 * Writes the results of a run into its folder: results.json (everything but the history, with statistics from it),
 * history.edn, report.html, and a README.txt that explains the files and how to repeat the run. The nodes' logs and
 * history.jsonl are already there, since they are written during the run.
 */
import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { recoveryTimesOf } from '../run/recovery.ts'
import type { RunResult } from '../run/result.ts'
import { commandOf } from './command.ts'
import { eventToEdn } from './edn.ts'
import { reportPage } from './html/page.ts'
import { writeLines } from './lines.ts'
import { operationsOf } from './operations.ts'
import { statsOf } from './stats.ts'
import { endOfFaults, leadershipsOf, unreadyOf } from './windows.ts'

/** Resolves when everything is written. The folder must exist. Rejects with errors of the file system. */
export async function writeResults(result: RunResult, folder: string): Promise<void> {
  const file = (name: string) => path.join(folder, name)
  await writeLines(file('history.edn'), map(result.history, eventToEdn))
  await writeFile(file('results.json'), `${JSON.stringify(summaryOf(result), undefined, 2)}\n`)
  await writeFile(file('README.txt'), readme(result))
  await writeFile(file('report.html'), reportPage(result))
}

/** The content of results.json. */
function summaryOf(result: RunResult) {
  const { verdict, settings, versions, startedAt, nodes, evidence, phases, faults, schedule, history, watch } = result
  return {
    valid: verdict.valid,
    reasons: verdict.reasons,
    anomalies: verdict.anomalies,
    counts: verdict.counts,
    bite: verdict.bite,
    settings,
    command: commandOf(settings),
    versions,
    startedAt,
    nodes,
    evidence,
    /** For each operation: outcomes, latency, availability. */
    operations: statsOf(history, operationsOf(history), endOfFaults(result)),
    events: history.length,
    phases,
    leaders: leadershipsOf(watch),
    /** For each node: when it was not ready. */
    unready: Object.fromEntries(nodes.map((node) => [node, unreadyOf(watch, node)])),
    recovery: recoveryTimesOf(faults),
    faults,
    schedule,
    commands: result.commands,
  }
}

function readme({ settings, verdict, versions, startedAt }: RunResult): string {
  const commit = versions.commit === undefined ? '' : ` (${versions.commit})`
  return `A run of jepsen-lite, ${startedAt}: ${verdict.valid === true ? 'valid' : verdict.valid === false ? 'invalid' : 'unknown'}

meshmq ${versions.meshmq}${commit}, Node ${versions.node}, ${versions.platform}, seed ${settings.seed}

To repeat the run with the same operations and faults (their exact timing depends on the machine):

  ${commandOf(settings)}

report.html    the report, for a browser
results.json   verdict, anomalies, counts, settings, seed, versions, faults, figures
history.jsonl  every event as a line of JSON
history.edn    the same events as Jepsen's operation maps
*.log          the output of the nodes, and of your commands
data/          the nodes' directories and settings, secrets included, unless the run was valid
`
}

function* map<A, B>(all: Iterable<A>, change: (each: A) => B): Generator<B> {
  for (const each of all) yield change(each)
}
