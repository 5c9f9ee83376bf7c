/**
 * Retries operations during a resource shortage of the host or process: too many open files, or no memory. Such an
 * error does not indicate a disk fault, and the failed operation has changed nothing.
 *
 * A failed write or sync is never retried. How much of it reached the disk is unknown, and a second attempt may report
 * a false success (trap 21).
 */

import type { Clock } from '../../../raft/index.ts'
import { isError } from '../../../wire/error-text.ts'

const RETRY_MS = 100
/** How long a file operation is retried during startup and shutdown, milliseconds. A serving node has no limit. */
const SHORT_MS = 10_000

const codes = ['EMFILE', 'ENFILE', 'ENOMEM', 'EAGAIN']
/** Calls that change a file or make a change durable. If memory runs out in one of them, the effect is unknown. */
const writes = ['write', 'writev', 'pwrite', 'fsync', 'fdatasync']
/**
 * Matches the messages for a shortage of file descriptors, because LevelDB's errors do not have the system's error
 * code. These messages can only come from opening a file, so nothing was written.
 */
const words = /: (Too many open files|Too many open files in system|File table overflow)$/
const CAUSES_MAX = 5

/** Whether a call failed because descriptors or memory ran out, and nothing was written. */
export function isShortage(error: unknown): boolean {
  let cause = error
  for (let depth = 0; isError(cause) && depth < CAUSES_MAX; depth++) {
    const { code = '', syscall = '', message } = cause as NodeJS.ErrnoException
    if (codes.includes(code)) return !writes.includes(syscall)
    if (code === 'LEVEL_IO_ERROR') return words.test(message)
    cause = cause.cause
  }
  return false
}

export interface ShortageRetryOptions {
  readonly clock: Clock
  readonly onShortage: (error: unknown) => void
}

export class ShortageRetry {
  readonly #options: ShortageRetryOptions
  #limitMs = SHORT_MS
  /**
   * The time at which the node's startup or shutdown began. For an operation that was already being retried then, the
   * time limit counts from this moment.
   */
  #limitedMs: number

  constructor(options: ShortageRetryOptions) {
    this.#options = options
    this.#limitedMs = options.clock.now()
  }

  /** Called when the node starts serving: from now on retries have no time limit. */
  serve(): void {
    this.#limitMs = Number.POSITIVE_INFINITY
  }

  /** Called when the node stops: from now on retries have a short time limit. */
  end(): void {
    this.#limitMs = SHORT_MS
    this.#limitedMs = this.#options.clock.now()
  }

  /**
   * Repeats `work` while it fails for lack of file descriptors or memory. During startup and shutdown it gives up after
   * `SHORT_MS`. `isRetry` is false for the first attempt.
   */
  async run<T>(work: (isRetry: boolean) => Promise<T>): Promise<T> {
    const { clock } = this.#options
    const startedMs = clock.now()
    for (let isRetry = false; ; isRetry = true) {
      try {
        return await work(isRetry)
      } catch (error) {
        const waitedMs = clock.now() - Math.max(startedMs, this.#limitedMs)
        if (!isShortage(error) || waitedMs >= this.#limitMs) throw error
        this.#options.onShortage(error)
      }
      await new Promise<void>((resolve) => void clock.setTimer(RETRY_MS, resolve))
    }
  }
}
