/** Encodes methods, messages and heartbeats as frames, and buffers them for one write. */
import { FieldWriter } from './field-writer.ts'
import { fitHeaders } from './fit-headers.ts'
import { FRAME_OVERHEAD_BYTES, FrameType } from './frame-reader.ts'
import { numbersOf, writeMethod } from './methods.ts'
import type { Content, Method } from './types.ts'

const FRAME_END = 0xce
/** Larger bodies are sent without a copy. For smaller ones, a copy is cheaper than another buffer in the write. */
const COPIED_BYTES_MAX = 4 * 1024
/** The initial and smallest size of the write buffer, which is enough for a connection that sends little. */
const BUFFER_BYTES_MIN = 4 * 1024

/** The size of the fields that precede the properties in a content header: class, weight and body size. */
const CONTENT_HEADER_BYTES = 12

export class FrameWriter {
  /** The maximum size of a whole frame, bytes. */
  frameMax: number
  readonly #fields = new FieldWriter(BUFFER_BYTES_MIN)
  #parts: Uint8Array[] = []
  #partBytes = 0

  constructor(frameMax: number) {
    this.frameMax = frameMax
  }

  /** The bytes buffered since the last `take`. */
  get size(): number {
    return this.#partBytes + this.#fields.size
  }

  /** Buffers nothing if it throws, for example for a string that is too long. */
  method(channel: number, method: Method, content?: Content): void {
    const fields = this.#fields
    const before = fields.size
    const propertyBytesMax = this.frameMax - FRAME_OVERHEAD_BYTES - CONTENT_HEADER_BYTES
    const properties = content && fitHeaders(content.properties, propertyBytesMax)
    try {
      const from = this.#begin(FrameType.method, channel)
      writeMethod(fields, method)
      this.#end(from)
    } catch (error) {
      fields.undo(before)
      throw error
    }
    if (content !== undefined) this.#content(channel, numbersOf(method.name).classId, properties!, content.body)
  }

  heartbeat(): void {
    this.#end(this.#begin(FrameType.heartbeat, 0))
  }

  take(): readonly Uint8Array[] {
    this.#cut()
    const parts = this.#parts
    this.#parts = []
    this.#partBytes = 0
    return parts
  }

  #content(channel: number, classId: number, properties: Uint8Array, body: Uint8Array): void {
    const fields = this.#fields
    const from = this.#begin(FrameType.header, channel)
    fields.short(classId)
    fields.short(0)
    fields.longlong(body.length)
    fields.bytes(properties)
    this.#end(from)
    const payloadMax = this.frameMax - FRAME_OVERHEAD_BYTES
    for (let at = 0; at < body.length; at += payloadMax) {
      const payload = body.length <= payloadMax ? body : body.subarray(at, at + payloadMax)
      this.#body(channel, payload)
    }
  }

  #body(channel: number, payload: Uint8Array): void {
    const fields = this.#fields
    fields.octet(FrameType.body)
    fields.short(channel)
    fields.long(payload.length)
    if (payload.length <= COPIED_BYTES_MAX) fields.bytes(payload)
    else {
      this.#cut()
      this.#parts.push(payload)
      this.#partBytes += payload.length
    }
    fields.octet(FRAME_END)
  }

  /** Returns the payload's offset, from which `#end` computes the frame's size. */
  #begin(type: number, channel: number): number {
    const fields = this.#fields
    fields.octet(type)
    fields.short(channel)
    fields.long(0)
    return fields.size
  }

  #end(from: number): void {
    this.#fields.patchLong(from)
    this.#fields.octet(FRAME_END)
  }

  /**
   * Moves the bytes encoded so far to the list of output buffers, so that a large body can follow them without a copy.
   */
  #cut(): void {
    if (this.#fields.size === 0) return
    const part = this.#fields.take()
    this.#parts.push(part)
    this.#partBytes += part.length
  }
}
