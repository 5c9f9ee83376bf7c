/**
 * `npm run bench -- floor`: measures what a confirmation by a majority costs without any broker. Three Node processes only
 * forward bytes and sync them. `latency` sends one message at a time, which shows which part of a latency or a stall is
 * due to the machine. `bytes` has many in flight, which shows the throughput that the machine allows.
 */
import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { startFloor } from '../brokers/floor.ts'
import { integer, split } from '../option-values.ts'
import { parseBenchOptions } from '../options.ts'
import { formatFigure, formatRows } from '../stats/figures.ts'
import { requireRealDisk } from '../stats/system.ts'
import { sharedWorkloads } from '../workloads/shared.ts'
import { BrokerBench, type Row, runOn } from '../workloads/workload.ts'
import { measureFloor } from './measure.ts'

const SIZE_MAX = 1024 * 1024
const SECONDS_MAX = 3_600
const WARM_UP_SECONDS = 3
const FLOORS = ['latency', 'bytes']
const directory = fileURLToPath(new URL('../../data/bench/floor', import.meta.url))

async function printLatency(sizes: readonly number[], seconds: number, hasDisk: boolean): Promise<void> {
  process.stdout.write('| msgs/s | p50 ms | p99 ms | max ms | node CPU s/M | stalls > 100 ms |\n')
  process.stdout.write('|---|---|---|---|---|---|\n')
  for (const size of sizes) {
    const { messages, p50Ms, p99Ms, maxMs, stalls, cpuSeconds } = await measureFloor({
      directory: hasDisk ? directory : undefined,
      size,
      warmUpSeconds: WARM_UP_SECONDS,
      seconds,
    })
    const cells = [messages / seconds, p50Ms, p99Ms, maxMs, (cpuSeconds / messages) * 1e6].map(formatFigure)
    process.stdout.write(`| ${cells.join(' | ')} | ${stalls} |\n`)
  }
}

/** One run of the benchmark's `publish` for each size. */
async function printBytes(sizes: readonly number[], seconds: number, window: string): Promise<void> {
  const options = parseBenchOptions([`--size=${sizes}`, `--secs=${seconds}`, `--window=${window}`], directory)!
  const stopping = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stopping.abort(new Error('stopped')))
  const rows: Row[] = []
  for (const { name, run } of sharedWorkloads('publish', options)) {
    const bench = new BrokerBench(options, await startFloor(options))
    rows.push({ name, runs: [await runOn(bench, run, stopping.signal)], problems: bench.problems })
    if (bench.problems.length > 0) throw new Error(bench.problems.join('; '))
  }
  process.stdout.write(formatRows(rows))
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      size: { type: 'string' },
      secs: { type: 'string', default: '6' },
      window: { type: 'string', default: '1000' },
      'no-disk': { type: 'boolean', default: false },
    },
  })
  const hasDisk = !values['no-disk']
  const floors = positionals.length > 0 ? positionals.flatMap(split) : hasDisk ? FLOORS : ['latency']
  const unknown = floors.find((floor) => !FLOORS.includes(floor))
  if (unknown !== undefined) throw new Error(`there is no floor '${unknown}': choose from ${FLOORS.join(', ')}`)
  if (!hasDisk && floors.includes('bytes')) throw new Error('--no-disk is for the floor of latency')
  const sizes = values.size?.split(',').map((text) => integer('size', text, 1, SIZE_MAX))
  const seconds = integer('secs', values.secs, 1, SECONDS_MAX)
  requireRealDisk(directory)
  try {
    if (floors.includes('latency')) await printLatency(sizes ?? [128], seconds, hasDisk)
    if (floors.includes('bytes')) await printBytes(sizes ?? [16_384, 65_536, SIZE_MAX], seconds, values.window)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

main().catch((error: unknown) => {
  process.stderr.write(`bench floor: ${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = 1
})
