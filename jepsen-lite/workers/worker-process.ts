/**
 * The runner's handle on a worker: a child process, and the callers that wait for its responses. Every wait ends with a
 * response or with the exit of the process.
 */
import { type ChildProcess, fork } from 'node:child_process'
import type { Completion, Json, Operation } from '../history.ts'
import { ownModule } from '../own-files.ts'
import { OpenCalls } from './open-calls.ts'
import type { FromWorker, ToWorker } from './protocol.ts'

export interface WorkerOptions {
  readonly begin: Extract<ToWorker, { type: 'begin' }>
  /** `at` is when the worker reported the event, in nanoseconds of `process.hrtime`. All processes share this clock. */
  readonly emitted: (name: string, f: string, value: Json, at: number) => void
}

interface Waiting {
  readonly answered: (message: FromWorker) => void
  readonly gone: () => void
}

/** The outcome of an operation that was open in a killed worker. */
const KILLED: Completion = { type: 'info', error: 'Killed: its worker process was killed' }

/** A stopping worker is killed after this many milliseconds. It cannot exit while a client blocks its event loop. */
const STOP_MS = 5_000

/** The type of the response to `close`. */
const CLOSED: FromWorker['type'] = 'closed'

export class WorkerProcess {
  readonly #child: ChildProcess
  readonly #options: WorkerOptions
  readonly #waiting = new Map<string, Waiting>()
  readonly #calls = new OpenCalls()
  /** Resolves when the process has ended and all its messages have been read. */
  readonly ended: Promise<void>
  #isAlive = true
  #isEndWanted = false
  #thrown: string | undefined

  /** Starts a worker, unless `host` is a running process that serves clients. */
  constructor(options: WorkerOptions, host?: ChildProcess) {
    this.#options = options
    this.#child = host ?? fork(ownModule('workers/worker'), { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
    this.#child.on('message', (message) => this.#onMessage(message as FromWorker))
    // The worker's last messages may arrive after its exit event, so also wait for its IPC channel to close.
    const silent = this.#child.connected && new Promise((resolve) => this.#child.once('disconnect', resolve))
    const exited = new Promise((resolve) => this.#child.once('exit', resolve))
    this.ended = Promise.all([silent, exited]).then(() => this.#end())
    this.#send(options.begin)
  }

  get isAlive(): boolean {
    return this.#isAlive
  }

  /**
   * Open calls that have no deadline of their own: closes of clients, and calls of consumers. Empty once the process
   * has exited.
   */
  get openCalls(): readonly string[] {
    const closes = [...this.#waiting.keys()].filter((key) => key.startsWith(CLOSED))
    return [...closes.map((key) => `close of process${key.slice(CLOSED.length)}`), ...this.#calls.all]
  }

  /** The error that a workload has let through, if any. */
  get thrown(): string | undefined {
    return this.#thrown
  }

  /** Why the process crashed; undefined while it runs, and after a requested exit. */
  get failure(): string | undefined {
    if (this.#thrown !== undefined) return this.#thrown
    if (this.#isAlive || this.#isEndWanted) return undefined
    const { exitCode, signalCode } = this.#child
    return `a worker ended by itself: ${signalCode ?? `exit code ${exitCode}`}`
  }

  /** Resolves when the worker can take work. Rejects if it ended before. */
  begun(): Promise<void> {
    return new Promise((resolve, reject) => {
      const gone = () => reject(new Error(this.failure ?? 'the worker was killed'))
      this.#wait('begun', { answered: () => resolve(), gone })
    })
  }

  /** Connects a client in the worker. Rejects if the client could not connect, or if the worker ended. */
  open(process: number, slot: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#wait(`opened ${process}`, {
        answered: (message) => {
          const error = message.type === 'opened' ? message.error : undefined
          if (error === undefined) resolve()
          else reject(new Error(error))
        },
        gone: () => reject(new Error('the worker was killed')),
      })
      this.#send({ type: 'open', process, slot })
    })
  }

  invoke(process: number, operation: Operation): Promise<Completion> {
    return new Promise((resolve) => {
      this.#wait(`completed ${process}`, {
        answered: (message) => {
          if (message.type === 'completed') resolve(message.completion)
        },
        gone: () => resolve(KILLED),
      })
      this.#send({ type: 'invoke', process, operation })
    })
  }

  close(process: number): Promise<void> {
    return new Promise((resolve) => {
      this.#wait(`${CLOSED} ${process}`, { answered: () => resolve(), gone: resolve })
      this.#send({ type: 'close', process })
    })
  }

  /** Kills the worker, with all its clients, by SIGKILL. */
  kill(): Promise<void> {
    this.#isEndWanted = true
    this.#child.kill('SIGKILL')
    return this.ended
  }

  /** Stops the worker gracefully. The caller must first have awaited all work that should be finished. */
  stop(): Promise<void> {
    this.#isEndWanted = true
    if (this.#child.connected) this.#child.disconnect()
    const timer = setTimeout(() => void this.kill(), STOP_MS)
    return this.ended.finally(() => clearTimeout(timer))
  }

  #send(message: ToWorker): void {
    // Sending fails only if the worker is exiting. Its exit then settles all pending calls.
    if (this.#child.connected) this.#child.send(message, () => {})
  }

  #wait(key: string, waiting: Waiting): void {
    if (!this.#isAlive) return waiting.gone()
    if (this.#waiting.has(key)) throw new Error(`another caller already waits for '${key}'`)
    this.#waiting.set(key, waiting)
  }

  #onMessage(message: FromWorker): void {
    switch (message.type) {
      case 'emitted':
        this.#calls.see(message.name, message.f, message.value)
        return this.#options.emitted(message.name, message.f, message.value, message.at)
      case 'thrown':
        this.#thrown = message.error
        return
      case 'begun':
        return this.#answer('begun', message)
      default:
        return this.#answer(`${message.type} ${message.process}`, message)
    }
  }

  #answer(key: string, message: FromWorker): void {
    const waiting = this.#waiting.get(key)
    this.#waiting.delete(key)
    waiting?.answered(message)
  }

  #end(): void {
    this.#isAlive = false
    const waiting = [...this.#waiting.values()]
    this.#waiting.clear()
    this.#calls.clear()
    for (const { gone } of waiting) gone()
  }
}
