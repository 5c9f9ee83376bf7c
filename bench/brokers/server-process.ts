/** A server process of a peer. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { sleep } from '../stats/figures.ts'

/** Erlang needs minutes on a busy machine. */
const READY_TIMEOUT_MS = 300_000
const STOP_TIMEOUT_MS = 30_000
const POLL_MS = 50

export class ServerProcess {
  readonly #name: string
  readonly #logFile: string
  readonly #child: ChildProcess
  #error: Error | undefined

  /** Starts the process. Its standard output and standard error go to `logFile`. */
  constructor(name: string, command: readonly [string, ...string[]], logFile: string, env = process.env) {
    this.#name = name
    this.#logFile = logFile
    const [program, ...args] = command
    const log = openSync(logFile, 'a')
    this.#child = spawn(program, args, { env, stdio: ['ignore', log, log] })
    closeSync(log)
    this.#child.once('error', (error) => {
      this.#error = error
    })
    // Kill the server if the benchmark exits with an error.
    const kill = () => void this.#child.kill('SIGKILL')
    process.once('exit', kill)
    this.#child.once('exit', () => process.off('exit', kill))
  }

  get pid(): number {
    return this.#child.pid ?? Number.NaN
  }

  /** Repeats the attempt until it succeeds. Returns its result. */
  async ready<T>(attempt: () => Promise<T>): Promise<T> {
    const deadline = performance.now() + READY_TIMEOUT_MS
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        if (this.#error !== undefined) throw this.#error
        if (this.#hasEnded()) throw new Error(`${this.#name} has ended: see ${this.#logFile}`)
        if (performance.now() > deadline)
          throw new Error(`${this.#name} is not ready: see ${this.#logFile}`, { cause: error })
      }
      await sleep(POLL_MS)
    }
  }

  async stop(): Promise<void> {
    if (this.#child.pid === undefined || this.#hasEnded()) return
    const gone = once(this.#child, 'exit')
    this.#child.kill('SIGTERM')
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), STOP_TIMEOUT_MS)
    await gone
    clearTimeout(timer)
  }

  #hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null
  }
}
