/** A TCP proxy to a node, which the test cuts and restores. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

export class TcpProxy {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #isBroken = false
  #trigger: { readonly bytes: number; readonly onSeen: () => void } | undefined

  private constructor(node: URL) {
    this.#server = createServer((socket) => {
      if (this.#isBroken) return void socket.destroy()
      const onward = connect(Number(node.port), node.hostname)
      for (const each of [socket, onward]) {
        this.#sockets.add(each)
        each.on('error', () => {})
        each.on('close', () => {
          this.#sockets.delete(each)
          socket.destroy()
          onward.destroy()
        })
      }
      socket.pipe(onward).pipe(socket)
      socket.on('data', (bytes: Buffer) => {
        if (this.#trigger === undefined || bytes.length < this.#trigger.bytes) return
        onward.unpipe(socket).resume()
        this.#isBroken = true
        this.#trigger.onSeen()
        this.#trigger = undefined
      })
    })
  }

  static async to(url: string): Promise<TcpProxy> {
    const proxy = new TcpProxy(new URL(url))
    proxy.#server.listen(0, '127.0.0.1')
    await once(proxy.#server, 'listening')
    return proxy
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  break(): void {
    this.#isBroken = true
    for (const socket of this.#sockets) socket.destroy()
  }

  /**
   * Resolves when a client has sent this many bytes at once. They reach the node, but from then on the node's replies
   * on that connection are dropped silently, and new connections fail until `restore`.
   */
  dropRepliesAfter(bytes: number): Promise<void> {
    return new Promise((onSeen) => {
      this.#trigger = { bytes, onSeen }
    })
  }

  restore(): void {
    this.#isBroken = false
  }

  async close(): Promise<void> {
    this.break()
    this.#server.close()
    await once(this.#server, 'close')
  }
}
