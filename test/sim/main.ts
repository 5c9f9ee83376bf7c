/** `npm run sim`: the Raft simulator. See test/simulation/command-line.ts for the arguments. */

import { runCommandLine } from '../simulation/command-line.ts'
import { minimumCoverage } from './minimum-coverage.ts'
import { coreWorker, mutations } from './mutations.ts'
import { runSeed } from './run.ts'

runCommandLine({
  script: 'sim',
  runSeed,
  minimumCoverage,
  worker: coreWorker,
  mutations,
  witnesses: 'test/sim/witnesses.json',
  selftestSeeds: 1000,
})
