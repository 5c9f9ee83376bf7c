/**
 * `npm run jepsen -- selftest`: checks that the suite finds planted bugs. Exit code 0: it found all; 1: not all; 2: wrong
 * usage.
 */
import { rmSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { Command } from 'commander'
import { nemeses } from '../nemeses/index.ts'
import { runOptionsOf } from '../options.ts'
import { ownPackage } from '../own-files.ts'
import { runReal } from '../real-run.ts'
import { workloads } from '../workloads/index.ts'
import { plantedBugs, simulatedBugs } from './bugs.ts'
import { misfits } from './plant.ts'
import { findPlantedBugs, type SelftestHooks } from './selftest.ts'

const { quick = false, only = '' } = new Command('npm run jepsen -- selftest')
  .description(
    'Plants known bugs in copies of the build, one at a time, and tries to find each with the workload and nemesis made for it.',
  )
  .option('--quick', 'only the bugs that are found quickly')
  .option('--only <name>', 'only the bugs whose names begin with this')
  .allowExcessArguments(false)
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
  .parse()
  .opts<{ readonly quick?: boolean; readonly only?: string }>()
const packageFolder = ownPackage().folder
const folder = path.join(packageFolder, 'data/jepsen-selftest')

const run: SelftestHooks['run'] = async (finder, seed, bin, results) => {
  const { workload, nemesis, seconds, nodes = 3, rate, sizes = 'default', nodeOptions = {} } = finder
  const options = await runOptionsOf(
    { workload, nemesis, seconds, seed, nodes, sizes, bin, nodeOptions, ...(rate === undefined ? {} : { rate }) },
    { workloads, nemeses },
  )
  const terminal = { write: () => {} }
  const result = await runReal(options, { folder: results, terminal, stopped: new AbortController().signal })
  rmSync(path.join(results, 'data'), { recursive: true, force: true })
  return result
}

const chosen = plantedBugs.filter((bug) => (bug.quick || !quick) && bug.name.startsWith(only))
const log = (line: string) => void process.stdout.write(`${line}\n`)
// Checks the patches of all bugs, not only the chosen ones, so that a changed line is noticed at once.
const stale = misfits(plantedBugs, packageFolder)
for (const each of stale) log(each)
const findings = await findPlantedBugs(chosen, { packageFolder, folder, run, log })
if (!quick && only === '')
  for (const { name, simulator, planted } of simulatedBugs)
    log(`left to the ${simulator} simulator: ${name} (${planted})`)
const found = findings.filter(({ anomaly }) => anomaly !== undefined).length
log(`${found} of ${findings.length} planted bugs found`)
process.exitCode = found === findings.length && found > 0 && stale.length === 0 ? 0 : 1
