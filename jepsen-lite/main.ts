/**
 * `npm run jepsen -- …`: runs the fault-injection suite from its sources, or with `selftest` the suite's own test. The
 * nodes still run from the build.
 */
import { enableCompileCache } from 'node:module'
import process from 'node:process'

enableCompileCache()
if (process.argv[2] === 'selftest') {
  // The selftest reads the arguments of the process.
  process.argv.splice(2, 1)
  await import('./selftest/main.ts')
} else process.exitCode = await (await import('./cli.ts')).runCli(process.argv.slice(2), 'jepsen')
