/** `npm run bench`: starts the program that the first argument names. Any other arguments choose workloads. */
import { enableCompileCache } from 'node:module'
// The sources import a generated module.
import '../scripts/lua/generate.js'
import { programNames } from './options.ts'

const programs: Record<(typeof programNames)[number], () => Promise<unknown>> = {
  guard: () => import('./guard/main.ts'),
  report: () => import('./report/main.ts'),
  backlog: () => import('./backlog/main.ts'),
  curves: () => import('./curves/main.ts'),
  customers: () => import('./customers/main.ts'),
  embedding: () => import('./embedding/main.ts'),
  floor: () => import('./floor/main.ts'),
  journal: () => import('./journal/main.ts'),
  migrate: () => import('./migrate/main.ts'),
  'mixed-soak': () => import('./mixed-soak/main.ts'),
  'node-memory': () => import('./node-memory/main.ts'),
}

enableCompileCache()
const name = programNames.find((each) => each === process.argv[2])
if (name === undefined) await import('./measure.ts')
else {
  // A program reads the arguments of the process.
  process.argv.splice(2, 1)
  await programs[name]()
}
