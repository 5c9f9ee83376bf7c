/**
 * The pool of worker processes that run the clients. Each client slot belongs to one worker. A killed worker is started
 * again, and its slots open new processes there. A worker that crashes is a defect that the run must report
 * (`failures`); it is restarted too.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Completion, Operation } from '../history.ts'
import { type WorkerOptions, WorkerProcess } from './worker-process.ts'

export interface PoolOptions extends WorkerOptions {
  readonly workers: number
}

/** A logical process of the history, in Jepsen's sense, with its connected client. */
export interface OpenProcess {
  /** False if the worker is gone. The client is gone with it, and the slot needs a new process. */
  readonly isAlive: boolean
  /**
   * Runs an operation in the worker. Never rejects: if the worker exits meanwhile, the outcome is `info`
   * (indeterminate).
   */
  invoke(operation: Operation): Promise<Completion>
  /** Closes the client. Never rejects. */
  close(): Promise<void>
}

/** Milliseconds between two checks of open calls. */
const POLL_MS = 50
/** After this many failures no worker is started again, since it may not be able to start at all. */
const FAILURES_MAX = 10

/** The processes that run the clients: workers, or the hosts of embedded nodes. */
export type ClientPool = Pick<WorkerPool, 'open' | 'kill' | 'hanging' | 'stop' | 'failures'>

export class WorkerPool {
  readonly #options: PoolOptions
  readonly #workers: WorkerProcess[]
  /** For each worker, the numbers of the logical processes whose clients it runs. */
  readonly #processes: Set<number>[]
  readonly #failures: string[] = []
  #isStopped = false

  private constructor(options: PoolOptions) {
    this.#options = options
    this.#processes = Array.from({ length: options.workers }, () => new Set())
    this.#workers = this.#processes.map((_, index) => this.#start(index))
  }

  /** Starts all worker processes. Rejects if a worker cannot start. */
  static async start(options: PoolOptions): Promise<WorkerPool> {
    const pool = new WorkerPool(options)
    try {
      await Promise.all(pool.#workers.map((worker) => worker.begun()))
    } catch (error) {
      await pool.stop()
      throw error
    }
    return pool
  }

  /** The errors of the workers that crashed. */
  get failures(): readonly string[] {
    return this.#failures
  }

  /** Connects a client for the slot. Rejects if the client could not connect, or if its worker ended meanwhile. */
  async open(slot: number, process: number): Promise<OpenProcess> {
    const index = slot % this.#workers.length
    const worker = this.#workers[index] as WorkerProcess
    await worker.open(process, slot)
    const open = this.#processes[index] as Set<number>
    open.add(process)
    return {
      get isAlive() {
        return worker.isAlive
      },
      invoke: (operation) => worker.invoke(process, operation),
      close: () => {
        if (worker.isAlive) open.delete(process)
        return worker.close(process)
      },
    }
  }

  /**
   * Kills one worker by SIGKILL, chosen by `random` (0 ≤ x < 1). Resolves with the number of processes that this ended.
   */
  async kill(random: number): Promise<number> {
    const index = Math.floor(random * this.#workers.length)
    const died = (this.#processes[index] as Set<number>).size
    await (this.#workers[index] as WorkerProcess).kill()
    return died
  }

  /**
   * Resolves with the calls that are open now (see WorkerProcess.openCalls) and are still open after `withinMs`,
   * although their workers live. Resolves earlier if none is left.
   */
  hanging(withinMs: number): Promise<readonly string[]> {
    return hangingIn(() => this.#workers, withinMs)
  }

  /** Ends all workers. Does not close their clients first. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#workers.map((worker) => worker.stop()))
  }

  #start(index: number): WorkerProcess {
    const worker = new WorkerProcess(this.#options)
    worker.ended.then(() => this.#replace(index, worker))
    return worker
  }

  #replace(index: number, worker: WorkerProcess): void {
    this.#processes[index] = new Set()
    if (worker.failure !== undefined) this.#failures.push(worker.failure)
    if (this.#isStopped || this.#failures.length >= FAILURES_MAX) return
    this.#workers[index] = this.#start(index)
  }
}

/** See `WorkerPool.hanging`. */
export async function hangingIn(workers: () => readonly WorkerProcess[], withinMs: number): Promise<readonly string[]> {
  const openCalls = () => workers().flatMap((worker) => worker.openCalls)
  const lateMs = performance.now() + withinMs
  let left = openCalls()
  while (left.length > 0 && performance.now() < lateMs) {
    await sleep(POLL_MS)
    const open = new Set(openCalls())
    left = left.filter((call) => open.has(call))
  }
  return left
}
