/**
 * `node scripts/search.ts SEED SECONDS`: runs the random tests with all their runs, a few files at a time, and starts no
 * further files after SECONDS. The seed decides which files come first, and which cases they draw.
 */
import { spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import process from 'node:process'
import { testFiles } from '../test/tiers.ts'

const FILES_PER_RUN = 8
const HAVE_OWN_STAGE = /^test\/(releases\/|proof\/upgrade)/

const [firstSeed, seconds] = process.argv.slice(2).map(Number) as [number, number]
if (!Number.isInteger(firstSeed) || !(seconds > 0)) throw new Error('usage: node scripts/search.ts SEED SECONDS')

const files = testFiles.filter(
  ({ need, searches }) => searches && ['nothing', 'simulation', 'large-state', 'processes'].includes(need),
)

function* runs(): Generator<[seed: number, files: string[]]> {
  for (let seed = firstSeed; ; seed++) {
    const rankOf = (file: string) => hash('sha256', `${seed} ${file}`)
    const shuffled = files
      .map(({ file }) => file)
      .filter((file) => !HAVE_OWN_STAGE.test(file))
      .sort((a, b) => rankOf(a).localeCompare(rankOf(b)))
    while (shuffled.length > 0) yield [seed, shuffled.splice(0, FILES_PER_RUN)]
  }
}

for (const [seed, chosen] of runs()) {
  const command = `MESHMQ_RUNS=all MESHMQ_PROPERTY_SEED=${seed} npx vitest run ${chosen.join(' ')}`
  console.log(command)
  if (spawnSync('bash', ['-c', command], { stdio: 'inherit' }).status !== 0) process.exitCode = 1
  if (process.uptime() > seconds) break
}
