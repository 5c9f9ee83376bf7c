/**
 * `npm run bench -- guard`: counts the costs per message of fixed workloads, and compares them with the recorded baseline.
 * Time is not measured, so the figures are the same on a slow or busy machine.
 */

import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs, promisify } from 'node:util'
import type { BuildOptions } from 'esbuild'
import { v8Options } from './allocations.ts'
import { withBundle } from './bundle.ts'
import { codeRunOptions, type FunctionRun } from './code-run.ts'
import { compare, type Figures, growthIn, type Row } from './compare.ts'
import { countImports, imports } from './imports.ts'
import { workloads } from './workloads/index.ts'
import type { Counts } from './workloads/workload.ts'

/** The major version. */
const node = Number.parseInt(process.versions.node, 10)
const baselineFile = new URL('baseline.json', import.meta.url)

/** An upper bound on a workload's list of functions. */
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024
/** Functions that run less than this for a message are not listed. */
const CHARACTERS_SHOWN = 1

/** The last column of the table. */
const words: Readonly<Record<Row['verdict'], string>> = {
  same: '',
  more: 'MORE',
  less: 'less',
  unknown: 'NEW',
  'other node': '',
}

const usage = `npm run bench -- guard [part of a workload's name] [--record | --where]
  --record   makes these figures the baseline
  --where    lists the functions in which the code runs`

/** Starts workloads, each in a process of its own (worker.ts). */
type Run = <Result>(name: string, what: 'code' | 'memory' | 'where') => Promise<Result>

function withWorkers<Result>(options: BuildOptions, use: (run: Run) => Promise<Result>): Promise<Result> {
  return withBundle(options, (file) =>
    use(async (name, what) => {
      const args = [...v8Options, ...(what === 'memory' ? [] : codeRunOptions), file, name, what]
      const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: OUTPUT_BYTES_MAX })
      return JSON.parse(stdout)
    }),
  )
}

function count(names: readonly string[]): Promise<Figures['workloads']> {
  // Names and spaces do not count as code.
  return withWorkers({ minifyIdentifiers: true, minifyWhitespace: true }, async (run) => {
    const counted: [string, Counts][] = []
    for (const name of names) {
      const [code, rest] = await Promise.all([run<Counts>(name, 'code'), run<Counts>(name, 'memory')])
      counted.push([name, { ...code, ...rest }])
    }
    return Object.fromEntries(counted)
  })
}

/**
 * Lists in which functions the code runs. The list is the same in each run, so that `diff` shows the effect of a
 * change.
 */
function listFunctions(names: readonly string[]): Promise<string> {
  return withWorkers({}, async (run) => {
    const lines: string[] = []
    for (const workload of names) {
      lines.push(workload, '', 'characters      calls  of each message')
      const functions = await run<FunctionRun[]>(workload, 'where')
      for (const { name, file, calls, characters } of functions.sort((a, b) => b.characters - a.characters)) {
        if (characters < CHARACTERS_SHOWN) break
        lines.push(`${characters.toFixed(1).padStart(10)} ${calls.toFixed(3).padStart(10)}  ${name}  ${file}`)
      }
      lines.push('')
    }
    return lines.join('\n')
  })
}

function printTable(rows: readonly Row[]): void {
  const cells = rows.map(({ workload, unit, before, now, verdict }) => [
    workload,
    unit,
    before === undefined ? '–' : String(before),
    String(now),
    before === undefined || before === now ? '' : `${(100 * (now / before - 1)).toFixed(1)} %`,
    words[verdict],
  ])
  const table = [['workload', 'per message', 'baseline', 'now', 'change', ''], ...cells]
  const widths = table[0]!.map((_, column) => Math.max(...table.map((line) => line[column]!.length)))
  const isNumber = (column: number) => column >= 2 && column <= 4
  for (const line of table) {
    const padded = line.map((cell, i) => (isNumber(i) ? cell.padStart(widths[i]!) : cell.padEnd(widths[i]!)))
    console.log(padded.join('  ').trimEnd())
  }
}

/** Prints advice on the rows. Returns whether the guard passes. */
function summarize(rows: readonly Row[], baseline: Figures): boolean {
  const has = (verdict: Row['verdict']) => rows.some((row) => row.verdict === verdict)
  console.log()
  if (has('other node'))
    console.log(`Code and memory are not compared, because the baseline is for Node ${baseline.node}.`)
  if (has('less')) {
    console.log(
      'Some figures are well below the baseline. Record them (npm run bench -- guard --record), so that they stay low.',
    )
  }
  if (!has('more') && !has('unknown')) return true
  console.log(
    'Some figures are above the baseline, or not in it. `npm run bench -- guard WORKLOAD --where` lists what\n' +
      'runs: compare it with the list of an earlier commit. If the change is worth its cost, run\n' +
      '`npm run bench -- guard --record` and commit bench/guard/baseline.json together with the change.',
  )
  return false
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    options: {
      record: { type: 'boolean', default: false },
      where: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
    allowPositionals: true,
  })
  if (values.help) return console.log(usage)
  const all = Object.keys({ ...workloads, ...imports })
  const names = all.filter((name) => positionals.every((part) => name.includes(part)))
  if (names.length === 0) throw new Error(`no workload has this name. There are: ${all.join('; ')}`)
  const withMessages = names.filter((name) => name in workloads)
  if (values.where) return console.log(await listFunctions(withMessages))
  const baseline: Figures = JSON.parse(readFileSync(baselineFile, 'utf8'))
  if (values.record && baseline.node !== node) {
    throw new Error(
      `record the baseline with Node ${baseline.node}, as CI runs it. If CI runs Node ${node} now, write that into baseline.json first`,
    )
  }
  const loaded = await countImports(names.filter((name) => name in imports))
  const now: Figures = { node, workloads: { ...(await count(withMessages)), ...loaded } }
  const rows = compare(baseline, now)
  printTable(rows)
  const growth = growthIn(now.workloads, (name) => workloads[name]?.smaller)
  if (growth.length > 0) throw new Error(`the work of a call grows with the size:\n${growth.join('\n')}`)
  if (!values.record) {
    if (!summarize(rows, baseline)) process.exitCode = 1
    return
  }
  const kept = names.length === all.length ? {} : baseline.workloads
  const recorded: Figures = { node, workloads: { ...kept, ...now.workloads } }
  writeFileSync(baselineFile, `${JSON.stringify(recorded, undefined, 2)}\n`)
  console.log('\nThis is the baseline now: bench/guard/baseline.json')
}

// `head` closes the pipe before the output ends.
process.stdout.on('error', () => process.exit())
main().catch((error: unknown) => {
  console.error(`bench guard: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
})
