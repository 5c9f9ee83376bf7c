/**
 * Fetches bodies that this node has lost (a damaged sector, a missing file) from any peer, in the background. Consumers
 * that wait for a body are called back when it is here. Committed entries are the same everywhere, so any peer can
 * serve them.
 *
 * Bounded by the number of entries that the checkpoint and the in-flight deliveries refer to. The fetcher limits the
 * number of concurrent requests.
 */

import type { LogIndex } from '../../raft/index.ts'
import type { BodyFetcher } from './body-fetcher.ts'
import type { LostEntries } from './lost-entries.ts'
import type { CheckpointingBasics } from './ports.ts'

/** The bounds of the backoff between two attempts to fetch missing log entries from the peers, milliseconds. */
const BACKOFF_MS_MIN = 200
const BACKOFF_MS_MAX = 10_000

/** A body that no peer has returned for this long is reported to operators, milliseconds. */
const LONG_MS = 10_000

export interface BodyRepairOptions extends CheckpointingBasics {
  readonly bodies: BodyFetcher
  readonly peers: () => readonly string[]
  /**
   * Asks the other members about log entries that could not be fetched. Resolves with the entries that every member has
   * lost.
   */
  readonly findLost?: (indexes: readonly LogIndex[], signal: AbortSignal) => Promise<LostEntries>
}

interface Wanted {
  readonly sinceMs: number
  readonly waiters: (() => void)[]
  /**
   * The highest log index that any member had applied when all of them answered that they lack the entry. Unset until
   * then. The loss is certain only when this node has applied that far too (see `isLost`). The entry is still requested
   * from peers.
   */
  lostAsOf?: LogIndex
}

export class BodyRepair {
  readonly #options: BodyRepairOptions
  readonly #wanted = new Map<LogIndex, Wanted>()
  readonly #controller = new AbortController()
  #running = false
  #wake: (() => void) | undefined
  #repaired = 0

  constructor(options: BodyRepairOptions) {
    this.#options = options
  }

  /** The number of log entries with message bodies that this node has lost and not yet fetched again. */
  get missing(): number {
    return this.#wanted.size
  }

  /** The number of lost log entries that were fetched again from peers since the process started. */
  get repaired(): number {
    return this.#repaired
  }

  /** The number of log entries that have been missing for so long that perhaps no peer has them. */
  get missingLong(): number {
    const nowMs = this.#options.clock.now()
    let count = 0
    for (const { sinceMs } of this.#wanted.values()) if (nowMs - sinceMs >= LONG_MS) count++
    return count
  }

  /**
   * Whether the log entry at `index` is known to be lost, because no member has it. A member may have dropped the entry
   * after it sealed the messages into a stream segment. So this is false until this node has applied the log up to
   * `lostAsOf`, and thus knows of any such seal.
   */
  isLost(index: LogIndex, appliedIndex: LogIndex): boolean {
    return appliedIndex >= (this.#wanted.get(index)?.lostAsOf ?? Number.POSITIVE_INFINITY)
  }

  /** Starts to fetch a lost log entry from peers. `done` is called when it is stored here, or is no longer needed. */
  want(index: LogIndex, done?: () => void): void {
    const wanted = this.#wanted.getOrInsertComputed(index, () => ({ sinceMs: this.#options.clock.now(), waiters: [] }))
    if (done !== undefined) wanted.waiters.push(done)
    this.#start()
  }

  /** Retries the fetch at once, because the peer that is reachable again may have the missing entries. */
  peerUp(): void {
    this.#wake?.()
  }

  /**
   * Stops fetching the entries for which `isObsolete` is true, because no message refers to them any more. The
   * callbacks that wait for them are called, so that they repeat their lookup.
   */
  forget(isObsolete: (index: LogIndex) => boolean): void {
    for (const [index, { waiters }] of [...this.#wanted]) {
      if (!isObsolete(index)) continue
      this.#wanted.delete(index)
      for (const waiter of waiters) waiter()
    }
  }

  stop(): void {
    this.#controller.abort()
    this.#wake?.()
  }

  #start(): void {
    if (this.#running || this.#controller.signal.aborted) return
    this.#running = true
    this.#run().catch(this.#options.onFatal)
  }

  async #run(): Promise<void> {
    const { bodies, logger, peers } = this.#options
    const { signal } = this.#controller
    let backoffMs = BACKOFF_MS_MIN
    while (this.#wanted.size > 0 && !signal.aborted) {
      const requested = [...this.#wanted.keys()]
      const left = new Set(await bodies.fetch(requested, peers(), signal))
      const repaired = requested.filter((index) => !left.has(index))
      if (repaired.length > 0) logger.warn('fetched bodies that were missing here', { entries: repaired.length })
      for (const index of repaired) this.#settle(index)
      if (left.size === 0) continue
      await this.#markLost([...left].filter((index) => this.#wanted.get(index)?.lostAsOf === undefined))
      await this.#pause(backoffMs)
      backoffMs = repaired.length > 0 ? BACKOFF_MS_MIN : Math.min(2 * backoffMs, BACKOFF_MS_MAX)
    }
    // There must be no await between the loop's last check and this line. Otherwise `want` could add an entry while
    // `#running` is still true, and nobody would fetch that entry.
    this.#running = false
  }

  async #markLost(missing: readonly LogIndex[]): Promise<void> {
    const { findLost, logger } = this.#options
    const lost = await findLost?.(missing, this.#controller.signal)
    if (lost === undefined || lost.indexes.size === 0) return
    logger.error('no member has these log entries: their messages of streams are lost', { entries: lost.indexes.size })
    for (const index of lost.indexes) {
      const wanted = this.#wanted.get(index)
      if (wanted !== undefined) wanted.lostAsOf = lost.asOf
    }
  }

  #settle(index: LogIndex): void {
    const wanted = this.#wanted.get(index)
    if (wanted === undefined) return
    this.#wanted.delete(index)
    this.#repaired++
    for (const waiter of wanted.waiters) waiter()
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancelTimer = this.#options.clock.setTimer(ms, resolve)
      this.#wake = () => {
        this.#wake = undefined
        cancelTimer()
        resolve()
      }
    })
  }
}
