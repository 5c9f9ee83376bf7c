/** Controls a role's process from the benchmark. */
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { type ClusterOptions, profileArgs } from '../brokers/cluster.ts'
import { BUILD_VARIABLE } from '../build.ts'
import type { ClientSample } from './interval.ts'
import type { FromRole, ToRole } from './main.ts'
import type { PublishFigures } from './publish-run.ts'
import type { RoleName, Roles } from './roles.ts'

const program = fileURLToPath(new URL('./main.ts', import.meta.url))
const READY_TIMEOUT_MS = 30_000
const RESPONSE_TIMEOUT_MS = 60_000
const RESULT_TIMEOUT_MS = 60_000
/** An upper bound on the time for one message, even in a slow run. */
const MESSAGE_MS_MAX = 0.2
/** A lower bound on the throughput: 5 MB/s. */
const BYTES_PER_MS_MIN = 5_000

/** How long a role may take to publish or consume so many messages. */
export function timeoutFor(messages: number, size = 0): number {
  return RESULT_TIMEOUT_MS + messages * Math.max(MESSAGE_MS_MAX, size / BYTES_PER_MS_MIN)
}

export class RoleProcess<K extends RoleName> {
  readonly #name: K
  readonly #child: ChildProcess
  readonly #ready: Promise<void>
  readonly #result: Promise<Roles[K]['result']>
  #onResponse: (figures: unknown) => void = () => {}

  constructor(name: K, params: Roles[K]['params'], options: ClusterOptions) {
    this.#name = name
    const execArgv = [...process.execArgv, ...(options.profile.includes(name) ? profileArgs(options, name) : [])]
    const env = { ...process.env, [BUILD_VARIABLE]: options.build }
    this.#child = fork(program, [name, JSON.stringify(params)], { execArgv, env })
    const { promise: ready, resolve: isReady, reject: neverReady } = Promise.withResolvers<void>()
    const { promise: result, resolve: hasResult, reject: hasNone } = Promise.withResolvers<Roles[K]['result']>()
    // Callers that await them still get the error. An unhandled rejection would end the process.
    void Promise.allSettled([ready, result])
    this.#ready = ready
    this.#result = result
    const fail = (message: string) => {
      neverReady(new Error(message))
      hasNone(new Error(message))
    }
    this.#child.on('message', (message: FromRole) => {
      if ('ready' in message) isReady()
      else if ('sample' in message) this.#onResponse(message.sample)
      else if ('slice' in message) this.#onResponse(message.slice)
      else if ('result' in message) hasResult(message.result as Roles[K]['result'])
      else fail(`${name}: ${message.error}`)
    })
    this.#child.once('exit', (code, signal) => fail(`${name} ended (${signal ?? code}) without a result`))
    this.#child.once('error', (error) => fail(`${name}: ${error.message}`))
  }

  /** Resolves when the role is connected and set up. */
  ready(timeoutMs = READY_TIMEOUT_MS): Promise<void> {
    return withTimeout(this.#ready, timeoutMs, `${this.#name} is not ready`)
  }

  go(): void {
    this.#send('go')
  }

  stop(): void {
    this.#send('stop')
  }

  /** The role's figures since the last call. Rejects if the role has ended. */
  sample(): Promise<ClientSample> {
    return this.#request('sample')
  }

  /** Runs the role for one time slice. Rejects if the role has ended. */
  slice<T = PublishFigures>(): Promise<T> {
    return this.#request('slice')
  }

  result(timeoutMs: number): Promise<Roles[K]['result']> {
    return withTimeout(this.#result, timeoutMs, `${this.#name} has no result`)
  }

  /** Ends the process after a failed run. */
  kill(): void {
    this.#child.kill('SIGKILL')
  }

  #request<T>(request: 'sample' | 'slice'): Promise<T> {
    const ended = this.#result.then(() => {
      throw new Error(`${this.#name} has ended`)
    })
    const response = new Promise<T>((resolve) => {
      this.#onResponse = resolve as (figures: unknown) => void
    })
    this.#send(request)
    return withTimeout(Promise.race([response, ended]), RESPONSE_TIMEOUT_MS, `${this.#name} has no figures`)
  }

  #send(message: ToRole): void {
    if (this.#child.connected) this.#child.send(message)
  }
}

async function withTimeout<T>(promise: Promise<T>, milliseconds: number, what: string): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${what} after ${milliseconds} ms`)), milliseconds)
  })
  try {
    return await Promise.race([promise, late])
  } finally {
    clearTimeout(timer)
  }
}
