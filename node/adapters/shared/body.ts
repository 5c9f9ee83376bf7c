/** Converts a message from an SDK client into the form that clients of other protocols need: a body of bytes. */
import { decodeBody, decodeMessage, type MessageProperties } from '../../../wire/message/message.ts'
import { jsonOf } from './json.ts'
import { largeJsonOf } from './large-json.ts'

export interface ConvertedMessage {
  /** Bytes stay as they are, a string becomes UTF-8, and any other value becomes JSON. */
  readonly body: Uint8Array
  /** The content type that follows from the conversion. Undefined for bytes, whose type only the publisher knows. */
  readonly bodyType: string | undefined
  /** The message's properties, such as its headers, as the publisher set them. */
  readonly properties: MessageProperties
}

/** Never throws: a message that cannot be decoded yields its encoded bytes and no properties. */
export function convertMessage(message: Uint8Array): ConvertedMessage {
  let encoded = message
  try {
    const { body, properties = {} } = decodeMessage(message)
    encoded = body
    const json = largeJsonOf(body)
    if (json !== undefined) return { body: json, bodyType: 'application/json', properties }
    const value = decodeBody(body)
    if (value instanceof Uint8Array) return { body: value, bodyType: undefined, properties }
    if (typeof value === 'string') return { body: Buffer.from(value), bodyType: 'text/plain', properties }
    return { body: Buffer.from(jsonOf(value)), bodyType: 'application/json', properties }
  } catch {
    return { body: encoded, bodyType: undefined, properties: {} }
  }
}
