/** A frame-level AMQP client, so that tests can send frames that no library sends. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { CommandReader } from '../../../node/adapters/amqp/codec/command-reader.ts'
import { FRAME_OVERHEAD_BYTES, FrameReader, FrameType } from '../../../node/adapters/amqp/codec/frame-reader.ts'
import { FrameWriter } from '../../../node/adapters/amqp/codec/frame-writer.ts'
import type { Content, Method, MethodName, Methods, Table } from '../../../node/adapters/amqp/codec/types.ts'
import { eventually } from '../../support/eventually.ts'

const FRAME_MAX = 128 * 1024

export const header = Buffer.from('AMQP\x00\x00\x09\x01')

export interface Introduction {
  readonly login?: readonly [mechanism: string, response: string | Uint8Array]
  readonly capabilities?: Table
  readonly frameMax?: number
  readonly channelMax?: number
  /** Seconds. */
  readonly heartbeat?: number
  readonly virtualHost?: string
}

export class RawClient {
  readonly socket: Socket
  /** The received methods that `next` has not returned yet. */
  readonly methods: (Method & { readonly channel: number; readonly content?: Content | undefined })[] = []
  heartbeats = 0
  isClosed = false
  readonly #writer = new FrameWriter(FRAME_MAX)
  readonly #readers = new Map<number, CommandReader>()

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1')
    const frames = new FrameReader(FRAME_MAX, (type, channel, payload) => {
      if (type === FrameType.heartbeat) this.heartbeats++
      else this.#readerOf(channel).read(type, payload)
      return true
    })
    this.socket.on('data', (chunk: Buffer) => frames.push(chunk)).on('error', () => {})
    this.socket.once('close', () => {
      this.isClosed = true
    })
  }

  /** Opens a connection as far as it gets without an error. */
  static async open(port: number, introduction: Introduction = {}): Promise<RawClient> {
    const client = new RawClient(port)
    client.socket.write(header)
    await client.next('connection.start')
    await client.introduce(introduction)
    return client
  }

  async introduce(introduction: Introduction): Promise<void> {
    const { login = ['PLAIN', '\0guest\0guest'], capabilities = {} } = introduction
    const { channelMax = 2047, frameMax = FRAME_MAX, heartbeat = 0, virtualHost = '/' } = introduction
    const clientProperties = { product: 'raw', capabilities: { authentication_failure_close: true, ...capabilities } }
    const [mechanism, response] = [login[0], Buffer.from(login[1])]
    this.send(0, { name: 'connection.start-ok', clientProperties, mechanism, response, locale: 'en_US' })
    if ((await this.#peek()) !== 'connection.tune') return
    await this.next('connection.tune')
    this.send(0, { name: 'connection.tune-ok', channelMax, frameMax, heartbeat })
    this.send(0, { name: 'connection.open', virtualHost })
    if ((await this.#peek()) === 'connection.open-ok') await this.next('connection.open-ok')
  }

  async openChannel(channel: number): Promise<void> {
    this.send(channel, { name: 'channel.open' })
    await this.next('channel.open-ok')
  }

  send(channel: number, method: Method, content?: Content): void {
    this.#writer.method(channel, method, content)
    this.#flush()
  }

  /** Sends a message without its last frame. */
  sendUnfinished(channel: number, method: Method, content: Content): void {
    this.#writer.method(channel, method, content)
    const lastFrame = (content.body.length % (FRAME_MAX - FRAME_OVERHEAD_BYTES)) + FRAME_OVERHEAD_BYTES
    this.socket.write(Buffer.concat(this.#writer.take()).subarray(0, -lastFrame))
  }

  heartbeat(): void {
    this.#writer.heartbeat()
    this.#flush()
  }

  /** Resolves with the next method, which must be this one. */
  async next<N extends MethodName>(
    name: N,
  ): Promise<Methods[N] & { readonly channel: number; readonly content?: Content }> {
    const method = await eventually(() => this.methods.shift(), { what: `the client gets ${name}` })
    if (method.name !== name) throw new Error(`expected ${name}, got ${JSON.stringify(method)}`)
    return method as never
  }

  async closed(): Promise<void> {
    if (!this.isClosed) await once(this.socket, 'close')
  }

  async close(): Promise<void> {
    this.socket.destroy()
    await this.closed()
  }

  /** Resolves with the name of the next method, without removing it. Undefined if the connection ends first. */
  async #peek(): Promise<MethodName | undefined> {
    await eventually(() => this.methods.length > 0 || this.isClosed)
    return this.methods[0]?.name
  }

  #flush(): void {
    for (const part of this.#writer.take()) this.socket.write(part)
  }

  #readerOf(channel: number): CommandReader {
    const known = this.#readers.get(channel)
    if (known !== undefined) return known
    const reader = new CommandReader(Number.POSITIVE_INFINITY, (method, content) => {
      this.methods.push({ ...method, channel, content })
    })
    this.#readers.set(channel, reader)
    return reader
  }
}
