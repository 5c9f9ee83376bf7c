/**
 * A worker process of pool.ts. Its arguments are a simulator's name and the edits of a mutation, which it applies while
 * it loads the sources. Each message from the parent is a seed, and each reply is its result.
 */
import { enableCompileCache, flushCompileCache, registerHooks } from 'node:module'
import process from 'node:process'
import { editedSources } from './mutation.ts'
import { type SimulatorName, simulators } from './simulators.ts'

/** The edits are in JSON. */
export type WorkerArguments = [name: SimulatorName, edits: string]

enableCompileCache()
const [name, edits] = process.argv.slice(2) as WorkerArguments
const waiting = editedSources(JSON.parse(edits))
const hooks = registerHooks({
  load(url, context, nextLoad) {
    const source = waiting.get(url)
    return waiting.delete(url) ? { format: 'module-typescript', source, shortCircuit: true } : nextLoad(url, context)
  },
})
const runSeed = await simulators[name].loadRun()
hooks.deregister()
for (const missed of waiting.keys()) throw new Error(`the simulator ${name} does not import ${missed}`)
// Node writes the cache when a process exits, and this one is killed.
flushCompileCache()
process.on('message', async (seed: number) => process.send!(await runSeed(seed)))
