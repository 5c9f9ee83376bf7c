/**
 * A socket that was opened through a proxy, and the proxy's socket to the target.
 *
 * While one direction is blackholed, no TCP connection could be made, since the SYN or its answer would be lost. A
 * proxy cannot leave a SYN unanswered, so the dialer's socket is open here. Its bytes are dropped, and it is reset when
 * the blackhole ends.
 */
import { connect, type Socket } from 'node:net'
import type { Direction, DirectionObserver } from './direction.ts'
import { Pipe } from './pipe.ts'
import { resetSocket } from './reset.ts'
import type { Target } from './target.ts'

export class Connection implements DirectionObserver {
  readonly #client: Socket
  readonly #up: Direction
  readonly #down: Direction
  readonly #onClose: () => void
  #server: Socket | undefined
  #pipes: readonly [Pipe, Pipe] | undefined
  #closed = false

  /** `up` carries the bytes that the dialer sends, `down` those that it receives. */
  constructor(
    client: Socket,
    target: Target,
    up: Direction,
    down: Direction,
    onClose: (connection: Connection) => void,
  ) {
    this.#client = client
    this.#up = up
    this.#down = down
    this.#onClose = () => onClose(this)
    client.on('close', () => this.#settle())
    up.join(this)
    down.join(this)
    if (up.resetting || down.resetting) this.#refuse()
    else if (up.blackholed || down.blackholed) this.#discard()
    else this.#forward(target)
  }

  directionChanged(): void {
    if (this.#closed) return
    if (this.#up.resetting || this.#down.resetting) return this.#refuse()
    for (const pipe of this.#pipes ?? []) pipe.pump()
    const hasLost = this.#pipes?.some(({ lost }) => lost) ?? true
    if (hasLost && !this.#up.blackholed && !this.#down.blackholed) this.reset()
  }

  /** Resets both sockets, so that both ends notice at once. */
  reset(): void {
    resetSocket(this.#client)
    if (this.#server !== undefined) resetSocket(this.#server)
    this.#close()
  }

  #refuse(): void {
    for (const direction of [this.#up, this.#down]) if (direction.resetting) direction.countReset()
    this.reset()
  }

  #discard(): void {
    this.#client.on('error', () => {})
    this.#client.on('data', (bytes) => (this.#up.blackholed ? this.#up : this.#down).countDropped(bytes.length))
  }

  #forward(target: Target): void {
    const server = connect({ host: '127.0.0.1', port: target.port, allowHalfOpen: true, noDelay: true })
    this.#server = server
    server.on('close', () => this.#settle())
    // A client may dial again as soon as its socket ends. If the target is dead, the listener must be closed by then.
    // So check the target before closing the client's socket.
    const checkTarget = () => target.check()
    this.#pipes = [new Pipe(this.#client, server, this.#up), new Pipe(server, this.#client, this.#down, checkTarget)]
  }

  /** The connection is over when both sockets are closed. */
  #settle(): void {
    if (this.#client.destroyed && (this.#server?.destroyed ?? true)) this.#close()
  }

  #close(): void {
    if (this.#closed) return
    this.#closed = true
    for (const pipe of this.#pipes ?? []) pipe.close()
    this.#up.leave(this)
    this.#down.leave(this)
    this.#onClose()
  }
}
