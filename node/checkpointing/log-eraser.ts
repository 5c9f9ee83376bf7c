/**
 * Erases the records that a topic with `max.compaction.lag.ms` has lost from this node's files. The cleaner removes them
 * only from the topic's segments. The log would keep them until enough traffic has followed, which may be never.
 *
 * An erasure replaces all files of the log:
 *
 * 1. A checkpoint is made, so that nothing refers to the removed records. It also frees the topic's old segment files.
 * 2. The log begins a new segment, once no older checkpoint is pinned.
 * 3. A second checkpoint covers the entries of the old segments. A compaction then copies the messages that are still
 *    needed, without their neighbours, and deletes those segments.
 *
 * Nothing of this is stored. So a node that starts erases once for each such topic that has ever lost a record.
 */
import type { LogIndex } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { every, pause } from '../base/clock.ts'
import type { Wal } from '../storage/wal.ts'
import type { Checkpointer } from './checkpointer.ts'
import { entryCutter } from './entry-cutter.ts'
import type { CheckpointingBasics } from './ports.ts'

const POLL_MS = 60_000
/** An erasure copies the whole log, so it first waits this share of `max.compaction.lag.ms` for more removals. */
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

  /** Called after an install, whose entries may hold records that this node has erased already. */
  installed(): void {
    for (const topic of this.#topics.values()) this.#topics.set(topic.id, { ...topic, progress: 0 })
  }

  /** Whether an erasure must start now, because its deadline is before the next poll. */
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
        // The node makes no checkpoints at present, so try again at the next poll.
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
      // Erase at once for a topic that is seen for the first time, since its records may have been removed long ago.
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
      // Stop waiting once newer records are due to be erased, so that a log segment that cannot be deleted yet does not
      // make them miss their deadline. The next erasure also covers what this one has left.
      if (signal.aborted || (wal.isErasing && this.#isDue)) return
    }
    logger.info('erased the removed records of compacted topics from the log', { ms: clock.now() - startedMs })
  }

  /** Resolves when a durable checkpoint covers the applied entries up to `index`, and lists the messages it needs. */
  async #checkpoint(index: LogIndex): Promise<void> {
    const { checkpointer, driver } = this.#options
    if (entryCutter([checkpointer.references]) === undefined) checkpointer.renew()
    await checkpointer.reach(Math.min(index, driver.status().appliedIndex))
  }
}
