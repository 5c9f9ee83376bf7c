/** The old socket after a handover. The client keeps reading it until its node closes it or a timeout passes. */
import { FrameKind } from '../../wire/frame.ts'
import type { Clock } from '../base/clock.ts'
import type { ServerSocket } from './server-socket.ts'

/** How long the client keeps reading the old socket after a handover if its node does not close it, milliseconds. */
const DRAIN_MS = 10_000
/** The kinds of frames that control a single socket. After a handover, they are ignored on the old node's socket. */
const SOCKET_FRAMES: readonly number[] = [
  FrameKind.heartbeat,
  FrameKind.fault,
  FrameKind.welcome,
  FrameKind.goodbye,
  FrameKind.parted,
]

export class DrainingSocket {
  readonly #clock: Clock
  readonly #onFrame: (frame: Uint8Array) => void
  readonly #onBadFrame: (error: unknown) => void
  #socket: ServerSocket | undefined
  #cancelTimer = () => {}

  /** If `onFrame` throws, the old socket is closed, and the error is passed to `onBadFrame`. */
  constructor(clock: Clock, onFrame: (frame: Uint8Array) => void, onBadFrame: (error: unknown) => void) {
    this.#clock = clock
    this.#onFrame = onFrame
    this.#onBadFrame = onBadFrame
  }

  listenTo(socket: ServerSocket): void {
    this.end()
    this.#socket = socket
    socket.setCallbacks({ onOpen() {}, onFrame: (frame) => this.#receive(frame), onClose: () => this.end() })
    this.#cancelTimer = this.#clock.setTimer(DRAIN_MS, () => this.end())
  }

  end(): void {
    this.#cancelTimer()
    this.#socket?.drop('close')
    this.#socket = undefined
  }

  #receive(frame: Uint8Array): void {
    if (SOCKET_FRAMES.includes(frame[0]!)) return
    try {
      this.#onFrame(frame)
    } catch (error) {
      this.#onBadFrame(error)
      this.end()
    }
  }
}
