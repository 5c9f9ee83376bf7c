/**
 * One keep-alive connection for SQS's JSON protocol, with one call at a time. The client shares the cores with the
 * servers, so it does as little as it can: it signs nothing, and reads only the status and the length of a response.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'

const RESPONSE_TIMEOUT_MS = 60_000
const END_OF_HEAD = '\r\n\r\n'

export class SqsConnection {
  readonly #socket: Socket
  readonly #head: string
  #received: Buffer = Buffer.alloc(0)
  #waiting: { resolve(body: string): void; reject(error: Error): void } | undefined

  /** `server` is a host with a port. */
  static async open(server: string): Promise<SqsConnection> {
    const { hostname, port } = new URL(`http://${server}`)
    const socket = connect({ host: hostname, port: Number(port), noDelay: true })
    await once(socket, 'connect')
    return new SqsConnection(socket, server)
  }

  constructor(socket: Socket, server: string) {
    this.#socket = socket
    this.#head = `POST / HTTP/1.1\r\nhost: ${server}\r\ncontent-type: application/x-amz-json-1.0\r\n`
    socket.setTimeout(RESPONSE_TIMEOUT_MS, () => socket.destroy(new Error(`${server} does not respond`)))
    socket.on('data', (chunk: Buffer) => this.#read(chunk))
    socket.on('error', (error) => this.#waiting?.reject(error))
    socket.on('close', () => this.#waiting?.reject(new Error(`${server} has closed the connection`)))
  }

  /** Rejects unless the status is 200. */
  async call<T>(action: string, input: object): Promise<T> {
    if (this.#socket.destroyed) throw new Error(`${action}: the connection is closed`)
    const body = JSON.stringify(input)
    const headers = `x-amz-target: AmazonSQS.${action}\r\ncontent-length: ${Buffer.byteLength(body)}`
    this.#socket.write(this.#head + headers + END_OF_HEAD + body)
    const response = await new Promise<string>((resolve, reject) => {
      this.#waiting = { resolve, reject }
    })
    return JSON.parse(response || '{}') as T
  }

  close(): void {
    this.#socket.destroy()
  }

  #read(chunk: Buffer): void {
    const bytes = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk])
    this.#received = bytes
    const headEnd = bytes.indexOf(END_OF_HEAD)
    if (headEnd < 0) return
    const head = bytes.toString('latin1', 0, headEnd)
    const length = /^content-length: *(\d+)/im.exec(head)?.[1]
    if (length === undefined) return void this.#socket.destroy(new Error(`a response has no length: ${head}`))
    const start = headEnd + END_OF_HEAD.length
    const end = start + Number(length)
    if (bytes.length < end) return
    this.#received = bytes.subarray(end)
    const body = bytes.toString('utf8', start, end)
    if (head.startsWith('HTTP/1.1 200')) this.#waiting?.resolve(body)
    else this.#waiting?.reject(new Error(`${head.split('\r\n')[0]}: ${body}`))
  }
}
