/**
 * Watches the free space of the disk that holds the node's log. Below a reserve the cluster must stop taking messages, while it can
 * still write down that messages were consumed.
 *
 * A look at the disk takes time, and a fast disk fills between two looks. So bytes written since the last look count eightfold
 * (COST_MAX). Once they could have used up the space above the reserve, the disk counts as full until the next look.
 *
 * The reserve is for the work that goes on: settles, checkpoints, rewritten segments. proposer.ts decides what is refused.
 */
import type { Clock } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'

/**
 * A full disk counts as full until this share of the reserve is free beside the reserve. So the state does not change from second to
 * second.
 */
const HYSTERESIS = 0.25

const LOOK_MS = 1_000
/** Used while the free space is near the reserve, because others may write to the disk too. */
const NEAR_LOOK_MS = 100
/** The free space is near the reserve when it is less than this many times the reserve. */
const NEAR = 4

/**
 * How much of the disk one written byte may take at most. The next segment is filled with zeros at twice the log's pace, small batches
 * do not fill their sectors, the store has a log and tables, and other nodes may be on the same disk.
 */
const COST_MAX = 8
/** The same for one large message, which may need a file of its own beside the next one. */
const LARGE_COST = 2
/**
 * A look is due when this share of the space above the reserve may be gone. That is early, so that the result is there before it is
 * needed.
 */
const LOOK_SHARE = 1 / 8

export interface DiskSpaceOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** 0: the disk never counts as full. */
  readonly reserveBytes: () => number
  readonly freeBytes: () => Promise<number>
  /** Bytes that this node has written so far. Never falls. Called for each publish, so it must be cheap. */
  readonly writtenBytes: () => number
  /** Called at each look that finds the disk full. */
  readonly onFull: () => void
  /** Called when the disk has room again. */
  readonly onRoom: () => void
}

export class DiskSpace {
  readonly #options: DiskSpaceOptions
  #freeBytes: number | undefined
  /** Bytes that had been written when the last look began. */
  #writtenBefore = 0
  #isFull = false
  #isLooking = false
  #isStopped = false
  #cancelLook: (() => void) | undefined

  constructor(options: DiskSpaceOptions) {
    this.#options = options
  }

  /** Whether less than the reserve is free, or may be by now. */
  get isFull(): boolean {
    return this.isFullFor(0)
  }

  /** The same after one more write of so many bytes. */
  isFullFor(bytes: number): boolean {
    if (this.#isFull || this.#freeBytes === undefined) return this.#isFull
    const reserveBytes = this.#options.reserveBytes()
    if (reserveBytes === 0) return false
    const cost = COST_MAX * (this.#options.writtenBytes() - this.#writtenBefore) + LARGE_COST * bytes
    const left = this.#freeBytes - reserveBytes
    if (cost > LOOK_SHARE * left) this.#look()
    return cost > left
  }

  /** Undefined until the first look is done, and where the system does not report free space. */
  get freeBytes(): number | undefined {
    return this.#freeBytes
  }

  start(): void {
    this.#look()
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelLook?.()
  }

  #look(): void {
    if (this.#isLooking || this.#isStopped) return
    this.#isLooking = true
    this.#cancelLook?.()
    const written = this.#options.writtenBytes()
    // If the system does not report free space, nothing changes: writes will fail when the disk is full.
    const unknown = () => undefined
    this.#options
      .freeBytes()
      .then((free) => this.#judge(free), unknown)
      .finally(() => {
        this.#writtenBefore = written
        this.#isLooking = false
        if (!this.#isStopped) this.#lookAgain()
      })
  }

  #lookAgain(): void {
    const isNear = this.#freeBytes !== undefined && this.#freeBytes < NEAR * this.#options.reserveBytes()
    this.#cancelLook = this.#options.clock.setTimer(isNear ? NEAR_LOOK_MS : LOOK_MS, () => this.#look())
  }

  #judge(freeBytes: number): void {
    const { logger, onFull, onRoom } = this.#options
    const reserveBytes = this.#options.reserveBytes()
    this.#freeBytes = freeBytes
    const isFull = freeBytes < (this.#isFull ? (1 + HYSTERESIS) * reserveBytes : reserveBytes)
    if (isFull) onFull()
    if (isFull === this.#isFull) return
    this.#isFull = isFull
    if (isFull) logger.error('the disk is nearly full: publishes are refused', { freeBytes, reserveBytes })
    else {
      logger.warn('the disk has room again: publishes are taken', { freeBytes, reserveBytes })
      onRoom()
    }
  }
}
