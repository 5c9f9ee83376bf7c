/**
 * Matches names against a client's regular expression. Backtracking can take exponential time, so the match runs in a
 * worker thread, which is terminated at a deadline. A linear-time engine would lack lookahead, the usual way to exclude
 * queues.
 */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { backgroundClock } from '../../base/clock.ts'
import { badRequest, unavailable } from './errors.ts'

const PATTERN_CHARS_MAX = 2_000
/** The time limit for matching all names of one request, milliseconds. */
const MATCH_MS = 3_000
/** The number of names in one message to the worker thread. Copying this many takes about a millisecond. */
const BATCH = 5_000
/** An unused worker thread ends after this time. Autoscalers poll more often, so they reuse the thread. */
const IDLE_MS = 60_000

const program = `
const { parentPort } = require('node:worker_threads')
parentPort.on('message', ({ pattern, names }) => {
  try {
    const regex = new RegExp(pattern, 'i')
    parentPort.postMessage(Uint8Array.from(names, (name) => regex.test(name)))
  } catch (error) {
    parentPort.postMessage(error.message)
  }
})`

export class RegexFilter {
  #idle: { readonly worker: Worker; readonly cancelEnd: () => void } | undefined

  /** Returns the items whose names contain a match, ignoring case. Rejects with ApiError. */
  async filter<T extends { readonly name: string }>(given: string, items: readonly T[]): Promise<T[]> {
    const pattern = fromPcre(given)
    const worker = await this.#take()
    const signal = AbortSignal.timeout(MATCH_MS)
    const matches: T[] = []
    let problem: string | undefined
    try {
      // Send at least one batch, even an empty one, so that an invalid pattern is always reported.
      for (let at = 0; problem === undefined && (at === 0 || at < items.length); at += BATCH) {
        const batch = items.slice(at, at + BATCH)
        worker.postMessage({ pattern, names: batch.map(({ name }) => name) })
        const [result] = (await once(worker, 'message', { signal })) as [Uint8Array | string]
        if (typeof result === 'string') problem = result
        else matches.push(...batch.filter((_, i) => result[i] === 1))
      }
    } catch (error) {
      void worker.terminate()
      const cause = signal.aborted ? `takes more than ${MATCH_MS} ms` : `failed: ${(error as Error).message}`
      throw badRequest(`the regular expression ${cause}`)
    }
    this.#release(worker)
    if (problem !== undefined) throw badRequest(problem)
    return matches
  }

  async #take(): Promise<Worker> {
    const idle = this.#idle
    this.#idle = undefined
    idle?.cancelEnd()
    if (idle !== undefined) return idle.worker
    try {
      // The thread needs none of the modules that the process preloads.
      const worker = new Worker(program, { eval: true, execArgv: [], env: {} })
      // A worker can still emit an error after it was terminated, and an error without a listener would crash the
      // process. Ignoring errors here is safe, because a running request has its own error listener.
      worker.on('error', () => {})
      await once(worker, 'online')
      return worker
    } catch (error) {
      throw unavailable(`cannot start a thread for the regular expression: ${(error as Error).message}`)
    }
  }

  #release(worker: Worker): void {
    if (this.#idle !== undefined) return void worker.terminate()
    worker.unref()
    const cancelEnd = backgroundClock.setTimer(IDLE_MS, () => {
      this.#idle = undefined
      void worker.terminate()
    })
    this.#idle = { worker, cancelEnd }
  }
}

const equivalents: Readonly<Record<string, string>> = { '(?i)': '', '\\A': '^', '\\z': '$', '\\Z': '$' }

/**
 * Converts a regular expression from PCRE, which RabbitMQ uses, to JavaScript. PCRE syntax that JavaScript would
 * silently read as literal characters is translated or rejected.
 */
function fromPcre(pattern: string): string {
  if (pattern.length > PATTERN_CHARS_MAX) {
    throw badRequest(`the regular expression has more than ${PATTERN_CHARS_MAX} characters`)
  }
  return pattern.replace(/^\(\?i\)|\[:\^?[a-z]+:\]|\\x\{|\\./g, (part) => {
    if (Object.hasOwn(equivalents, part)) return equivalents[part]!
    if (/^\\([^a-zA-Z]|[bBcdDfknrsStwWx])$/.test(part)) return part
    throw badRequest(`the regular expression uses ${part}, which is not supported`)
  })
}
