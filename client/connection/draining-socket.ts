/**
 * The socket that the client has moved away from. Its node may still send frames, until it closes the socket or the
 * time is up.
 */
import { FrameKind } from '../../wire/frame.ts'
import type { Clock } from '../base/clock.ts'
import type { Line } from './server-socket.ts'

/** How long the client listens to the socket if the node does not close it, milliseconds. */
const FORMER_MS = 10_000
/** Frames about the socket that they arrive on. On the former socket they mean nothing. */
const LINE_FRAMES: readonly number[] = [
  FrameKind.heartbeat,
  FrameKind.fault,
  FrameKind.welcome,
  FrameKind.goodbye,
  FrameKind.parted,
]

export class FormerLine {
  readonly #clock: Clock
  readonly #onFrame: (frame: Uint8Array) => void
  readonly #onBadFrame: (error: unknown) => void
  #line: Line | undefined
  #cancelTimer = () => {}

  /** An error that `onFrame` throws ends the socket, and goes to `onBadFrame`. */
  constructor(clock: Clock, onFrame: (frame: Uint8Array) => void, onBadFrame: (error: unknown) => void) {
    this.#clock = clock
    this.#onFrame = onFrame
    this.#onBadFrame = onBadFrame
  }

  /** Listens to this socket, in place of the one before. */
  listenTo(line: Line): void {
    this.end()
    this.#line = line
    line.handTo({ onOpen() {}, onFrame: (frame) => this.#receive(frame), onClose: () => this.end() })
    this.#cancelTimer = this.#clock.setTimer(FORMER_MS, () => this.end())
  }

  end(): void {
    this.#cancelTimer()
    this.#line?.drop('close')
    this.#line = undefined
  }

  #receive(frame: Uint8Array): void {
    if (LINE_FRAMES.includes(frame[0]!)) return
    try {
      this.#onFrame(frame)
    } catch (error) {
      this.#onBadFrame(error)
      this.end()
    }
  }
}
