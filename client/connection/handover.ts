/**
 * Moves the client from a node that is about to stop to another one. The old socket serves meanwhile, so no call fails
 * or ends with an unknown outcome:
 *
 * 1. The client opens a socket to another server. Everything else goes on as before.
 * 2. The client sends nothing more. The old node answers the settles, and `parted` says that it has taken in everything
 *    else.
 * 3. `hello` on the new socket names the deliveries that the client holds. From here on nothing is handed out, since
 *    messages that still arrive are not in this list.
 * 4. After `welcome` the client uses the new socket. It listens to the old one until the node closes it
 *    (draining-socket.ts).
 *
 * If a server does not take the client, the old socket serves again, and the next server is tried. No server is tried
 * twice.
 */
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import { decodeSessionFrame, encodeSessionFrame, type Fault, type Hello } from '../../wire/frames/session.ts'
import type { Clock } from '../base/clock.ts'
import { meshErrorOf } from '../base/errors.ts'
import type { Line, LineUser } from './server-socket.ts'

/**
 * Time from the start of an attempt to its welcome, milliseconds. It is short, since the old socket does not serve for
 * long.
 */
const ATTEMPT_MS = 2_000
/**
 * How long the cluster may take to answer what is under way, milliseconds. If it takes longer, for example because of
 * an election, the move goes on, and settles without an answer are sent again.
 */
const SILENCE_MS = 1_000

export interface MoveHost {
  /** Opens a socket. May throw MeshError. */
  dial(server: number, user: LineUser): Line
  /** Send nothing more. Call `done` when everything that needs the old node's answer has it. */
  silence(done: () => void): void
  /**
   * The attempt has failed, so the old socket serves again. If `greeted` is true, another node may have taken the
   * session over.
   */
  speak(greeted: boolean): void
  /** Says on the old socket that the client leaves. */
  leave(): void
  hello(): Hello
  /** The new socket has got its welcome, which is the frame `welcome`. From now on it is the client's socket. */
  arrived(line: Line, welcome: Uint8Array): void
  failed(server: number, error: MeshError): void
  /** No server has taken the client. */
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

  /** The old node has taken in everything that was sent to it. */
  parted(): void {
    if (this.#stage === 'silent') this.#greet()
  }

  /** The old socket is gone. Returns the new one, if there is one: it is now the only socket of the client. */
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
