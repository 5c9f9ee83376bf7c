/**
 * Messages of protocol adapters. The body is bytes. The first property is opaque: its name is the protocol's tag, and
 * its value holds the properties as that protocol encodes them. Such messages are written and read without the
 * MessagePack codec, since adapters forward many of them each second.
 */
import { COUNTS_BODY_ONLY, HAS_PROPERTIES, PROPERTIES_AT } from './layout.ts'

export interface ProtocolParts {
  readonly properties: Uint8Array
  readonly body: Uint8Array
}

/** A MessagePack map with a 16-bit size. */
const MAP = 0xde
const MAP_HEADER_BYTES = 3
/** The first byte of a MessagePack string below 32 bytes is this plus its length. */
const SHORT_STRING = 0xa0

/**
 * Encodes a message whose body is bytes. `properties` come from `encodeProperties` of message.ts. `allocate` may return
 * uninitialized bytes.
 */
export function encodeBytes<B extends Uint8Array>(
  properties: Uint8Array,
  body: Uint8Array,
  allocate: (length: number) => B,
): B {
  const { length } = body
  const sizeBytes = length < 0x100 ? 1 : length < 0x10000 ? 2 : 4
  let at = PROPERTIES_AT + properties.length
  const message = allocate(at + 1 + sizeBytes + length)
  message[0] = HAS_PROPERTIES | COUNTS_BODY_ONLY
  for (let i = 0; i < 4; i++) message[1 + i] = properties.length >>> (8 * i)
  message.set(properties, PROPERTIES_AT)
  message[at++] = sizeBytes === 1 ? 0xc4 : sizeBytes === 2 ? 0xc5 : 0xc6
  for (let i = sizeBytes - 1; i >= 0; i--) message[at++] = length >>> (8 * i)
  message.set(body, at)
  return message
}

/**
 * Returns the parts of a message that a protocol's adapter has encoded. Returns undefined unless the name of the first
 * property equals `protocol` (ASCII, below 32 characters) and the body is bytes.
 */
export function protocolPartsOf(protocol: string, message: Uint8Array): ProtocolParts | undefined {
  if ((message[0]! & HAS_PROPERTIES) === 0 || message[PROPERTIES_AT] !== MAP) return undefined
  let at = PROPERTIES_AT + MAP_HEADER_BYTES
  if (message[at++] !== SHORT_STRING + protocol.length) return undefined
  for (let i = 0; i < protocol.length; i++) if (message[at++] !== protocol.charCodeAt(i)) return undefined
  const bodyAt = bodyOffsetOf(message)
  const properties = binaryAt(message, at, bodyAt)
  const body = binaryAt(message, bodyAt, message.length)
  return properties === undefined || body === undefined ? undefined : { properties, body }
}

/**
 * The size that counts toward `maxBytes`: that of the body if the flags say so and it is bytes, else the whole message.
 */
export function countedSizeOf(message: Uint8Array): number {
  const flags = HAS_PROPERTIES | COUNTS_BODY_ONLY
  if ((message[0]! & flags) !== flags) return message.length
  return (binaryAt(message, bodyOffsetOf(message), message.length) ?? message).length
}

/**
 * The size that counts toward `maxBytes` in machine version 4, which knew one protocol by name and ignored the flag
 * `COUNTS_BODY_ONLY`.
 */
export function countedSizeInVersion4(message: Uint8Array): number {
  return (protocolPartsOf('amqp', message)?.body ?? message).length
}

/** Returns the offset at which a message's body begins, or NaN if the message is too short to have properties. */
function bodyOffsetOf(message: Uint8Array): number {
  return PROPERTIES_AT + message[1]! + message[2]! * 2 ** 8 + message[3]! * 2 ** 16 + message[4]! * 2 ** 24
}

/** Returns the bytes of the MessagePack binary value at `at`, if there is one that ends by `end`. */
function binaryAt(message: Uint8Array, at: number, end: number): Uint8Array | undefined {
  const sizeBytes = [1, 2, 4][message[at]! - 0xc4]
  if (sizeBytes === undefined) return undefined
  const first = at + 1 + sizeBytes
  let length = 0
  for (let i = at + 1; i < first; i++) length = length * 0x100 + message[i]!
  return first + length <= end ? message.subarray(first, first + length) : undefined
}
