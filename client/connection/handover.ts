/**
 * Hands the session over from a node that is about to stop to another one. The old socket stays in use meanwhile, so no
 * call fails or ends with an unknown outcome:
 *
 * 1. The client opens a socket to another server. Everything else continues as before.
 * 2. The client pauses sending. The old node confirms the settles and the broadcasts, and `parted` says that it has
 *    accepted all other frames.
 * 3. `hello` on the new socket lists the deliveries that the client holds. From here on nothing is dispatched, since
 *    messages that still arrive are not in this list.
 * 4. After `welcome` the client uses the new socket. It reads the old one until the node closes it
 *    (draining-socket.ts).
 *
 * If a server does not accept the client, sending resumes on the old socket, and the next server is tried. The client's
 * present address comes last, since it may be that of a load balancer. If the node says so, the client keeps dialing that
 * address for most of the grace period, since a balancer's health check takes a while to notice the stop.
 */
import { MeshError } from '../../wire/errors.ts'
import { FrameKind } from '../../wire/frame.ts'
import {
  decodeSessionFrame,
  encodeSessionFrame,
  type Fault,
  type Goodbye,
  type Hello,
} from '../../wire/frames/session.ts'
import type { Clock } from '../base/clock.ts'
import { meshErrorOf } from '../base/errors.ts'
import type { ServerSocket, SocketCallbacks } from './server-socket.ts'

/**
 * How long one server has to open the socket and accept the session in a handover, milliseconds. It is short, since the
 * old node will stop soon.
 */
const ATTEMPT_MS = 2_000
/**
 * How long a handover waits for the old node to confirm the frames that it was sent, milliseconds. If that takes
 * longer, for example because of an election, the handover continues, and unconfirmed settles are resent.
 */
const PAUSE_MS_MAX = 1_000
/**
 * How often a handover dials the client's present address without a pause. A balancer may choose the stopping node again, which refuses
 * at once. If the address is that node's own, these attempts are all that the client wastes.
 */
const REDIALS_MAX = 6
/** The share of the grace period for further redials. A client that finds no node needs the rest for its open requests. */
const REDIAL_SHARE = 0.75
/** How many further redials are spread over that time, at most. */
const LATE_REDIALS_MAX = 15

/**
 * Returns the indexes of the servers in the order in which a handover tries them. It begins at the `first` of the other
 * servers. A client in its node's process has no address that could lead elsewhere.
 */
export function handoverOrder(count: number, present: ServerSocket, first: number): number[] {
  const others = Array.from({ length: count - 1 }, (_, i) => (present.server + 1 + ((first + i) % (count - 1))) % count)
  return present.isInProcess ? others : [...others, ...Array<number>(REDIALS_MAX).fill(present.server)]
}

export interface HandoverCallbacks {
  /** Starts to open a socket to the server with this index. Throws MeshError if its address cannot be opened. */
  dial(server: number, socketCallbacks: SocketCallbacks): ServerSocket
  /** Pauses all sending on the old socket. Calls `done` when the old node has confirmed the sent settles and broadcasts. */
  pauseSending(done: () => void): void
  /**
   * Resumes sending on the old socket after a failed attempt. If `wasHelloSent` is true, another node may have taken
   * the session over.
   */
  resumeSending(wasHelloSent: boolean): void
  /** Sends the `leave` frame to the old node, which replies with `parted` once it has accepted all earlier frames. */
  leave(): void
  hello(): Hello
  /** Called with the new socket and its `welcome` frame. From now on it is the client's socket. */
  arrived(socket: ServerSocket, welcome: Uint8Array): void
  failed(server: number, error: MeshError): void
  allFailed(): void
}

type Stage = 'opening' | 'paused' | 'helloSent' | 'over'

export class Handover {
  readonly #callbacks: HandoverCallbacks
  readonly #clock: Clock
  /** The indexes of the servers that may take the session over, in the order in which they are tried. */
  #servers: number[]
  readonly #present: number
  /** When the further redials of the present address are due, in ascending order. */
  #redialsAtMs: number[]
  #socket: ServerSocket | undefined
  #stage: Stage = 'over'
  #cancelAttempt = () => {}
  #cancelPause = () => {}

  /** If `goodbye` asks for redials, they go to the last of the `servers`. */
  constructor(servers: readonly number[], goodbye: Goodbye, clock: Clock, callbacks: HandoverCallbacks) {
    this.#servers = [...servers]
    this.#present = servers.at(-1)!
    const stepMs = (REDIAL_SHARE * goodbye.graceMs) / LATE_REDIALS_MAX
    const length = goodbye.redial ? LATE_REDIALS_MAX : 0
    this.#redialsAtMs = Array.from({ length }, (_, i) => clock.now() + (i + 1) * stepMs)
    this.#clock = clock
    this.#callbacks = callbacks
  }

  start(): void {
    const server = this.#servers.shift()
    if (server !== undefined) return this.#dial(server)
    const nowMs = this.#clock.now()
    this.#redialsAtMs = this.#redialsAtMs.filter((atMs) => atMs > nowMs)
    const atMs = this.#redialsAtMs.shift()
    if (atMs === undefined) return this.#callbacks.allFailed()
    this.#cancelAttempt = this.#clock.setTimer(atMs - nowMs, () => this.#dial(this.#present))
  }

  #dial(server: number): void {
    this.#stage = 'opening'
    this.#cancelAttempt = this.#clock.setTimer(ATTEMPT_MS, () => {
      // There is no time to wait for a silent address six times.
      this.#servers = this.#servers.filter((each) => each !== server)
      this.#failed(new MeshError('NoQuorum', `no welcome within ${ATTEMPT_MS} ms`, { outcome: 'not-applied' }))
    })
    try {
      this.#socket = this.#callbacks.dial(server, {
        onOpen: () => this.#pause(),
        onFrame: (frame) => this.#receive(frame),
        onClose: (error) => this.#failed(error),
      })
    } catch (error) {
      this.#failed(error as MeshError)
    }
  }

  /** Handles `parted`: the old node has accepted every frame that was sent to it. */
  parted(): void {
    if (this.#stage === 'paused') this.#sendHello()
  }

  /**
   * Ends the handover early, because the old socket is lost or the client closes. If a socket to another server is
   * being set up, returns that socket and its handshake stage. The caller then owns the socket.
   */
  release(): { readonly socket: ServerSocket; readonly stage: Stage } | undefined {
    const { socket, stage } = { socket: this.#socket, stage: this.#stage }
    this.#servers.length = 0
    this.#redialsAtMs.length = 0
    this.#end()
    return socket === undefined ? undefined : { socket, stage }
  }

  #pause(): void {
    this.#stage = 'paused'
    this.#cancelPause = this.#clock.setTimer(PAUSE_MS_MAX, () => this.#sendHello())
    const attempt = this.#socket
    this.#callbacks.pauseSending(() => {
      if (this.#stage === 'paused' && this.#socket === attempt) this.#callbacks.leave()
    })
  }

  #sendHello(): void {
    this.#cancelPause()
    this.#stage = 'helloSent'
    this.#socket!.send(encodeSessionFrame(FrameKind.hello, this.#callbacks.hello()))
  }

  #receive(frame: Uint8Array): void {
    try {
      switch (frame[0]) {
        case FrameKind.welcome: {
          if (this.#stage !== 'helloSent') throw new MeshError('Protocol', 'the node sent a welcome before the hello')
          const socket = this.#socket!
          this.#end()
          return this.#callbacks.arrived(socket, frame)
        }
        case FrameKind.fault: {
          const { code, message } = decodeSessionFrame(frame) as Fault
          return this.#failed(meshErrorOf(code, `${this.#socket!.url}: ${message}`))
        }
      }
    } catch (error) {
      this.#failed(new MeshError('Protocol', 'the node sent a frame that cannot be read', { cause: error }))
    }
  }

  #failed(error: MeshError): void {
    const { stage, socket } = { stage: this.#stage, socket: this.#socket }
    this.#end()
    socket?.drop('close')
    if (socket !== undefined) this.#callbacks.failed(socket.server, error)
    if (stage === 'paused' || stage === 'helloSent') this.#callbacks.resumeSending(stage === 'helloSent')
    this.start()
  }

  #end(): void {
    this.#cancelAttempt()
    this.#cancelPause()
    this.#stage = 'over'
    this.#socket = undefined
  }
}
