/**
 * The listener of one link: connections to its port are passed on to the target. The proxy behaves like the target: it
 * listens only while the target does, so that a dead process refuses connections. If one direction is blackholed, the
 * proxy always listens, since a refusal would not get through. If a firewall refuses connections, the proxy never
 * listens.
 */
import { createServer, type Server } from 'node:net'
import { Connection } from './connection.ts'
import type { Direction } from './direction.ts'
import type { Target } from './target.ts'

/** Milliseconds between two tries to listen while another process has the port. */
const LISTEN_BACKOFF_MS = 50

/** The most connections at a time. Further ones are dropped, as the kernel would do. */
const CONNECTIONS_MAX = 4096

export class LinkProxy {
  readonly port: number
  readonly #target: Target
  readonly #up: Direction
  readonly #down: Direction
  readonly #connections = new Set<Connection>()
  #server: Server | undefined
  #timer: NodeJS.Timeout | undefined
  #closed = false

  constructor(port: number, target: Target, up: Direction, down: Direction) {
    this.port = port
    this.#target = target
    this.#up = up
    this.#down = down
    target.onChange(() => this.directionChanged())
    up.join(this)
    down.join(this)
    this.directionChanged()
  }

  get listening(): boolean {
    return this.#server?.listening === true
  }

  get connections(): number {
    return this.#connections.size
  }

  directionChanged(): void {
    const isLost = this.#up.blackholed || this.#down.blackholed
    const isRefused = this.#up.refusing || this.#down.refusing
    const wanted = !this.#closed && !isRefused && (this.#target.up || isLost)
    if (wanted && this.#server === undefined) this.#listen()
    if (!wanted) this.#unlisten()
  }

  /** Ends all connections with a reset. */
  close(): void {
    this.#closed = true
    this.#unlisten()
    for (const connection of [...this.#connections]) connection.reset()
    this.#up.leave(this)
    this.#down.leave(this)
  }

  #listen(): void {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      const remove = (ended: Connection) => this.#connections.delete(ended)
      const connection = new Connection(socket, this.#target, this.#up, this.#down, remove)
      if (!socket.destroyed) this.#connections.add(connection)
    })
    server.maxConnections = CONNECTIONS_MAX
    server.on('error', () => {
      this.#unlisten()
      this.#timer = setTimeout(() => this.directionChanged(), LISTEN_BACKOFF_MS)
    })
    server.listen(this.port, '127.0.0.1')
    this.#server = server
  }

  #unlisten(): void {
    clearTimeout(this.#timer)
    this.#server?.close()
    this.#server = undefined
  }
}
