/**
 * Sends heartbeats on an attached socket, and detects a dead node. The same timer and the node's frames show when this
 * process or its connection has paused, and so how old an arriving frame may be (ADR 86).
 */
import type { Clock } from '../base/clock.ts'
import type { Socket } from './socket.ts'

/** The node counts as gone after this many half heartbeat intervals without a frame. */
const SILENT_TICKS_MAX = 5
/** A delivery's shorter pause is ignored, milliseconds. Asking the cluster about a very short lease would outlast it. */
export const PAUSE_MS_MIN = 500

/** What consumers need to know about pauses, and about a node that disconnects silent clients. */
export interface Silence {
  /** If the event loop is blocked for longer, the node may disconnect the client. Infinity for a node in this process. */
  readonly blockedMsMax: number
  /** After a longer pause, the client does not rely on any lease until the cluster has confirmed it. */
  readonly pauseMsMax: number
  /** Returns how often the event loop was blocked for that long, including a block that has not ended yet. */
  countBlocks(nowMs: number): number
  /** The earliest time at which the node may have sent the frame that is being read. */
  readonly earliestSentMs: number
  /** Call it when the node has answered a frame of that time. Frames arrive in order, so no further one is older. */
  answered(sentMs: number): void
}

export class Heartbeat implements Silence {
  blockedMsMax = Number.POSITIVE_INFINITY
  pauseMsMax = Number.POSITIVE_INFINITY
  #blocks = 0
  #checkedMs = 0
  /** The time of the last tick, at which the event loop is known to have run. */
  #tickedMs: number
  #receivedMs: number
  /** When the client sent the last frame that the node has answered. */
  #askedMs: number
  /**
   * The sum of the ticks' delays, and the longest time between two of the node's frames. The frames of a pause may take
   * many turns to read, so only an answer lowers these.
   */
  #lateMs = 0
  #quietMs = 0
  readonly #clock: Clock
  #cancelTimer = () => {}
  #hasReceived = false
  #hasSent = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#tickedMs = this.#receivedMs = this.#askedMs = clock.now()
  }

  get earliestSentMs(): number {
    return Math.max(this.#askedMs, Math.min(this.#tickedMs - this.#lateMs, this.#receivedMs - this.#quietMs))
  }

  answered(sentMs: number): void {
    this.#askedMs = Math.max(this.#askedMs, sentMs)
    const sinceMs = this.#receivedMs - this.#askedMs
    this.#lateMs = Math.min(this.#lateMs, sinceMs)
    this.#quietMs = Math.min(this.#quietMs, sinceMs)
  }

  countBlocks(nowMs: number): number {
    if (nowMs - this.#checkedMs <= this.pauseMsMax) return this.#blocks
    this.#checkedMs = nowMs
    return ++this.#blocks
  }

  received(): void {
    const nowMs = this.#clock.now()
    this.#quietMs = Math.max(this.#quietMs, nowMs - this.#receivedMs)
    this.#receivedMs = nowMs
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
    socket: Pick<Socket, 'bytesRead' | 'isInProcess' | 'blockedMsMax'>,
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
    this.pauseMsMax = Math.min(2 * intervalMs, Math.max(socket.blockedMsMax ?? Number.POSITIVE_INFINITY, PAUSE_MS_MIN))
    this.#tickedMs = this.#checkedMs = this.#clock.now()
    const tick = () => {
      const nowMs = this.#clock.now()
      this.countBlocks(nowMs)
      this.#lateMs += Math.max(0, nowMs - this.#tickedMs - tickMs)
      this.#tickedMs = this.#checkedMs = nowMs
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
