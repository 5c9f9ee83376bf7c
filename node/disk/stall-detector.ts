/**
 * Notices that a write of the log does not come back. Such a write gives no error, so nothing else would report it. Either the disk
 * stands still, or other work of the process has taken all threads of Node's pool, through which every write goes. That may be the work
 * of a service that embeds the node.
 *
 * This counts looks, not time. After a stall of the whole process only one look is due, and what the disk did meanwhile is known before
 * the next one.
 *
 * The node is not stopped: the write may still succeed, and then all is well.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'

const LOOK_MS = 1_000
/** A write does not come back if it was under way at this many looks in a row. */
const LOOKS_MAX = 5

export interface WriteWatchOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** Number of the write that is under way; undefined when there is none. */
  readonly pending: () => number | undefined
  /** Called when a write is found not to come back, and after every further LOOKS_MAX looks while this lasts. */
  readonly onStill: () => void
}

export class WriteWatch {
  readonly #options: WriteWatchOptions
  #seen: number | undefined
  #looks = 0
  #stop = () => {}

  constructor(options: WriteWatchOptions) {
    this.#options = options
  }

  get isStill(): boolean {
    return this.#looks >= LOOKS_MAX
  }

  start(): void {
    this.#stop = every(this.#options.clock, LOOK_MS, () => this.#look())
  }

  stop(): void {
    this.#stop()
  }

  #look(): void {
    const { logger, onStill, pending } = this.#options
    const wasStill = this.isStill
    const write = pending()
    this.#looks = write !== undefined && write === this.#seen ? this.#looks + 1 : 0
    this.#seen = write
    if (wasStill && !this.isStill) logger.warn('the log is written again')
    if (!wasStill && this.isStill) {
      const causes = 'the disk stands still, or other work takes all threads of this process (UV_THREADPOOL_SIZE)'
      logger.error(`a write of the log does not come back: ${causes}`, { seconds: (LOOKS_MAX * LOOK_MS) / 1_000 })
    }
    if (this.isStill && this.#looks % LOOKS_MAX === 0) onStill()
  }
}
