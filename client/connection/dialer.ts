/**
 * Opens one socket to one of the servers. If a server does not respond soon, the next one is tried in parallel, and so
 * on. The first socket that opens wins, and the others are closed. So a host that accepts connections and never
 * responds costs half a second, not the caller's whole timeout.
 *
 * Only sockets race, not hellos: a hello takes over the client's session, so only one server may get it. connection.ts
 * handles the backoff between rounds over the servers.
 */
import { MeshError } from '../../wire/errors.ts'
import type { Clock } from '../base/clock.ts'
import type { Line, LineUser } from './server-socket.ts'

/**
 * After this time the next server is tried in parallel, milliseconds. TLS and the upgrade take up to four round trips.
 */
const RIVAL_MS = 500
/** How long a socket may take to open, milliseconds. */
const OPEN_MS = 5_000

export interface DialUser {
  /** May throw MeshError if the address cannot be opened at all. This ends the dialling. */
  dial(server: number, user: LineUser): Line
  /** Called with the winning socket. All others are closed. */
  opened(line: Line): void
  failed(server: number, error: MeshError): void
  /** Called when all `tried` servers have failed. `error` is the last one's error. */
  over(tried: number, error: MeshError): void
  /** Called when the address of this server is invalid. */
  impossible(server: number, error: MeshError): void
}

interface Attempt {
  readonly line: Line
  readonly cancelTimer: () => void
}

export class Dial {
  readonly #servers: readonly number[]
  readonly #clock: Clock
  readonly #user: DialUser
  readonly #attempts = new Map<number, Attempt>()
  #tried = 0
  #cancelRival = () => {}

  /** `servers` are tried in this order. */
  constructor(servers: readonly number[], clock: Clock, user: DialUser) {
    this.#servers = servers
    this.#clock = clock
    this.#user = user
  }

  start(): void {
    this.#next()
  }

  /** Closes every socket that is not open yet. */
  stop(): void {
    this.#cancelRival()
    for (const { line, cancelTimer } of this.#attempts.values()) {
      cancelTimer()
      line.drop('close')
    }
    this.#attempts.clear()
  }

  #next(): void {
    this.#cancelRival()
    const server = this.#servers[this.#tried]
    if (server === undefined) return
    this.#tried++
    let line: Line
    try {
      line = this.#user.dial(server, {
        onOpen: () => this.#opened(server),
        onFrame: () => {},
        onClose: (error) => this.#failed(server, error),
      })
    } catch (error) {
      this.stop()
      return this.#user.impossible(server, error as MeshError)
    }
    const cancelTimer = this.#clock.setTimer(OPEN_MS, () => {
      line.drop('terminate')
      this.#failed(server, new MeshError('Connection', `${line.url}: no answer within ${OPEN_MS} ms`))
    })
    this.#attempts.set(server, { line, cancelTimer })
    this.#cancelRival = this.#clock.setTimer(RIVAL_MS, () => this.#next())
  }

  #opened(server: number): void {
    const { line, cancelTimer } = this.#attempts.get(server)!
    cancelTimer()
    this.#attempts.delete(server)
    this.stop()
    this.#user.opened(line)
  }

  #failed(server: number, error: MeshError): void {
    const attempt = this.#attempts.get(server)
    if (attempt === undefined) return
    attempt.cancelTimer()
    attempt.line.drop('none')
    this.#attempts.delete(server)
    this.#user.failed(server, error)
    if (this.#attempts.size > 0) return this.#next()
    this.#cancelRival()
    this.#user.over(this.#tried, error)
  }
}
