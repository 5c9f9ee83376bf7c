/** `npm run system:operator`. See test/simulation/command-line.ts for the arguments. */
import { runCommandLine } from '../../simulation/command-line.ts'
import { minimumCoverage } from './coverage.ts'
import { mutations } from './mutations.ts'
import { runOperatorSeed } from './run.ts'

runCommandLine({
  script: 'system:operator',
  runSeed: runOperatorSeed,
  minimumCoverage,
  worker: 'test/system/operator/worker.ts',
  mutations,
  witnesses: 'test/system/operator/witnesses.json',
  selftestSeeds: 1_000,
})
