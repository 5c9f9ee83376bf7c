/** `npm run system`: the whole-system simulator. See test/simulation/command-line.ts for the arguments. */
import { runCommandLine } from '../simulation/command-line.ts'
import { minimumCoverage } from './minimum-coverage.ts'
import { mutations, systemWorker } from './mutations.ts'
import { runSeed } from './run.ts'

runCommandLine({
  script: 'system',
  runSeed,
  minimumCoverage,
  worker: systemWorker,
  mutations,
  witnesses: 'test/system/witnesses.json',
  selftestSeeds: 2000,
})
