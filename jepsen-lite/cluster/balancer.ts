/**
 * A TCP load balancer, which gives clients one address for all nodes. It takes the nodes in turn, and tries the next one
 * if a node refuses the connection. As with a real one, its health checks lag, so it may still choose a node that stops.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

export class Balancer {
  readonly #server = createServer({ allowHalfOpen: true, noDelay: true, pauseOnConnect: true })
  readonly #sockets = new Set<Socket>()
  readonly #all: readonly URL[]
  #healthy: readonly URL[] = []
  #turn = 0

  /** `urls` are those of the nodes. The default `port` is any free one. */
  static async open(urls: readonly string[], port = 0): Promise<Balancer> {
    const balancer = new Balancer(urls)
    await once(balancer.#server.listen(port, '127.0.0.1'), 'listening')
    return balancer
  }

  private constructor(urls: readonly string[]) {
    this.#all = urls.map((url) => new URL(url))
    this.#server.on('connection', (client) => {
      const nodes = this.#healthy.length > 0 ? this.#healthy : this.#all
      const first = this.#turn++ % nodes.length
      this.#forward(this.#track(client), [...nodes.slice(first), ...nodes.slice(0, first)])
    })
  }

  get url(): string {
    return `${this.#all[0]!.protocol}//127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Takes the result of a health check. New connections go to the healthy nodes, or to all if none is. */
  setHealthy(isHealthy: (index: number) => boolean): void {
    this.#healthy = this.#all.filter((_, index) => isHealthy(index))
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #forward(client: Socket, [url, ...others]: readonly URL[]): void {
    if (url === undefined || client.destroyed) return void client.destroy()
    const node = this.#track(
      connect({ host: url.hostname, port: Number(url.port), allowHalfOpen: true, noDelay: true }),
    )
    const tryNext = () => this.#forward(client, others)
    node.once('error', tryNext).once('connect', () => {
      node.off('error', tryNext)
      if (client.destroyed) return void node.destroy()
      node.on('error', () => client.destroy()).pipe(client)
      client.on('error', () => node.destroy()).pipe(node)
    })
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket)
    return socket.on('error', () => {}).once('close', () => this.#sockets.delete(socket))
  }
}
