/**
 * Runs many seeds in worker processes, one per core, and reports each result as it arrives.
 *
 * A worker that dies or hangs is a failure of the seed that was assigned to it.
 */
import { fork } from 'node:child_process'
import { workerFlags } from '../support/v8-flags.ts'
import type { Edit } from './mutation.ts'
import type { RunResult } from './result.ts'
import type { SimulatorName } from './simulators.ts'
import type { WorkerArguments } from './worker.ts'

export interface PoolOptions {
  readonly name: SimulatorName
  readonly edits?: readonly Edit[]
  /** A worker takes its next seed after it has reported its result, so the results can decide when the seeds end. */
  readonly seeds: Generator<number>
  readonly workers: number
  /** Called for each result, in any order. */
  readonly onResult: (result: RunResult<object>) => void
}

/** A worker that is silent for this long hangs. In CI it has a low priority, and may wait for a core for many minutes. */
const idleMsMax = 30 * 60_000

/** Resolves when all seeds have run. Rejects when a worker dies or hangs, and then starts no further seed. */
export async function runPool(options: PoolOptions): Promise<void> {
  await Promise.all(Array.from({ length: options.workers }, () => runWorker(options)))
}

async function runWorker({ name, edits = [], seeds, onResult }: PoolOptions): Promise<void> {
  const args: WorkerArguments = [name, JSON.stringify(edits)]
  const child = fork(new URL('worker.ts', import.meta.url), args, { execArgv: workerFlags })
  let answer = Promise.withResolvers<RunResult<object>>()
  let running: number | undefined
  let timer: NodeJS.Timeout | undefined
  const fail = (what: string) => answer.reject(new Error(`a worker ${what} while running the seed ${running}`))
  child.on('message', (result: RunResult<object>) => answer.resolve(result))
  child.on('error', (error) => fail(`failed (${error.message})`))
  child.on('exit', (code, signal) => fail(`ended with ${signal ?? code}`))
  try {
    for (running of seeds) {
      answer = Promise.withResolvers()
      timer = setTimeout(() => fail(`sent no result for ${idleMsMax} ms`), idleMsMax)
      child.send(running)
      onResult(await answer.promise.finally(() => clearTimeout(timer)))
    }
  } finally {
    child.removeAllListeners('exit').kill()
  }
}
