/** Sends heartbeats on an attached socket, and detects a dead node. */
import type { Clock } from '../base/clock.ts'

/** The node counts as gone after this many half heartbeat intervals without a frame. */
const SILENT_TICKS_MAX = 5

/** What consumers need to know about a node that disconnects silent clients. */
export interface Silence {
  /** If the event loop is blocked for longer, the node may disconnect the client. Infinity for a node in this process. */
  readonly blockedMsMax: number
  /** Returns how often the event loop was blocked for that long, including a block that has not ended yet. */
  countBlocks(nowMs: number): number
}

export class Heartbeat implements Silence {
  blockedMsMax = Number.POSITIVE_INFINITY
  #blocks = 0
  #checkedMs = 0
  readonly #clock: Clock
  #cancelTimer = () => {}
  #hasReceived = false
  #hasSent = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  countBlocks(nowMs: number): number {
    if (nowMs - this.#checkedMs <= this.blockedMsMax) return this.#blocks
    this.#checkedMs = nowMs
    return ++this.#blocks
  }

  received(): void {
    this.#hasReceived = true
  }

  sent(): void {
    this.#hasSent = true
  }

  /**
   * Starts the heartbeat timer. Calls `beat` if nothing was sent for half an interval, and `dead` if no bytes have
   * arrived for two and a half intervals. Bytes count as well as frames, since a large frame may take longer than that.
   * Silence is measured in timer ticks and not in time, so that a stall of this process does not make the node look
   * dead: after the stall only one tick fires before the waiting frames are read (TRAPS.md, no. 46).
   */
  watch(
    intervalMs: number,
    socket: { readonly bytesRead?: number | undefined; readonly isInProcess?: boolean },
    beat: () => void,
    dead: () => void,
  ): void {
    const tickMs = intervalMs / 2
    let silentTicks = 0
    let { bytesRead } = socket
    this.#hasReceived = false
    this.#hasSent = false
    // The node waits for three intervals, and the last frame may be one interval old at a tick.
    this.blockedMsMax = socket.isInProcess ? Number.POSITIVE_INFINITY : 2 * intervalMs
    this.#checkedMs = this.#clock.now()
    const tick = () => {
      const nowMs = this.#clock.now()
      this.countBlocks(nowMs)
      this.#checkedMs = nowMs
      const isAlive = this.#hasReceived || socket.bytesRead !== bytesRead
      silentTicks = isAlive ? 0 : silentTicks + 1
      bytesRead = socket.bytesRead
      if (silentTicks >= SILENT_TICKS_MAX) return dead()
      const isIdle = !this.#hasSent
      if (isIdle) beat()
      this.#hasReceived = false
      // A heartbeat counts like any other frame, so an idle client sends one in each interval.
      this.#hasSent = isIdle
      this.#cancelTimer = this.#clock.setTimer(tickMs, tick)
    }
    this.#cancelTimer = this.#clock.setTimer(tickMs, tick)
  }

  stop(): void {
    this.#cancelTimer()
    this.#cancelTimer = () => {}
  }
}
