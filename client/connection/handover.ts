/**
 * Hands the session over from a node that is about to stop to another one. The old socket stays in use meanwhile, so no
 * call fails or ends with an unknown outcome:
 *
 * 1. The client opens a socket to another server. Everything else continues as before.
 * 2. The client pauses sending. The old node confirms the settles, and `parted` says that it has accepted all other
 *    frames.
 * 3. `hello` on the new socket lists the deliveries that the client holds. From here on nothing is dispatched, since
 *    messages that still arrive are not in this list.
 * 4. After `welcome` the client uses the new socket. It reads the old one until the node closes it
 *    (draining-socket.ts).
 *
 * If a server does not accept the client, sending resumes on the old socket, and the next server is tried. No server is
 * tried twice.
 */
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import { decodeSessionFrame, encodeSessionFrame, type Fault, type Hello } from '../../wire/frames/session.ts'
import type { Clock } from '../base/clock.ts'
import { meshErrorOf } from '../base/errors.ts'
import type { Line, LineUser } from './server-socket.ts'

/** Time from the start of an attempt to its welcome, milliseconds. It is short, since the old node will stop soon. */
const ATTEMPT_MS = 2_000
/**
 * How long step 2 may take, milliseconds. If it takes longer, for example because of an election, the handover
 * continues, and unconfirmed settles are resent.
 */
const SILENCE_MS = 1_000

export interface MoveHost {
  /** Opens a socket. May throw MeshError. */
  dial(server: number, user: LineUser): Line
  /** Pauses all sending. Calls `done` when the responses that only the old node can give have arrived. */
  silence(done: () => void): void
  /**
   * Resumes sending on the old socket after a failed attempt. If `wasHelloSent` is true, another node may have taken
   * the session over.
   */
  speak(greeted: boolean): void
  /** Sends `leave` on the old socket. */
  leave(): void
  hello(): Hello
  /** Called with the new socket and its `welcome` frame. From now on it is the client's socket. */
  arrived(line: Line, welcome: Uint8Array): void
  failed(server: number, error: MeshError): void
  /** Called when no server has accepted the client. */
  stranded(): void
}

type Stage = 'opening' | 'silent' | 'greeted' | 'over'

export class Move {
  readonly #host: MoveHost
  readonly #clock: Clock
  /** In the order in which they are tried. */
  readonly #servers: number[]
  #line: Line | undefined
  #stage: Stage = 'over'
  #cancelAttempt = () => {}
  #cancelSilence = () => {}

  constructor(servers: readonly number[], clock: Clock, host: MoveHost) {
    this.#servers = [...servers]
    this.#clock = clock
    this.#host = host
  }

  start(): void {
    const server = this.#servers.shift()
    if (server === undefined) return this.#host.stranded()
    this.#stage = 'opening'
    this.#cancelAttempt = this.#clock.setTimer(ATTEMPT_MS, () => {
      this.#failed(new MeshError('NoQuorum', `no welcome within ${ATTEMPT_MS} ms`, { outcome: 'not-applied' }))
    })
    try {
      this.#line = this.#host.dial(server, {
        onOpen: () => this.#silence(),
        onFrame: (frame) => this.#receive(frame),
        onClose: (error) => this.#failed(error),
      })
    } catch (error) {
      this.#failed(error as MeshError)
    }
  }

  /** Handles `parted`: the old node has accepted every frame that was sent to it. */
  parted(): void {
    if (this.#stage === 'silent') this.#greet()
  }

  /** Ends the handover, because the old socket is gone. Returns the new socket, if there is one. */
  release(): { readonly line: Line; readonly stage: Stage } | undefined {
    const { line, stage } = { line: this.#line, stage: this.#stage }
    this.#servers.length = 0
    this.#end()
    return line === undefined ? undefined : { line, stage }
  }

  #silence(): void {
    this.#stage = 'silent'
    this.#cancelSilence = this.#clock.setTimer(SILENCE_MS, () => this.#greet())
    const attempt = this.#line
    this.#host.silence(() => {
      if (this.#stage === 'silent' && this.#line === attempt) this.#host.leave()
    })
  }

  #greet(): void {
    this.#cancelSilence()
    this.#stage = 'greeted'
    this.#line!.send(encodeSessionFrame(FrameKind.hello, this.#host.hello()))
  }

  #receive(frame: Uint8Array): void {
    try {
      switch (frame[0]) {
        case FrameKind.welcome: {
          if (this.#stage !== 'greeted') throw new MeshError('Protocol', 'the node sent a welcome before the hello')
          const line = this.#line!
          this.#end()
          return this.#host.arrived(line, frame)
        }
        case FrameKind.fault: {
          const { code, message } = decodeSessionFrame(frame) as Fault
          return this.#failed(meshErrorOf(code, `${this.#line!.url}: ${message}`))
        }
      }
    } catch (error) {
      this.#failed(new MeshError('Protocol', 'the node sent a frame that cannot be read', { cause: error }))
    }
  }

  #failed(error: MeshError): void {
    const { stage, line } = { stage: this.#stage, line: this.#line }
    this.#end()
    line?.drop('close')
    if (line !== undefined) this.#host.failed(line.server, error)
    if (stage === 'silent' || stage === 'greeted') this.#host.speak(stage === 'greeted')
    this.start()
  }

  #end(): void {
    this.#cancelAttempt()
    this.#cancelSilence()
    this.#stage = 'over'
    this.#line = undefined
  }
}
