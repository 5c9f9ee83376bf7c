/** Loads the sources with the edits in its argument, and prints why the first seed of run.ts fails that does. */
import { registerHooks } from 'node:module'
import process from 'node:process'
import { editedSources } from '../../../simulation/mutation.ts'

const SEEDS_MAX = 100

const sources = editedSources(JSON.parse(process.argv[2]!))
registerHooks({
  load: (url, context, nextLoad) =>
    sources.has(url)
      ? { format: 'module-typescript', source: sources.get(url), shortCircuit: true }
      : nextLoad(url, context),
})
const { runCustomers } = await import('./run.ts')
try {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) runCustomers(seed)
} catch (error) {
  process.stdout.write(String(error))
}
