/**
 * Runs many seeds in worker processes, one per core, and reports each result as it arrives.
 *
 * A worker that dies or hangs is a failure of the seeds that were assigned to it.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { workerFlags } from '../support/v8-flags.ts'
import type { Answer, Assignment } from './serve.ts'

export interface PoolOptions<R> {
  readonly seeds: Iterator<number>
  readonly workers: number
  /** A bundle that serves seeds (bundle.ts). */
  readonly file: string
  /** Called for each result, in any order. Returning false stops all workers. */
  readonly onResult: (result: R) => boolean
}

/** Seeds per assignment: enough to hide the round trip, few enough that no worker idles at the end. */
const seedsAtOnce = 10
/** A worker that is silent for this long hangs. In CI it has a low priority, and may wait for a core for many minutes. */
const idleMsMax = 30 * 60_000

/** Resolves when all seeds have run, or when `onResult` returns false. Rejects when a worker dies or hangs. */
export function runPool<R>(options: PoolOptions<R>): Promise<void> {
  const { seeds, workers } = options
  let isOver = false
  const take = (): Assignment => {
    const assignment: number[] = []
    while (!isOver && assignment.length < seedsAtOnce) {
      const { value, done } = seeds.next()
      if (done === true) isOver = true
      else assignment.push(value)
    }
    return assignment
  }
  const stop = () => {
    isOver = true
  }
  return Promise.all(Array.from({ length: workers }, () => runWorker(options, take, stop))).then(() => {})
}

function runWorker<R>(options: PoolOptions<R>, take: () => Assignment, stop: () => void): Promise<void> {
  const { file, onResult } = options
  const child = fork(file, { execArgv: ['--enable-source-maps', ...workerFlags] })
  return new Promise<void>((resolve, reject) => {
    let assignment: Assignment = []
    let timer: NodeJS.Timeout | undefined
    const end = (action: () => void) => {
      clearTimeout(timer)
      killWorker(child)
      action()
    }
    const fail = (what: string) => {
      stop()
      end(() => reject(new Error(`a worker ${what} while running one of the seeds ${assignment.join(' ')}`)))
    }
    const watch = () => {
      clearTimeout(timer)
      timer = setTimeout(() => fail(`sent no result for ${idleMsMax} ms`), idleMsMax)
    }
    const assign = () => {
      assignment = take()
      if (assignment.length === 0) end(resolve)
      else child.send(assignment)
    }
    child.on('message', (answer: Answer<R>) => {
      watch()
      if ('done' in answer) assign()
      else if (!onResult(answer.result)) {
        stop()
        end(resolve)
      }
    })
    child.on('error', (error) => fail(`failed (${error.message})`))
    child.on('exit', (code, signal) => fail(`ended with ${signal ?? code}`))
    watch()
    assign()
  })
}

function killWorker(child: ChildProcess): void {
  child.removeAllListeners()
  child.kill()
}
