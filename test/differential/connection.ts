/** An AMQP connection that sends methods without waiting for replies. The methods of one turn leave in one write. */
import { connect, type Socket } from 'node:net'
import { CommandReader } from '../../node/adapters/amqp/codec/command-reader.ts'
import { FrameReader, FrameType } from '../../node/adapters/amqp/codec/frame-reader.ts'
import { FrameWriter } from '../../node/adapters/amqp/codec/frame-writer.ts'
import type { Content, Method } from '../../node/adapters/amqp/codec/types.ts'

const FRAME_MAX = 128 * 1024

export interface Broker {
  readonly port: number
  readonly virtualHost: string
  /** A reply that takes longer counts as missing, milliseconds. */
  readonly hangMs: number
}

export type Receiver = (method: Method, content: Content | undefined) => void

/** The broker has not done what the client waits for. */
export class Hang extends Error {}

export class Connection {
  readonly broker: Broker
  readonly socket: Socket
  /** How the broker has ended the connection: `close-ok`, or its error. */
  result: string | undefined
  #isOpen = false
  #isClosed = false
  /** The client has sent its last frame. */
  #isFinished = false
  #lastChannel = 0
  readonly #writer = new FrameWriter(FRAME_MAX)
  readonly #readers = new Map<number, CommandReader>()
  readonly #waiting = new Set<() => void>()

  private constructor(broker: Broker) {
    this.broker = broker
    this.socket = connect({ port: broker.port, host: '127.0.0.1', noDelay: true })
    this.#readers.set(0, new CommandReader(0, (method) => this.#receive(method)))
    const frames = new FrameReader(FRAME_MAX, (type, channel, payload) => {
      if (type !== FrameType.heartbeat) this.#readers.get(channel)!.read(type, payload)
      return true
    })
    this.socket.on('error', () => {})
    this.socket.on('data', (chunk: Buffer) => {
      frames.push(chunk)
      for (const check of this.#waiting) check()
    })
    this.socket.on('close', () => {
      this.#isClosed = true
      for (const check of this.#waiting) check()
    })
    this.socket.write('AMQP\x00\x00\x09\x01')
  }

  static async open(broker: Broker): Promise<Connection> {
    const connection = new Connection(broker)
    await connection.until('connection.open-ok', () => connection.#isOpen)
    return connection
  }

  /** Returns the number of a new channel, which the caller opens. */
  addChannel(receiver: Receiver): number {
    this.#readers.set(++this.#lastChannel, new CommandReader(Number.POSITIVE_INFINITY, receiver))
    return this.#lastChannel
  }

  send(channel: number, method: Method, content?: Content): void {
    if (this.#isFinished) return
    if (this.#writer.size === 0) queueMicrotask(() => this.flush())
    this.#writer.method(channel, method, content)
  }

  /** Writes the buffered frames, without their last `cutBytes`. */
  flush(cutBytes = 0): void {
    const bytes = Buffer.concat(this.#writer.take())
    if (bytes.length > 0) this.socket.write(bytes.subarray(0, bytes.length - cutBytes))
  }

  /** Like `flush`, but nothing is sent afterwards. */
  finish(cutBytes = 0): void {
    this.flush(cutBytes)
    this.#isFinished = true
  }

  async close(): Promise<void> {
    this.send(0, { name: 'connection.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
    this.finish()
    await this.closed()
  }

  closed(): Promise<void> {
    return this.until('the end of the connection', () => this.#isClosed)
  }

  /** Rejects with Hang if the connection ends first. */
  until(what: string, condition: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = () => {
        clearTimeout(timer)
        this.#waiting.delete(check)
        if (condition()) resolve()
        else reject(new Hang(`the client waits in vain for ${what} (connection: ${this.result ?? 'no error'})`))
      }
      const check = () => void ((this.#isClosed || condition()) && end())
      const timer = setTimeout(end, this.broker.hangMs)
      this.#waiting.add(check)
      check()
    })
  }

  #receive(method: Method): void {
    if (method.name === 'connection.start') {
      const clientProperties = { capabilities: { consumer_cancel_notify: true } }
      const login = { mechanism: 'PLAIN', response: Buffer.from('\0guest\0guest'), locale: 'en_US' }
      this.send(0, { name: 'connection.start-ok', clientProperties, ...login })
    } else if (method.name === 'connection.tune') {
      this.send(0, { name: 'connection.tune-ok', channelMax: 2047, frameMax: FRAME_MAX, heartbeat: 0 })
      this.send(0, { name: 'connection.open', virtualHost: this.broker.virtualHost })
    } else if (method.name === 'connection.open-ok') this.#isOpen = true
    else if (method.name === 'connection.close') {
      this.result = errorOf(method)
      this.send(0, { name: 'connection.close-ok' })
      this.finish()
      this.socket.end()
    } else if (method.name === 'connection.close-ok') {
      this.result ??= 'close-ok'
      this.socket.end()
    }
  }
}

/** The text is not compared: programs go by the code. */
export function errorOf(close: Extract<Method, { name: 'channel.close' | 'connection.close' }>): string {
  return `${close.name} ${close.replyCode} at method ${close.classId}.${close.methodId}`
}
