/** Does a run on a real cluster, with clients in real processes, and writes the results to the run's folder. */
import { mkdirSync } from 'node:fs'
import { Cluster } from './cluster/cluster.ts'
import type { RunOptions } from './options.ts'
import { ownModule } from './own-files.ts'
import { writeResults } from './report/results.ts'
import type { RunResult } from './run/result.ts'
import { type RunHooks, runTest } from './run/run.ts'

export async function runReal(
  options: RunOptions,
  { folder, terminal, stopped }: Pick<RunHooks, 'folder' | 'terminal' | 'stopped'>,
): Promise<RunResult> {
  mkdirSync(folder, { recursive: true })
  const result = await runTest(options, {
    folder,
    terminal,
    stopped,
    startCluster: (needs) => Cluster.start(needs),
    workloadModule: ownModule('workloads/index'),
  })
  await writeResults(result, folder)
  return result
}
