/**
 * Decides when the leader holds small frames back, so that more of them share the next entry
 * (docs/internals/adr/0045). Each entry costs every node a write, a sync and messages to peers, whatever its size.
 *
 * Frames are held only while the previous entry is not applied, and only if that entry had several frames, which shows
 * that many clients are active. A timer bounds the wait, so a slow network or disk does not lengthen it.
 */
import type { Clock, LogIndex } from '../../raft/index.ts'

/** An entry with at least this many frames starts a hold. */
export const HOLD_FROM_FRAMES = 3
/** Frames are not held once they have this many bytes together, since the cost of their entry is then shared enough. */
export const HOLD_BYTES_MAX = 64 * 1024
/** The longest time that a frame is held, milliseconds. */
export const HOLD_MS_MAX = 4

export class ProposalHold {
  readonly #clock: Clock
  readonly #onTimeout: () => void
  /** Frames are held until the entry with this index is applied. 0 if there is no hold. */
  #untilIndex: LogIndex = 0
  #cancelTimer: (() => void) | undefined

  /** `onTimeout` is called when frames have been held for `HOLD_MS_MAX`. */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock
    this.#onTimeout = onTimeout
  }

  /** Called for each entry that the leader proposes, with the number of its frames. */
  proposed(index: LogIndex, frames: number): void {
    this.end()
    if (frames >= HOLD_FROM_FRAMES) this.#untilIndex = index
  }

  /** Returns whether the waiting frames, which have `bytes` together, are held. The first hold starts the timer. */
  holds(bytes: number, appliedIndex: LogIndex): boolean {
    if (appliedIndex >= this.#untilIndex || bytes >= HOLD_BYTES_MAX) return false
    this.#cancelTimer ??= this.#clock.setTimer(HOLD_MS_MAX, () => {
      this.end()
      this.#onTimeout()
    })
    return true
  }

  end(): void {
    this.#untilIndex = 0
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }
}
