/**
 * Tracks the segments or objects whose bucket operations have failed. Each has its own backoff, so that it does not
 * delay the others.
 */
import { atMostEvery } from '../base/clock.ts'
import type { BucketContext } from './context.ts'
import type { BucketError } from './store.ts'

const BACKOFF_MS_MIN = 1_000
const BACKOFF_MS_MAX = 300_000
const LOG_MS = 60_000

export class Failures {
  readonly #clock: BucketContext['clock']
  readonly #all = new Map<string, { readonly text: string; readonly backoffMs: number; readonly atMs: number }>()
  readonly #log: (problem: string) => void

  constructor({ clock, logger, signal }: BucketContext, what: string) {
    this.#clock = clock
    this.#log = atMostEvery(clock, LOG_MS, (problem: string) => signal.aborted || logger.warn(what, { problem }))
  }

  /** The error of the item that has been failing for the longest time. */
  get problem(): string | undefined {
    return this.#all.values().next().value?.text
  }

  add(name: string, { message }: BucketError): void {
    const backoffMs = Math.min(BACKOFF_MS_MAX, Math.max(BACKOFF_MS_MIN, 2 * (this.#all.get(name)?.backoffMs ?? 0)))
    this.#all.set(name, { text: message, backoffMs, atMs: this.#clock.now() })
    this.#log(message)
  }

  mayTry(name: string): boolean {
    const failure = this.#all.get(name)
    return failure === undefined || this.#clock.now() >= failure.atMs + failure.backoffMs
  }

  keep(isPending: (name: string) => boolean): void {
    for (const name of this.#all.keys()) if (!isPending(name)) this.#all.delete(name)
  }

  clear(): void {
    this.#all.clear()
  }
}
