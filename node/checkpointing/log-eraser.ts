/**
 * When the cleaner removes records from a topic with `max.compaction.lag.ms`, this erases them from the node's other
 * files too. The cleaner rewrites only the topic's segments. The log would keep the records until enough traffic has
 * followed, which may be never.
 *
 * An erasure replaces all files of the log:
 *
 * 1. A checkpoint is made, so that nothing refers to the removed records. It also frees the topic's old segment files.
 * 2. The log begins a new segment, once no older checkpoint is pinned.
 * 3. A second checkpoint covers the entries of the old segments. A compaction then copies the messages that are still
 *    needed, without their neighbours, and deletes those segments.
 *
 * The progress of erasures is not stored. So after each start, a node erases once for each such topic from which a
 * record was ever removed.
 */
import type { LogIndex } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { every, pause } from '../base/clock.ts'
import type { Wal } from '../storage/wal.ts'
import type { Checkpointer } from './checkpointer.ts'
import { entryCutter } from './entry-cutter.ts'
import type { CheckpointingBasics } from './ports.ts'

const POLL_MS = 60_000
/**
 * An erasure is expensive, since it copies the whole log. So it is delayed by this fraction of `max.compaction.lag.ms`,
 * to cover further removed records too.
 */
const LAG_SHARE = 0.1
/** The initial poll interval while erasing waits for backups, installs or followers to release old log entries. */
const RETRY_MS = 1_000

/** A compacted topic with `max.compaction.lag.ms`. */
export interface ErasedTopic {
  readonly id: number
  readonly lagMsMax: number
  /** A counter that grows whenever the cleaner may have removed records from the topic. */
  readonly progress: number
}

export interface LogEraserOptions extends CheckpointingBasics {
  readonly wal: Pick<Wal, 'beginErasure' | 'isErasing'>
  readonly topics: () => readonly ErasedTopic[]
  readonly checkpointer: Pick<Checkpointer, 'references' | 'reach' | 'renew' | 'dropLogThrough'>
  readonly driver: { status(): { readonly appliedIndex: LogIndex; readonly lastIndex: LogIndex } }
  /** Whether a backup, a checkpoint install or a Redis reply keeps old log entries from being deleted. */
  readonly isPinned: () => boolean
}

export class LogEraser {
  readonly #options: LogEraserOptions
  readonly #stop = new AbortController()
  /** The compacted topics with `max.compaction.lag.ms` as of the last poll, by id. */
  #topics = new Map<number, ErasedTopic>()
  #dueMs = Number.POSITIVE_INFINITY
  #isRunning = false
  #stopPolling: (() => void) | undefined

  constructor(options: LogEraserOptions) {
    this.#options = options
  }

  start(): void {
    this.#stopPolling = every(this.#options.clock, POLL_MS, () => this.#poll())
  }

  stop(): void {
    this.#stop.abort()
    this.#stopPolling?.()
  }

  /**
   * Schedules a new erasure after a checkpoint was installed. The log entries that came with the checkpoint may contain
   * records that this node had already erased.
   */
  installed(): void {
    for (const topic of this.#topics.values()) this.#topics.set(topic.id, { ...topic, progress: 0 })
  }

  get #isDue(): boolean {
    return this.#options.clock.now() + POLL_MS > this.#dueMs
  }

  #poll(): void {
    this.#schedule()
    if (this.#isRunning || !this.#isDue) return
    this.#isRunning = true
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#erase()
      .catch((error: unknown) => {
        // `Precondition` means that the node cannot make a checkpoint right now. Retry the erasure at the next poll.
        if (error instanceof MeshError && error.code === 'Precondition') this.#dueMs = 0
        else if (!this.#stop.signal.aborted) this.#options.onFatal(error)
      })
      .finally(() => {
        this.#isRunning = false
      })
  }

  #schedule(): void {
    const before = this.#topics
    this.#topics = new Map(this.#options.topics().map((topic) => [topic.id, topic]))
    const eraseWithin = (ms: number) => {
      this.#dueMs = Math.min(this.#dueMs, this.#options.clock.now() + ms)
    }
    for (const { id, lagMsMax, progress } of this.#topics.values()) {
      const known = before.get(id)
      // Schedule an erasure if the cleaner has made progress on the topic. For a topic that this process sees for the
      // first time, erase at once, since its records may have been removed long ago.
      if (progress !== (known?.progress ?? 0)) eraseWithin(known === undefined ? 0 : LAG_SHARE * lagMsMax)
    }
    // Also erase for topics that were deleted or reconfigured: records may have been removed since the last poll.
    for (const { id, lagMsMax } of before.values()) if (!this.#topics.has(id)) eraseWithin(LAG_SHARE * lagMsMax)
  }

  async #erase(): Promise<void> {
    const { checkpointer, clock, driver, isPinned, logger, wal } = this.#options
    const { signal } = this.#stop
    const startedMs = clock.now()
    await this.#checkpoint(Number.POSITIVE_INFINITY)
    while (isPinned() && !signal.aborted) await pause(clock, RETRY_MS, signal)
    if (signal.aborted) return
    await wal.beginErasure()
    const { lastIndex } = driver.status()
    for (let waitMs = RETRY_MS; wal.isErasing; waitMs = Math.min(2 * waitMs, POLL_MS)) {
      await this.#checkpoint(lastIndex)
      if (signal.aborted) return
      checkpointer.dropLogThrough(lastIndex)
      await pause(clock, waitMs, signal)
      // Stop waiting for the old log segments to be deleted if the next erasure is due, so that it does not miss its
      // deadline. The next erasure also deletes the segments that remain.
      if (signal.aborted || (wal.isErasing && this.#isDue)) return
    }
    logger.info('erased the removed records of compacted topics from the log', { ms: clock.now() - startedMs })
  }

  /**
   * Resolves when a durable checkpoint covers the applied entries up to `index`. That checkpoint also lists the
   * individual messages that are still needed, so that a compaction can drop the others.
   */
  async #checkpoint(index: LogIndex): Promise<void> {
    const { checkpointer, driver } = this.#options
    if (entryCutter([checkpointer.references]) === undefined) checkpointer.renew()
    await checkpointer.reach(Math.min(index, driver.status().appliedIndex))
  }
}
