/** What the journal costs: `npm run bench -- journal cpu|machine|look-up`. Exits with 1 if a goal is missed. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { integer } from '../option-values.ts'
import { tableLine } from '../stats/figures.ts'
import { describeMachine, requireRealDisk } from '../stats/system.ts'
import { compareClusters } from './clusters.ts'
import { measureLookUps } from './look-up.ts'
import { compareMachines } from './machine.ts'

const text = (byDefault: string) => ({ type: 'string', default: byDefault }) as const
const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: { reps: text('12'), mib: text('512'), port: text('7400'), dir: text('data') },
})
const [reps, mib, port] = [integer('reps', flags.reps), integer('mib', flags.mib), integer('port', flags.port)]
const benchmarks: Record<string, (directory: string) => Promise<{ rows: string[][]; isMet: boolean }>> = {
  cpu: (directory) => compareClusters(directory, port, reps),
  machine: (directory) => compareMachines(directory, reps),
  'look-up': (directory) => measureLookUps(directory, mib * 2 ** 20),
}
const benchmark = benchmarks[positionals[0] ?? 'cpu']
if (benchmark === undefined) throw new Error(`choose one of ${Object.keys(benchmarks).join(', ')}`)

mkdirSync(flags.dir, { recursive: true })
requireRealDisk(flags.dir)
const directory = mkdtempSync(path.resolve(flags.dir, 'bench-journal-'))
try {
  const { rows, isMet } = await benchmark(directory)
  const [header = [], ...others] = rows
  console.log(describeMachine())
  console.log([header, header.map(() => '---'), ...others].map(tableLine).join(''))
  if (!isMet) process.exitCode = 1
} finally {
  rmSync(directory, { recursive: true, force: true })
}
