/** Plain TCP servers and clients to test what is between them. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { eventually } from '../../support/eventually.ts'

/** One end of a connection, with the bytes that it received and the way it ended. */
export class End {
  readonly socket: Socket
  readonly chunks: { readonly bytes: Buffer; readonly atMs: number }[] = []
  /** How the connection ended: `end`, or the code of an error such as a reset. */
  ending: string | undefined

  constructor(socket: Socket) {
    this.socket = socket
    socket.on('data', (bytes: Buffer) => this.chunks.push({ bytes, atMs: performance.now() }))
    socket.on('end', () => (this.ending ??= 'end'))
    socket.on('error', (error: NodeJS.ErrnoException) => (this.ending ??= error.code))
  }

  get received(): Buffer {
    return Buffer.concat(this.chunks.map(({ bytes }) => bytes))
  }

  get text(): string {
    return this.received.toString()
  }

  /** Resolves when exactly this text has arrived. */
  async has(text: string): Promise<void> {
    await eventually(() => this.text === text, { what: `'${text.slice(0, 50)}' has come` })
  }

  async endsWith(ending: string): Promise<void> {
    await eventually(() => this.ending === ending, { what: `the socket ends with ${ending}` })
  }
}

/** Resolves with the connected end. Rejects with the error of the dial. */
export async function dial(port: number): Promise<End> {
  const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true, noDelay: true })
  await once(socket, 'connect')
  return new End(socket)
}

/** A server that keeps all its connections. */
export class Peer {
  readonly port: number
  readonly ends: End[] = []
  #server: Server | undefined

  constructor(port: number) {
    this.port = port
  }

  async listen(): Promise<void> {
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.ends.push(new End(socket)))
    this.#server.listen(this.port, '127.0.0.1')
    await once(this.#server, 'listening')
  }

  /** The end that has received this text. */
  heard(text: string): Promise<End> {
    return eventually(() => this.ends.find((end) => end.text === text), { what: `a connection has received '${text}'` })
  }

  /** Ends like a killed process: without a listener or sockets. */
  die(): void {
    this.#server?.close()
    for (const { socket } of this.ends) socket.destroy()
    this.ends.length = 0
  }
}
