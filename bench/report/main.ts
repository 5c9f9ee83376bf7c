/** `npm run bench -- report`: measures the rows of bench/README.md, and writes its tables and its chart. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { readBuild } from '../build.ts'
import { split } from '../option-values.ts'
import type { BenchOptions } from '../options.ts'
import type { Row } from '../workloads/workload.ts'
import { drawChart, formatRatio } from './chart.ts'
import { brokersOf, featuresOf, type Results, ratioOf, readResults, writeResults } from './results.ts'
import { COMMON_ARGS, type Command, commands, groups, type ReportRow, reportRows } from './rows.ts'
import { fillTables } from './tables.ts'

const BENCH = path.join(import.meta.dirname, '../main.ts')
const PAGE = path.join(import.meta.dirname, '../README.md')
const FIGURES = path.join(import.meta.dirname, 'figures.json')
const CHART = path.join(import.meta.dirname, 'ratios.svg')

const STOP_MS = 60_000

const usage = `npm run bench -- report [options] [-- options of npm run bench, such as --programs=DIR,…]
  --only=kafka-lz4,sqs   measures the rows whose ids begin with one of these texts, and keeps the others' figures
  --draw                 measures nothing, and writes the tables and the chart from the stored figures
  --builds=0.7.0=DIR,…   built checkouts of releases, as further peers
  --builds-json=FILE     where the figures of those builds go, since the page does not show them

Rows: ${reportRows.map(({ id }) => id).join(' ')}`

const definitions = {
  only: { type: 'string', default: '' },
  draw: { type: 'boolean', default: false },
  builds: { type: 'string', default: '' },
  'builds-json': { type: 'string' },
  help: { type: 'boolean', default: false },
} as const

interface Output {
  readonly options: Pick<BenchOptions, 'reps'>
  readonly rows: readonly Row[]
}

/** Runs the benchmark in a process group of its own, so that a crash or a hang loses only the rows of this command. */
async function runBench(args: readonly string[], { minutesMax }: Command, stopped: AbortSignal): Promise<Output> {
  const directory = mkdtempSync(path.join(tmpdir(), 'meshmq-report-'))
  const file = path.join(directory, 'rows.json')
  process.stdout.write(`\n## npm run bench -- ${args.join(' ')}\n`)
  const startedMs = performance.now()
  const child = fork(BENCH, [...args, `--json=${file}`], { detached: true })
  const stop = () => {
    process.kill(-child.pid!, 'SIGTERM')
    // BullMQ's clients reconnect to a stopped server forever, and so keep their round from ending.
    setTimeout(() => child.kill('SIGKILL'), STOP_MS).unref()
  }
  const timer = setTimeout(stop, minutesMax * 60_000)
  stopped.addEventListener('abort', stop)
  await once(child, 'exit')
  stopped.removeEventListener('abort', stop)
  clearTimeout(timer)
  process.stdout.write(`\nThis command took ${Math.round((performance.now() - startedMs) / 1000)} s.\n`)
  const output = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : { options: { reps: 0 }, rows: [] }
  rmSync(directory, { recursive: true })
  return output
}

function chooseRows(prefixes: readonly string[]): readonly ReportRow[] {
  const unknown = prefixes.find((prefix) => !reportRows.some(({ id }) => id.startsWith(prefix)))
  if (unknown !== undefined) throw new Error(`--only: no row begins with '${unknown}': see --help`)
  return reportRows.filter(({ id }) => prefixes.length === 0 || prefixes.some((prefix) => id.startsWith(prefix)))
}

/** Returns the directory of each release. Throws if one is not built. */
function parseBuilds(text: string): Map<string, string> {
  return new Map(
    split(text).map((part) => {
      const [release = '', directory] = part.split('=')
      if (!/^\d+\.\d+\.\d+$/.test(release) || directory === undefined)
        throw new Error(`--builds: '${part}' is not RELEASE=DIR, such as 0.7.0=DIR`)
      readBuild(directory)
      return [release, directory]
    }),
  )
}

function draw(results: Results): void {
  writeFileSync(CHART, drawChart(results))
  writeFileSync(PAGE, fillTables(readFileSync(PAGE, 'utf8'), results))
}

function printRatios(title: string, results: Results): void {
  process.stdout.write(`\n## ${title}\n\n`)
  for (const row of reportRows.filter(({ id }) => results[id]?.meshmq !== undefined)) {
    const peers = Object.keys(results[row.id] ?? {}).filter((broker) => broker !== 'meshmq')
    const ratios = peers.map((peer) => `${formatRatio(ratioOf(results, row, peer))} of ${peer}`)
    if (ratios.length > 0) process.stdout.write(`${row.id.padEnd(26)}${ratios.join(', ')}\n`)
  }
}

async function main(): Promise<void> {
  const { values, positionals: benchArgs } = parseArgs({ options: definitions, allowPositionals: true })
  if (values.help) return void process.stdout.write(`${usage}\n`)
  const only = split(values.only)
  const chosen = values.draw ? [] : chooseRows(only)
  const builds = parseBuilds(values.builds)
  const buildsFile = values['builds-json']
  if (builds.size > 0 && buildsFile === undefined) throw new Error('--builds needs --builds-json')
  // A complete report starts without figures, so that a row that fails cannot keep those of another day.
  const keeps = values.draw || only.length > 0
  const results = keeps ? readResults(FIGURES) : {}
  const buildResults = keeps && buildsFile !== undefined ? readResults(buildsFile) : {}
  const stopping = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => stopping.abort())
  const incomplete = new Set(chosen)
  for (const command of commands) {
    const rows = chosen.filter((row) => row.command === command)
    if (rows.length === 0 || stopping.signal.aborted) continue
    const releases = command.omitsBuilds ? [] : [...builds.keys()]
    const peerOf = (release: string) => `build:${builds.get(release)}`
    const peers = [...command.peers, ...releases.map(peerOf)]
    const loads = new Set(rows.flatMap(({ load }) => load ?? []))
    const args = [...`${COMMON_ARGS} ${command.args}`.split(' '), `--peers=${peers}`, `--only=${[...loads]}`]
    const output = await runBench([...args, ...benchArgs], command, stopping.signal)
    for (const row of rows) {
      if (groups.features.some((each) => each === row)) {
        const features = featuresOf(row, output.rows)
        if (features === undefined) continue
        results[row.id] = features
        incomplete.delete(row)
        continue
      }
      const brokers = brokersOf(row, output.rows, output.options.reps)
      const { meshmq } = brokers
      if (meshmq === undefined) continue
      const measured = (names: readonly string[]) => names.filter((name) => name in brokers)
      results[row.id] = { meshmq, ...Object.fromEntries(measured(command.peers).map((it) => [it, brokers[it]!])) }
      const earlier = releases.filter((it) => peerOf(it) in brokers).map((it) => [it, brokers[peerOf(it)]!])
      if (earlier.length > 0) buildResults[row.id] = { meshmq, ...Object.fromEntries(earlier) }
      if (measured(peers).length === peers.length) incomplete.delete(row)
    }
    writeResults(FIGURES, results)
    if (buildsFile !== undefined) writeResults(buildsFile, buildResults)
  }
  draw(readResults(FIGURES))
  printRatios('Ratios to the peers', results)
  if (buildsFile !== undefined) printRatios('Ratios to earlier builds', buildResults)
  if (incomplete.size > 0)
    throw new Error(`figures are missing: repeat with --only=${[...incomplete].map(({ id }) => id)}`)
}

main().catch((error: unknown) => {
  process.stderr.write(`bench report: ${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = 1
})
