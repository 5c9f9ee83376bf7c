/**
 * Decides when the leader holds small frames back, so that more of them share the next entry
 * (docs/internals/adr/0045). Each entry costs every node a write, a sync and messages to peers, whatever its size.
 *
 * Frames are held only while the previous entry is not applied, and only if that entry had several frames, which shows
 * that many clients are active. A timer bounds the wait, so a slow network or disk does not lengthen it.
 */
import type { Clock, LogIndex } from '../../raft/index.ts'

/** After proposing an entry with at least this many frames, the leader delays new frames to batch them. */
export const HOLD_FROM_FRAMES = 3
/** Waiting frames are proposed without further delay once they total this many bytes. */
export const HOLD_BYTES_MAX = 64 * 1024
/** The longest time that the leader delays a frame for batching, milliseconds. */
export const HOLD_MS_MAX = 4

export class ProposalHold {
  readonly #clock: Clock
  readonly #onTimeout: () => void
  /** New frames are delayed for batching until the entry with this index is applied. 0 if they are not delayed. */
  #untilIndex: LogIndex = 0
  #cancelTimer: (() => void) | undefined

  /** `onTimeout` is called when frames have been held for `HOLD_MS_MAX`. */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock
    this.#onTimeout = onTimeout
  }

  proposed(index: LogIndex, frames: number): void {
    this.end()
    if (frames >= HOLD_FROM_FRAMES) this.#untilIndex = index
  }

  /** Whether to keep delaying the waiting frames, which total `bytes`. Starts the timer that limits the delay. */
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
