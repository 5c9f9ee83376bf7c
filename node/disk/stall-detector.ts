/**
 * Detects a stalled log write. Such a write returns no error, so nothing else would report it. Either the disk hangs,
 * or other work, for example of a service that embeds the node, occupies all threads of Node's pool, which a write
 * needs unless the node has a thread of its own.
 *
 * The detector counts polls, not time. After a pause of the whole process only one poll is due, and writes that
 * finished meanwhile complete before the next one.
 *
 * The node is not stopped, because the write may still succeed.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'

const POLL_MS = 1_000
/** A log write counts as stalled if it is still pending this many polls (one a second) after a poll first saw it. */
const POLLS_MAX = 5

export interface StallDetectorOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** Returns a number that identifies the log write in progress, or undefined if there is none. */
  readonly pending: () => number | undefined
  /** Called when a log write is found to be stalled, and again after every `POLLS_MAX` polls while it stays so. */
  readonly onStall: () => void
}

export class StallDetector {
  readonly #options: StallDetectorOptions
  #seen: number | undefined
  #polls = 0
  #stop = () => {}

  constructor(options: StallDetectorOptions) {
    this.#options = options
  }

  get isStalled(): boolean {
    return this.#polls >= POLLS_MAX
  }

  start(): void {
    this.#stop = every(this.#options.clock, POLL_MS, () => this.#poll())
  }

  stop(): void {
    this.#stop()
  }

  #poll(): void {
    const { logger, onStall, pending } = this.#options
    const wasStalled = this.isStalled
    const write = pending()
    this.#polls = write !== undefined && write === this.#seen ? this.#polls + 1 : 0
    this.#seen = write
    if (wasStalled && !this.isStalled) logger.warn('log writes have resumed')
    if (!wasStalled && this.isStalled) {
      const causes = 'the disk hangs, or other work occupies all threads of this process (UV_THREADPOOL_SIZE)'
      logger.error(`a log write is stalled: ${causes}`, { seconds: (POLLS_MAX * POLL_MS) / 1_000 })
    }
    if (this.isStalled && this.#polls % POLLS_MAX === 0) onStall()
  }
}
