/**
 * Assembles the frames of one channel into commands: a method and, for some methods, a message in one header frame and
 * any number of body frames.
 */
import { AmqpError } from './errors.ts'
import { FieldReader } from './field-reader.ts'
import { FrameType } from './frame-reader.ts'
import { hasContent, numbersOf, readMethod } from './methods.ts'
import type { Content, Method } from './types.ts'

const HEADER_BYTES = 12
const nothing = Buffer.alloc(0)

export class CommandReader {
  readonly #bodyBytesMax: number
  readonly #onCommand: (method: Method, content?: Content) => void
  /** The AMQP method, such as `basic.publish`, whose header and body frames are still arriving. */
  #method: Method | undefined
  /** The encoded properties. Undefined until the header frame has arrived. */
  #properties: Uint8Array | undefined
  #body: Uint8Array[] = []
  #bodyBytes = 0
  #missingBytes = 0

  /** A body above `bodyBytesMax` is rejected at its header frame. */
  constructor(bodyBytesMax: number, onCommand: (method: Method, content?: Content) => void) {
    this.#bodyBytesMax = bodyBytesMax
    this.#onCommand = onCommand
  }

  /** The method whose message is incomplete. Errors in the message's frames refer to it. */
  get unfinished(): Method | undefined {
    return this.#method
  }

  get bodyBytes(): number {
    return this.#bodyBytes
  }

  /** Whether a body frame of this size completes its message. */
  isCompletedBy(bytes: number): boolean {
    return bytes >= this.#missingBytes
  }

  reset(): void {
    this.#method = this.#properties = undefined
    this.#body = []
    this.#bodyBytes = 0
  }

  /** Throws AmqpError, and any error of `onCommand`. */
  read(type: number, payload: Uint8Array): void {
    if (type === FrameType.method) this.#readMethod(payload)
    else if (type === FrameType.header) this.#readHeader(payload)
    else if (type === FrameType.body) this.#readBody(payload)
    else if (type === FrameType.heartbeat) throw new AmqpError(505, 'got a heartbeat on a channel')
    else throw new AmqpError(501, `unknown frame type ${type}`)
  }

  #readMethod(payload: Uint8Array): void {
    if (this.#method !== undefined)
      throw new AmqpError(505, `expected the message of ${this.#method.name}, got a method`)
    const method = readMethod(payload)
    if (hasContent(method.name)) this.#method = method
    else this.#onCommand(method)
  }

  #readHeader(payload: Uint8Array): void {
    const method = this.#method
    if (method === undefined || this.#properties !== undefined) {
      throw new AmqpError(505, `expected a ${method === undefined ? 'method' : 'body'}, got the header of a message`)
    }
    const reader = new FieldReader(payload)
    const classId = reader.short()
    if (classId !== numbersOf(method.name).classId) {
      throw new AmqpError(505, `expected the header of ${method.name}, got one of class ${classId}`)
    }
    reader.short()
    const size = reader.longlong()
    if (size > this.#bodyBytesMax) {
      throw new AmqpError(406, `message size ${size} is larger than configured max size ${this.#bodyBytesMax}`)
    }
    this.#properties = payload.subarray(HEADER_BYTES)
    this.#missingBytes = size
    if (size === 0) this.#finish(nothing)
  }

  #readBody(payload: Uint8Array): void {
    if (this.#properties === undefined) {
      throw new AmqpError(505, `expected a ${this.#method === undefined ? 'method' : 'header'}, got a body`)
    }
    this.#missingBytes -= payload.length
    if (this.#missingBytes < 0) throw new AmqpError(505, 'the body is longer than its header says')
    if (this.#missingBytes === 0 && this.#body.length === 0) return this.#finish(payload)
    this.#body.push(payload)
    this.#bodyBytes += payload.length
    if (this.#missingBytes > 0) return
    const body = Buffer.concat(this.#body, this.#bodyBytes)
    this.#finish(body)
  }

  #finish(body: Uint8Array): void {
    const method = this.#method!
    const properties = this.#properties!
    this.reset()
    this.#onCommand(method, { properties, body })
  }
}
