/** A framed socket with the AMQP codec. */
import type { Duplex } from 'node:stream'
import type { Clock } from '../shared/adapter.ts'
import { FramedSocket, type FramedSocketOptions } from '../shared/framed-socket.ts'
import { FrameReader, type OnFrame } from './codec/frame-reader.ts'
import { FrameWriter } from './codec/frame-writer.ts'
import type { Content, Method } from './codec/types.ts'

type Frame = Parameters<OnFrame>

export class FrameStream extends FramedSocket<Frame, FrameReader, FrameWriter> {
  constructor(socket: Duplex, frameMax: number, clock: Clock, options: FramedSocketOptions<Frame>) {
    super(socket, clock, (onFrame) => new FrameReader(frameMax, onFrame), new FrameWriter(frameMax), options)
  }

  /** The maximum frame size in both directions, bytes. */
  set frameMax(bytes: number) {
    this.reader.frameMax = bytes
    this.writer.frameMax = bytes
  }

  /** Throws AmqpError, and sends nothing, if the method cannot be encoded. */
  send(channel: number, method: Method, content?: Content): void {
    this.writer.method(channel, method, content)
    this.scheduleFlush()
  }

  heartbeat(): void {
    this.writer.heartbeat()
    this.scheduleFlush()
  }
}
