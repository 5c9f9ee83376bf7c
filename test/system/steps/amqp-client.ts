/** An AMQP client with one channel in confirm mode, for a simulated socket. It uses no timers. */
import { on } from 'node:events'
import type { Socket } from 'node:net'
import { CommandReader } from '../../../node/adapters/amqp/codec/command-reader.ts'
import { FrameReader, FrameType } from '../../../node/adapters/amqp/codec/frame-reader.ts'
import { FrameWriter } from '../../../node/adapters/amqp/codec/frame-writer.ts'
import type { Content, MethodName, Methods } from '../../../node/adapters/amqp/codec/types.ts'
import { header } from '../../adapters/amqp/raw-client.ts'

const FRAME_MAX = 128 * 1024

export class AmqpClient {
  readonly #socket: Socket
  readonly #methods: AsyncIterator<unknown[]>

  constructor(socket: Socket) {
    this.#socket = socket
    this.#methods = on(socket, 'method')
    const commands = new CommandReader(FRAME_MAX, (method) => void socket.emit('method', method))
    const frames = new FrameReader(FRAME_MAX, (type, _, payload) => {
      if (type !== FrameType.heartbeat) commands.read(type, payload)
      return true
    })
    socket.on('data', (chunk: Buffer) => frames.push(chunk))
  }

  async open(): Promise<this> {
    this.#socket.write(header)
    await this.next('connection.start')
    const login = { mechanism: 'PLAIN', response: Buffer.from('\0guest\0guest') }
    this.send('connection.start-ok', { ...login, clientProperties: {}, locale: 'en_US' })
    await this.next('connection.tune')
    this.send('connection.tune-ok', { channelMax: 1, frameMax: FRAME_MAX })
    await this.call('connection.open', { virtualHost: '/' })
    await this.call('channel.open')
    await this.call('confirm.select')
    return this
  }

  /** Fields that are left out are zero, false or empty. */
  send<N extends MethodName>(name: N, fields: Partial<Methods[N]> = {}, content?: Content): void {
    const writer = new FrameWriter(FRAME_MAX)
    writer.method(name.startsWith('connection.') ? 0 : 1, { ...EMPTY, ...fields, name } as never, content)
    this.#socket.write(Buffer.concat(writer.take()))
  }

  /** Resolves with the next method, which must be this one. */
  async next<N extends MethodName>(name: N): Promise<Methods[N]> {
    const [method] = (await this.#methods.next()).value
    if (method.name !== name) throw new Error(`expected ${name}, got ${JSON.stringify(method)}`)
    return method
  }

  async call<N extends MethodName>(name: N, fields: Partial<Methods[N]> = {}): Promise<void> {
    this.send(name, fields)
    await this.next(`${name}-ok` as MethodName)
  }

  /** Resolves with the confirm. */
  async publish(routingKey: string, exchange = ''): Promise<void> {
    this.send('basic.publish', { exchange, routingKey }, { properties: Buffer.alloc(2), body: Buffer.from('x') })
    await this.next('basic.ack')
  }
}

const EMPTY = {
  arguments: {},
  classId: 0,
  consumerTag: '',
  heartbeat: 0,
  methodId: 0,
  prefetchSize: 0,
  replyCode: 0,
  replyText: '',
}
