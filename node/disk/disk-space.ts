/**
 * Monitors the free space of the disk that holds the node's log. Below a reserve the cluster must reject publishes,
 * while it can still record that messages were consumed.
 *
 * A fast disk can fill up between two polls. So bytes written since the last poll count eightfold (COST_MAX). Once they
 * could have used up the space above the reserve, the disk counts as full until the next poll.
 *
 * The reserve is for work that continues: settles, checkpoints, segment rewrites. proposer.ts decides what is rejected.
 */
import type { Clock } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'

/**
 * A full disk counts as full until its free space exceeds the reserve by this fraction of the reserve. This prevents
 * flapping.
 */
const HYSTERESIS = 0.25

const POLL_MS = 1_000
/** Near the reserve, free space is polled more often, because other processes may write to the disk too. */
const NEAR_POLL_MS = 100
/** The disk is polled more often (`NEAR_POLL_MS`) while its free space is less than this many times the reserve. */
const NEAR = 4

/**
 * The most disk space that one written byte may consume, bytes. It is so high because the next log segment is
 * zero-filled at twice the log's write rate, small batches do not fill their sectors, the key-value store writes both a
 * log and tables, and other nodes may share the disk.
 */
const COST_MAX = 8
/**
 * The disk space that is assumed for each byte of a new message. The factor is above 1, because a large message may
 * need its own log segment in addition to the next regular segment.
 */
const LARGE_COST = 2
/**
 * Triggers an early poll of the free space: when the bytes written since the last poll exceed this fraction of the free
 * space above the reserve. Between polls the free space is only estimated, and the early poll corrects the estimate
 * before the disk counts as full.
 */
const POLL_SHARE = 1 / 8

export interface DiskSpaceOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** Returns the free space below which the disk counts as full. With 0 it never counts as full. */
  readonly reserveBytes: () => number
  readonly freeBytes: () => Promise<number>
  /** Bytes that this node has written so far. Never decreases. Called for each publish, so it must be cheap. */
  readonly writtenBytes: () => number
  readonly onFull: () => void
  readonly onFreed: () => void
  /** Called after each poll that has told the free space. */
  readonly onPolled?: (() => void) | undefined
}

export class DiskSpace {
  readonly #options: DiskSpaceOptions
  #freeBytes: number | undefined
  /** The node's total of written bytes (`writtenBytes`) when the last completed poll of the free space began. */
  #writtenBefore = 0
  #isFull = false
  #isPolling = false
  #isStopped = false
  #cancelPoll: (() => void) | undefined

  constructor(options: DiskSpaceOptions) {
    this.#options = options
  }

  /** Whether the disk's free space is below the reserve, or may be after the writes since the last poll. */
  get isFull(): boolean {
    return this.isFullFor(0)
  }

  /**
   * Whether the free space may fall below the reserve if `bytes` more are written to the log, and `copyBytes` more to
   * stream segments.
   */
  isFullFor(bytes: number, copyBytes = 0): boolean {
    if (this.#isFull || this.#freeBytes === undefined) return this.#isFull
    const reserveBytes = this.#options.reserveBytes()
    if (reserveBytes === 0) return false
    const cost = this.#usedSincePoll + LARGE_COST * bytes + copyBytes
    const left = this.#freeBytes - reserveBytes
    if (cost > POLL_SHARE * left) this.#poll()
    return cost > left
  }

  /** Whether the disk has `bytes` free, regardless of the reserve. True where the system does not report free space. */
  async has(bytes: number): Promise<boolean> {
    if (this.#freeBytes !== undefined && this.#freeBytes - this.#usedSincePoll >= bytes) return true
    return (await this.#options.freeBytes().catch(() => bytes)) >= bytes
  }

  /** An upper bound for the disk space that this node has used since the free space was last polled. */
  get #usedSincePoll(): number {
    return COST_MAX * (this.#options.writtenBytes() - this.#writtenBefore)
  }

  /** As of the last poll. Undefined before the first poll, and where the system does not report free space. */
  get freeBytes(): number | undefined {
    return this.#freeBytes
  }

  /** The free space above the reserve, as of the last poll. It may be negative. Undefined like `freeBytes`. */
  get spareBytes(): number | undefined {
    return this.#freeBytes === undefined ? undefined : this.#freeBytes - this.#options.reserveBytes()
  }

  start(): void {
    this.#poll()
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelPoll?.()
  }

  #poll(): void {
    if (this.#isPolling || this.#isStopped) return
    this.#isPolling = true
    this.#cancelPoll?.()
    const written = this.#options.writtenBytes()
    // Ignore a failed poll, as on a system that does not report free space. Writes then fail when the disk is full.
    const unknown = () => undefined
    this.#options
      .freeBytes()
      .then((free) => this.#update(free), unknown)
      .finally(() => {
        this.#writtenBefore = written
        this.#isPolling = false
        if (!this.#isStopped) this.#schedulePoll()
      })
  }

  #schedulePoll(): void {
    const isNear = this.#freeBytes !== undefined && this.#freeBytes < NEAR * this.#options.reserveBytes()
    this.#cancelPoll = this.#options.clock.setTimer(isNear ? NEAR_POLL_MS : POLL_MS, () => this.#poll())
  }

  #update(freeBytes: number): void {
    const { logger, onFull, onFreed } = this.#options
    const reserveBytes = this.#options.reserveBytes()
    this.#freeBytes = freeBytes
    this.#options.onPolled?.()
    const isFull = freeBytes < (this.#isFull ? (1 + HYSTERESIS) * reserveBytes : reserveBytes)
    if (isFull) onFull()
    if (isFull === this.#isFull) return
    this.#isFull = isFull
    if (isFull) logger.error('the disk is nearly full: publishes are refused', { freeBytes, reserveBytes })
    else {
      logger.warn('the disk has free space again: accepting publishes', { freeBytes, reserveBytes })
      onFreed()
    }
  }
}
