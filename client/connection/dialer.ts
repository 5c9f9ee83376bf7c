/**
 * Opens one socket to one of the servers. If a server does not respond soon, the next one is tried in parallel, and so
 * on. The first socket that opens wins, and the others are closed. So a host that accepts connections and never
 * responds costs half a second, not the caller's whole timeout.
 *
 * Only the winning socket gets a hello frame, because that frame moves the client's session to the server. If all
 * servers fail, connection.ts tries again after a backoff.
 */
import { MeshError } from '../../wire/errors.ts'
import type { Clock } from '../base/clock.ts'
import type { ServerSocket, SocketCallbacks } from './server-socket.ts'

/**
 * If a socket has not opened after this many milliseconds, the next server is tried in parallel. The time allows for
 * the up to four round trips of TLS and the WebSocket upgrade.
 */
const STAGGER_MS = 500
/** How long a socket may take to open, milliseconds. */
const OPEN_MS = 5_000

export interface DialerCallbacks {
  /** Starts to open a socket to one server. Throws MeshError if the address is invalid, which ends the dialling. */
  dial(server: number, callbacks: SocketCallbacks): ServerSocket
  /** Called with the first socket that has opened. The sockets to all other servers are already closed. */
  opened(socket: ServerSocket): void
  failed(server: number, error: MeshError): void
  /** Called when all `tried` servers have failed. `error` is the last one's error. */
  allFailed(tried: number, error: MeshError): void
  invalidAddress(server: number, error: MeshError): void
}

interface Attempt {
  readonly socket: ServerSocket
  readonly cancelTimer: () => void
}

export class Dialer {
  readonly #servers: readonly number[]
  readonly #clock: Clock
  readonly #callbacks: DialerCallbacks
  readonly #attempts = new Map<number, Attempt>()
  #tried = 0
  #cancelStagger = () => {}

  /** `servers` holds indexes into the client's list of servers, in the order in which they are tried. */
  constructor(servers: readonly number[], clock: Clock, callbacks: DialerCallbacks) {
    this.#servers = servers
    this.#clock = clock
    this.#callbacks = callbacks
  }

  start(): void {
    this.#next()
  }

  stop(): void {
    this.#cancelStagger()
    for (const { socket, cancelTimer } of this.#attempts.values()) {
      cancelTimer()
      socket.drop('close')
    }
    this.#attempts.clear()
  }

  #next(): void {
    this.#cancelStagger()
    const server = this.#servers[this.#tried]
    if (server === undefined) return
    this.#tried++
    let socket: ServerSocket
    try {
      socket = this.#callbacks.dial(server, {
        onOpen: () => this.#opened(server),
        onFrame: () => {},
        onClose: (error) => this.#failed(server, error),
      })
    } catch (error) {
      this.stop()
      return this.#callbacks.invalidAddress(server, error as MeshError)
    }
    const cancelTimer = this.#clock.setTimer(OPEN_MS, () => {
      socket.drop('terminate')
      this.#failed(server, new MeshError('Connection', `${socket.url}: no answer within ${OPEN_MS} ms`))
    })
    this.#attempts.set(server, { socket, cancelTimer })
    this.#cancelStagger = this.#clock.setTimer(STAGGER_MS, () => this.#next())
  }

  #opened(server: number): void {
    const { socket, cancelTimer } = this.#attempts.get(server)!
    cancelTimer()
    this.#attempts.delete(server)
    this.stop()
    this.#callbacks.opened(socket)
  }

  #failed(server: number, error: MeshError): void {
    const attempt = this.#attempts.get(server)
    if (attempt === undefined) return
    attempt.cancelTimer()
    attempt.socket.drop('none')
    this.#attempts.delete(server)
    this.#callbacks.failed(server, error)
    if (this.#attempts.size > 0) return this.#next()
    this.#cancelStagger()
    this.#callbacks.allFailed(this.#tried, error)
  }
}
