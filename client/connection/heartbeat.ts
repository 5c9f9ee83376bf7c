/** Sends heartbeats on an attached socket, and detects a dead node. */
import type { Clock } from '../base/clock.ts'

/** The node counts as gone after this many half heartbeat intervals without a frame. */
const SILENT_TICKS_MAX = 5

export class Heartbeat {
  readonly #clock: Clock
  #cancelTimer = () => {}
  #hasReceived = false
  #hasSent = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records that a frame has arrived. */
  received(): void {
    this.#hasReceived = true
  }

  /** Records that a frame was sent. */
  sent(): void {
    this.#hasSent = true
  }

  /**
   * Calls `beat` if nothing else was sent for half an interval, and `dead` if nothing has arrived for two and a half
   * intervals. A large frame may take longer, so the bytes of an unfinished one count too. Ticks are counted, not time:
   * after a stall of this process one tick fires, and then the frames that arrived meanwhile are read (trap 46).
   */
  watch(
    intervalMs: number,
    socket: { readonly bytesRead?: number | undefined },
    beat: () => void,
    dead: () => void,
  ): void {
    const tickMs = intervalMs / 2
    let silentTicks = 0
    let { bytesRead } = socket
    this.#hasReceived = false
    this.#hasSent = false
    const tick = () => {
      const isAlive = this.#hasReceived || socket.bytesRead !== bytesRead
      silentTicks = isAlive ? 0 : silentTicks + 1
      bytesRead = socket.bytesRead
      if (silentTicks >= SILENT_TICKS_MAX) return dead()
      if (!this.#hasSent) beat()
      this.#hasReceived = false
      this.#hasSent = false
      this.#cancelTimer = this.#clock.setTimer(tickMs, tick)
    }
    this.#cancelTimer = this.#clock.setTimer(tickMs, tick)
  }

  stop(): void {
    this.#cancelTimer()
    this.#cancelTimer = () => {}
  }
}
