/**
 * The bytes of one message: `u8 flags, [u32 length, properties], body`. Body and properties are MessagePack, as
 * wire/values/value-writer.ts writes it. Only publishers and consumers read them, except for the headers of dead
 * letters (header-reader.ts).
 */
import { viewOf } from '../frame.ts'
import { limits } from '../limits.ts'
import { readValue } from '../values/value-reader.ts'
import { ValueWriter } from '../values/value-writer.ts'
import { HAS_PROPERTIES, PROPERTIES_AT } from './layout.ts'

/** Headers of a message. Their values are of any kind that a body can have. */
// biome-ignore lint/suspicious/noExplicitAny: programs of the first release read headers as strings, without a check
export type Headers = Readonly<Record<string, any>>

export interface MessageProperties {
  readonly headers?: Headers
  readonly correlationId?: string
  readonly replyTo?: string
  /** The MIME type of a body that is bytes. The consumer decodes some types (content-type.ts). */
  readonly contentType?: string
  /** The due time of the schedule's run that has published the message. Wall clock, milliseconds. */
  readonly scheduledFor?: number
  /** The number of a parent job's children. It shows that the job had children even after its flow is gone. */
  readonly childCount?: number
}

/**
 * The writer that is reused between messages. It is undefined while in use. So if an application's getter or toJSON
 * encodes another message meanwhile, that nested call gets a new writer.
 */
let idleWriter: ValueWriter | undefined

/**
 * Encodes a body and its properties as the bytes of a message. Throws MeshError Validation, which names the path of a
 * value that cannot be sent, or PayloadTooLarge. The result may share its buffer with other messages.
 */
export function encodeMessage(
  body: unknown,
  properties: MessageProperties | undefined,
  bytesMax: number = limits.messageBytesMax,
): Uint8Array {
  const writer = idleWriter ?? new ValueWriter()
  idleWriter = undefined
  try {
    if (properties === undefined) {
      const message = writer.write(body, 'body', 1, bytesMax)
      message[0] = 0
      return message
    }
    const encodedProperties = writer.write(properties, 'options', PROPERTIES_AT, bytesMax)
    const message = writer.write(body, 'body', encodedProperties.length, bytesMax)
    message.set(encodedProperties)
    message[0] = HAS_PROPERTIES
    viewOf(message).setUint32(1, encodedProperties.length - PROPERTIES_AT, true)
    return message
  } finally {
    idleWriter = writer
  }
}

/** Encodes a message's properties without a body, for raw-message.ts. Throws the same errors as `encodeMessage`. */
export function encodeProperties(properties: MessageProperties): Uint8Array {
  const writer = idleWriter ?? new ValueWriter()
  idleWriter = undefined
  try {
    return writer.write(properties, 'options', 0, limits.messageBytesMax)
  } finally {
    idleWriter = writer
  }
}

/**
 * Builds a message from a body that is already encoded, as `decodeMessage` returns it, and from new properties. Throws
 * MeshError Validation or PayloadTooLarge if the properties cannot be encoded.
 */
export function withProperties(body: Uint8Array, properties: MessageProperties): Uint8Array {
  const encoded = encodeProperties(properties)
  const message = new Uint8Array(PROPERTIES_AT + encoded.length + body.length)
  message[0] = HAS_PROPERTIES
  viewOf(message).setUint32(1, encoded.length, true)
  message.set(encoded, PROPERTIES_AT)
  message.set(body, PROPERTIES_AT + encoded.length)
  return message
}

/** Returns the body, still encoded, and the properties. Throws if the bytes are not a message. */
export function decodeMessage(message: Uint8Array): { body: Uint8Array; properties: MessageProperties | undefined } {
  if (message.length === 0) throw new RangeError('the message is empty')
  if ((message[0]! & HAS_PROPERTIES) === 0) return { body: message.subarray(1), properties: undefined }
  if (message.length < PROPERTIES_AT) throw new RangeError('the message is cut short')
  const bodyAt = PROPERTIES_AT + viewOf(message).getUint32(1, true)
  if (bodyAt > message.length) throw new RangeError('the message is cut short')
  return { properties: readProperties(message.subarray(PROPERTIES_AT, bodyAt)), body: message.subarray(bodyAt) }
}

/** Decodes a body. Throws if the bytes are not a value. Byte arrays in the result are views of the input. */
export function decodeBody(body: Uint8Array): unknown {
  return readValue(body)
}

/**
 * Decodes the properties of a message, and tolerates those of release 0.1.0, which sent the options of a call as its
 * caller gave them. `publish(topic, body, tenant && { headers })` could send null, false, 0 or an empty string as
 * properties, and headers could be any value. Such a message must still reach its consumer.
 */
function readProperties(bytes: Uint8Array): MessageProperties | undefined {
  const properties = readValue(bytes)
  if (!properties) return undefined
  if (!isFields(properties)) throw new RangeError('the properties are not an object')
  return properties
}

function isFields(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
