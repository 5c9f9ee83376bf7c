/**
 * Throttles the copying of a compaction. When the log is idle, the compaction leaves the disk to appends most of the
 * time. Under traffic a slow copy does not work: the copied records are spread thinly among new ones, so they soon have
 * to be copied again while the log grows. So for each appended byte, COPY_SHARE bytes are copied, if the disk keeps up.
 * A newer plan ends the compaction only after that is done.
 *
 * Why this bounds the log: less than SPARSE_SHARE of a rewritten segment was needed (compaction.ts), so each copied
 * byte frees more than 1 / SPARSE_SHARE = 2.5 bytes. That is more than the copy and the new data take together. At
 * least half of what is written then is needed for a while. So after one full pass the log takes at most 2.5 times the
 * needed bytes, plus what was appended since. Where messages are cut out of entries, only the bytes that are left count
 * as copied. Each new byte may have to be read once for the cut, so a throttle that counted the read bytes would fall
 * behind.
 *
 * This file has no clock of its own.
 */

/**
 * The bytes that a compaction copies in one step. A step grows up to PIECE_BYTES_MAX if the copying has fallen behind
 * the appends to the log.
 */
const PIECE_BYTES = 256 * 1024
const PIECE_BYTES_MAX = 4 * 1024 * 1024
/**
 * A compaction pauses this many times as long as its last copy step took. The pause ends early when enough bytes are
 * appended to the log.
 */
const PAUSE_SHARE = 4
const PAUSE_MS_MAX = 500
/** How many bytes a running compaction copies for each byte that is appended to the log, so that it keeps up. */
const COPY_SHARE = 1

export interface PacedLog {
  /** Bytes that were written and synced since the log was opened, copied ones included. */
  readonly written: number
  /** Resolves after `ms` milliseconds, or earlier when `bytes` were written meanwhile or the log is being closed. */
  pause(ms: number, bytes: number): Promise<void>
}

export class CompactionPace {
  readonly #log: PacedLog
  /**
   * The log's count of written bytes at the last check. The growth since then sets how much the compaction must copy.
   */
  #seen: number
  /** The bytes that the compaction must copy before it may pause, in order to keep up with the appends to the log. */
  #owed = 0
  #isEnding = false

  constructor(log: PacedLog) {
    this.#log = log
    this.#seen = log.written
  }

  get pieceBytes(): number {
    return Math.min(PIECE_BYTES_MAX, Math.max(PIECE_BYTES, this.#owed))
  }

  /** Records that a copy step has written `bytes` in `tookMs`. Resolves when the next step may begin. */
  async copied(bytes: number, tookMs: number): Promise<void> {
    this.#count(bytes)
    this.#owed = Math.max(0, this.#owed - bytes)
    if (this.#owed > 0) return
    await this.#log.pause(Math.min(PAUSE_MS_MAX, PAUSE_SHARE * tookMs), PIECE_BYTES / COPY_SHARE)
    this.#count(0)
  }

  /**
   * Whether this compaction has copied enough bytes that it may stop in favor of a newer compaction. Each append to the
   * log normally raises the number of bytes to copy. The first call stops that growth, since a busy log could otherwise
   * keep the compaction from ending.
   */
  mayEnd(): boolean {
    this.#count(0)
    this.#isEnding = true
    return this.#owed === 0
  }

  #count(ownBytes: number): void {
    const { written } = this.#log
    const came = written - this.#seen - ownBytes
    this.#seen = written
    if (!this.#isEnding) this.#owed += COPY_SHARE * Math.max(0, came)
  }
}
