/**
 * Sends the transactions that have exceeded their short attempt (ADR 67). Such a transaction stalls all nodes, so this
 * node sends one at a time, and backs off after a failure. Otherwise a client that retries an endless script would take
 * the cluster from everybody else.
 */
import type { Attempt } from '../../../../wire/frames/pipeline.ts'
import { pause } from '../../../base/clock.ts'
import type { ScriptIdentity } from '../../../redis-keyspace/script-identity.ts'
import type { Clock } from '../../shared/adapter.ts'
import type { RedisServices } from '../../shared/redis.ts'
import { KeyLocks } from './key-locks.ts'

/** After its failure, a script gets only reduced attempts for this long. The time doubles with each further failure. */
const REDUCED_MS = 60_000
const REDUCED_MS_MAX = 3_600_000
/** A failed attempt is followed by this many times its duration without a similar one. */
const BACKOFF_FACTOR = 10
/** The longest that a failure delays the next attempt. */
const DELAY_MS_MAX = 20_000
/** A retryable attempt is repeated after this many times its duration. */
const RETRY_FACTOR = 2
const BACKOFFS_MAX = 1_000

/** `retryable`: the attempt has stopped at a key on disk or at an error of the script, and will probably be repeated. */
export type AttemptResult = 'applied' | 'failed' | 'retryable'

/** The state of one user, or of one user's script with one first key. */
interface Backoff {
  /** The number of failed long attempts. */
  failures: number
  /** Until this time, attempts are reduced. */
  reducedUntilMs: number
  /** No attempt begins before this time. */
  delayedUntilMs: number
  /** The limits at the last failure. Once the cluster has higher ones, the backoff ends. */
  limits: RedisServices['longAttemptLimits']
}

export class LongAttempts {
  readonly #redis: Pick<RedisServices, 'longAttemptLimits'>
  readonly #clock: Clock
  readonly #locks = new KeyLocks()
  readonly #backoffs = new Map<string, Backoff>()

  constructor(redis: Pick<RedisServices, 'longAttemptLimits'>, clock: Clock) {
    this.#redis = redis
    this.#clock = clock
  }

  /**
   * Calls `send` when it is the transaction's turn. If `send` rejects, the attempt counts as failed, since it may have
   * outlasted its deadline. Throws if `signal` is aborted during a delay.
   */
  async run<Result>(
    user: string,
    { script, key }: ScriptIdentity,
    signal: AbortSignal,
    send: (attempt: Attempt) => Promise<Result>,
    classify: (result: Result) => AttemptResult,
  ): Promise<Result> {
    const ids = [`script ${script} ${key} ${user}`, `user ${user}`] as const
    const releases: (() => void)[] = []
    try {
      // A script first waits behind its own retries, so that these do not delay the user's other scripts.
      for (const id of ids) {
        releases.push(await this.#locks.acquire(id))
        await this.#untilDue(id, signal)
      }
      releases.push(await this.#locks.acquire('node'))
      const startMs = this.#clock.now()
      const isReduced = (id: string) => (this.#backoffOf(id)?.reducedUntilMs ?? 0) > startMs
      const attempt = ids.some(isReduced) ? 'reduced' : 'long'
      let outcome: AttemptResult = 'failed'
      try {
        const result = await send(attempt)
        outcome = classify(result)
        return result
      } finally {
        this.#record(ids, attempt, outcome, startMs)
      }
    } finally {
      for (const release of releases) release()
    }
  }

  /** Waits in steps, so that a raised limit ends the delay. */
  async #untilDue(id: string, signal: AbortSignal): Promise<void> {
    for (;;) {
      const leftMs = (this.#backoffOf(id)?.delayedUntilMs ?? 0) - this.#clock.now()
      if (leftMs <= 0) return
      await pause(this.#clock, Math.min(leftMs, 1_000), signal)
      signal.throwIfAborted()
    }
  }

  #record(
    [scriptId, userId]: readonly [string, string],
    attempt: Attempt,
    outcome: AttemptResult,
    startMs: number,
  ): void {
    if (outcome === 'applied') {
      if (attempt === 'long') this.#backoffs.delete(scriptId)
      return
    }
    const nowMs = this.#clock.now()
    const after = (factor: number) => nowMs + factor * (nowMs - startMs)
    const delayedUntilMs = Math.min(nowMs + DELAY_MS_MAX, after(outcome === 'failed' ? BACKOFF_FACTOR : RETRY_FACTOR))
    const script = this.#touch(scriptId)
    script.delayedUntilMs = delayedUntilMs
    if (outcome === 'retryable') return
    if (attempt === 'long') {
      script.reducedUntilMs = nowMs + Math.min(REDUCED_MS_MAX, REDUCED_MS * 2 ** script.failures++)
      this.#touch(userId).reducedUntilMs = Math.min(nowMs + REDUCED_MS_MAX, after(BACKOFF_FACTOR))
    } else if (script.failures === 0) {
      // The failing script may have another key or source each time, so the user's other attempts wait too.
      this.#touch(userId).delayedUntilMs = delayedUntilMs
    }
  }

  #backoffOf(id: string): Backoff | undefined {
    const [backoff, { totalUnits, bytes }] = [this.#backoffs.get(id), this.#redis.longAttemptLimits]
    return backoff && totalUnits <= backoff.limits.totalUnits && bytes <= backoff.limits.bytes ? backoff : undefined
  }

  /** Returns the backoff for changing it. Those that were changed least recently are dropped first. */
  #touch(id: string): Backoff {
    const known = this.#backoffOf(id) ?? { failures: 0, reducedUntilMs: 0, delayedUntilMs: 0 }
    const backoff = { ...known, limits: this.#redis.longAttemptLimits }
    this.#backoffs.delete(id)
    this.#backoffs.set(id, backoff)
    if (this.#backoffs.size > BACKOFFS_MAX) this.#backoffs.delete(this.#backoffs.keys().next().value!)
    return backoff
  }
}
