/**
 * `npm run bench:floor`: measures the lower bound for a confirmation by a majority, without any broker. Three Node
 * processes only forward bytes and sync them. This shows which part of a latency or a stall is due to the machine.
 */
import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { integer } from '../option-values.ts'
import { formatFigure } from '../stats/figures.ts'
import { requireRealDisk } from '../stats/system.ts'
import { measureFloor } from './measure.ts'

const SIZE_MAX = 1024 * 1024
const SECONDS_MAX = 3_600
const WARM_UP_SECONDS = 3
const directory = fileURLToPath(new URL('../../data/bench/floor', import.meta.url))

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      size: { type: 'string', default: '128' },
      secs: { type: 'string', default: '6' },
      'no-disk': { type: 'boolean', default: false },
    },
  })
  const size = integer('size', values.size, 1, SIZE_MAX)
  const seconds = integer('secs', values.secs, 1, SECONDS_MAX)
  requireRealDisk(directory)
  const { messages, p50Ms, p99Ms, maxMs, stalls, cpuSeconds } = await measureFloor({
    directory: values['no-disk'] ? undefined : directory,
    size,
    warmUpSeconds: WARM_UP_SECONDS,
    seconds,
  }).finally(() => rmSync(directory, { recursive: true, force: true }))
  const cells = [messages / seconds, p50Ms, p99Ms, maxMs, (cpuSeconds / messages) * 1e6].map(formatFigure)
  process.stdout.write('| msgs/s | p50 ms | p99 ms | max ms | node CPU s/M | stalls > 100 ms |\n')
  process.stdout.write(`|---|---|---|---|---|---|\n| ${cells.join(' | ')} | ${stalls} |\n`)
}

main().catch((error: unknown) => {
  process.stderr.write(`bench:floor: ${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = 1
})
