/** `npm run system:protocols`. See test/simulation/command-line.ts for the arguments. */
import { runCommandLine } from '../../simulation/command-line.ts'
import { minimumCoverage } from './coverage.ts'
import { mutations } from './mutations.ts'
import { runProtocolSeed } from './run.ts'

runCommandLine({
  script: 'system:protocols',
  runSeed: runProtocolSeed,
  minimumCoverage,
  worker: 'test/system/protocols/worker.ts',
  mutations,
  witnesses: 'test/system/protocols/witnesses.json',
  selftestSeeds: 300,
})
