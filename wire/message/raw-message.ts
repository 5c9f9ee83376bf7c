/**
 * Messages of protocol adapters. The body is bytes. The first property is opaque: its name is the protocol's tag, and
 * its value holds the properties as that protocol encodes them. Such messages are written and read without the
 * MessagePack codec, since adapters forward many of them each second.
 */
import { binaryAt, binaryTag, headerBytes, stringTag, Tag, writeHeader } from '../values/tokens.ts'
import { COUNTS_BODY_ONLY, HAS_PROPERTIES, IS_UNCHECKED, PROPERTIES_AT } from './layout.ts'

export interface ProtocolParts {
  readonly properties: Uint8Array
  readonly body: Uint8Array
}

/**
 * Encodes a message whose body is bytes. `properties` come from `encodeProperties` of message.ts. `allocate` may return
 * uninitialized bytes.
 */
export function encodeBytes<B extends Uint8Array>(
  properties: Uint8Array,
  body: Uint8Array,
  allocate: (length: number) => B,
): B {
  const tag = binaryTag(body.length)
  const bodyAt = PROPERTIES_AT + properties.length
  const message = allocate(bodyAt + headerBytes(tag) + body.length)
  message[0] = HAS_PROPERTIES | COUNTS_BODY_ONLY
  for (let i = 0; i < 4; i++) message[1 + i] = properties.length >>> (8 * i)
  message.set(properties, PROPERTIES_AT)
  message.set(body, writeHeader(message, bodyAt, tag, body.length))
  return message
}

/**
 * Splits a message that an adapter has encoded into its protocol-specific properties and its body. Returns undefined
 * unless the first property is named `protocol` and the body is bytes. `protocol` must be ASCII, and shorter than 32
 * characters.
 */
export function protocolPartsOf(protocol: string, message: Uint8Array): ProtocolParts | undefined {
  if ((message[0]! & HAS_PROPERTIES) === 0 || message[PROPERTIES_AT] !== Tag.map16) return undefined
  let at = PROPERTIES_AT + headerBytes(Tag.map16)
  if (message[at++] !== stringTag(protocol.length)) return undefined
  for (let i = 0; i < protocol.length; i++) if (message[at++] !== protocol.charCodeAt(i)) return undefined
  const bodyAt = bodyOffsetOf(message)
  const properties = binaryAt(message, at, bodyAt)
  const body = binaryAt(message, bodyAt)
  return properties === undefined || body === undefined ? undefined : { properties, body }
}

/**
 * AMQP's consumers trust the property `user_id`, which only the AMQP port checks. So a node calls this for each message from
 * another source. It sets a flag in place if the message has AMQP's properties, and returns the message.
 */
export function markUnchecked(message: Uint8Array): Uint8Array {
  if (protocolPartsOf('amqp', message) !== undefined) message[0] = message[0]! | IS_UNCHECKED
  return message
}

export function isUnchecked(message: Uint8Array): boolean {
  return (message[0]! & IS_UNCHECKED) !== 0
}

/** A cheap test of the message at offset `at`. If it is false, the message has no AMQP properties. */
export function mayBeAmqp(bytes: Uint8Array, at: number): boolean {
  const nameAt = at + PROPERTIES_AT + headerBytes(Tag.map16)
  return (bytes[at]! & HAS_PROPERTIES) !== 0 && bytes[nameAt] === stringTag('amqp'.length)
}

/**
 * Returns the size of a message that counts toward a queue's `maxBytes`. Only the body counts if it is bytes and the
 * message has the flag `COUNTS_BODY_ONLY`. Otherwise the whole message counts.
 */
export function countedSizeOf(message: Uint8Array): number {
  const flags = HAS_PROPERTIES | COUNTS_BODY_ONLY
  if ((message[0]! & flags) !== flags) return message.length
  return (binaryAt(message, bodyOffsetOf(message)) ?? message).length
}

/**
 * The size of a message that counts toward a queue's `maxBytes` in machine version 4: the body of an AMQP message, and
 * all bytes of any other. That version ignores the flag `COUNTS_BODY_ONLY`.
 */
export function countedSizeInVersion4(message: Uint8Array): number {
  return (protocolPartsOf('amqp', message)?.body ?? message).length
}

/** Returns the offset at which a message's body begins, or NaN if the message is too short to have properties. */
export function bodyOffsetOf(message: Uint8Array): number {
  return PROPERTIES_AT + message[1]! + message[2]! * 2 ** 8 + message[3]! * 2 ** 16 + message[4]! * 2 ** 24
}
