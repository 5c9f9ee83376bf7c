/**
 * A relay between one client and the servers, inside the client's process. It can cut a connection at a chosen byte: in
 * the middle of a request, between a request and its response, or in the middle of a response. To the SDK this looks
 * like a broken network.
 *
 * The relay does not change, delay or reorder bytes.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

/** Ends the connection after this many more bytes in this direction. Later bytes do not pass. */
export interface Cut {
  readonly way: 'up' | 'down'
  readonly afterBytes: number
}

export class Relay {
  /** Addresses for the client, one for each server. */
  readonly urls: readonly string[]
  readonly #listeners: readonly Server[]
  readonly #sockets = new Set<Socket>()
  readonly #onCut: (cut: Cut) => void
  /** The planned connection cuts, in order. Only the first is active. */
  #cuts: Cut[] = []
  #passed = 0
  #isClosed = false

  private constructor(listeners: readonly Server[], onCut: (cut: Cut) => void) {
    this.#listeners = listeners
    this.#onCut = onCut
    this.urls = listeners.map((listener) => `ws://127.0.0.1:${(listener.address() as AddressInfo).port}`)
  }

  /** Starts a relay to the servers. `onCut` is called each time the relay cuts a connection. */
  static async open(servers: readonly string[], onCut: (cut: Cut) => void): Promise<Relay> {
    const listeners = servers.map(() => createServer())
    await Promise.all(listeners.map((listener) => once(listener.listen(0, '127.0.0.1'), 'listening')))
    const relay = new Relay(listeners, onCut)
    for (const [i, server] of servers.entries()) {
      const { hostname, port } = new URL(server)
      listeners[i]!.on('connection', (socket) => relay.#join(socket, connect(Number(port), hostname)))
    }
    return relay
  }

  /**
   * Sets the cuts to make, one after another, each on the connection that exists then. Cuts that were not made yet are
   * dropped.
   */
  arm(cuts: readonly Cut[]): void {
    this.#cuts = [...cuts]
    this.#passed = 0
  }

  /** Ends all connections now, and all new ones during the next `forMs` milliseconds. */
  sever(forMs = 0): void {
    for (const socket of this.#sockets) socket.destroy()
    if (forMs === 0) return
    this.#isClosed = true
    setTimeout(() => {
      this.#isClosed = false
    }, forMs)
  }

  close(): void {
    for (const listener of this.#listeners) listener.close()
    this.sever()
  }

  #join(client: Socket, server: Socket): void {
    if (this.#isClosed) {
      client.destroy()
      server.destroy()
      return
    }
    this.#pass('up', client, server)
    this.#pass('down', server, client)
  }

  #pass(way: Cut['way'], from: Socket, to: Socket): void {
    this.#sockets.add(from)
    from.setNoDelay(true)
    // A close always follows an error. Without this listener the error would end the process.
    from.on('error', () => {})
    from.on('close', () => {
      this.#sockets.delete(from)
      to.destroySoon()
    })
    from.on('data', (bytes: Buffer) => {
      const cut = this.#cuts[0]
      if (cut === undefined || cut.way !== way || this.#passed + bytes.length <= cut.afterBytes) {
        if (cut?.way === way) this.#passed += bytes.length
        to.write(bytes)
        return
      }
      // The bytes before the cut still arrive, so the other end sees an incomplete frame.
      to.end(bytes.subarray(0, cut.afterBytes - this.#passed))
      this.#cuts.shift()
      this.#passed = 0
      from.destroy()
      this.#onCut(cut)
    })
  }
}
