/**
 * Messages whose body is bytes (message.ts), for doors that pass on many of them each second. They are written and read
 * here without a step for each value.
 */
import { HAS_PROPERTIES, PROPERTIES_AT } from './layout.ts'

/** A MessagePack map with a 16-bit size, whose first key is `amqp`. */
const MAP = 0xde
const MAP_HEADER_BYTES = 3
const KEY = [0xa4, 0x61, 0x6d, 0x71, 0x70]

/** `properties` come from `encodeProperties` of message.ts. `allocate` returns new bytes, whatever is in them. */
export function encodeBytes<B extends Uint8Array>(
  properties: Uint8Array,
  body: Uint8Array,
  allocate: (length: number) => B,
): B {
  const { length } = body
  const sizeBytes = length < 0x100 ? 1 : length < 0x10000 ? 2 : 4
  let at = PROPERTIES_AT + properties.length
  const message = allocate(at + 1 + sizeBytes + length)
  message[0] = HAS_PROPERTIES
  for (let i = 0; i < 4; i++) message[1 + i] = properties.length >>> (8 * i)
  message.set(properties, PROPERTIES_AT)
  message[at++] = sizeBytes === 1 ? 0xc4 : sizeBytes === 2 ? 0xc5 : 0xc6
  for (let i = sizeBytes - 1; i >= 0; i--) message[at++] = length >>> (8 * i)
  message.set(body, at)
  return message
}

/** Returns the property `amqp` and the body. Undefined unless `amqp` is the first property and the body is bytes. */
export function amqpPartsOf(message: Uint8Array): { readonly amqp: Uint8Array; readonly body: Uint8Array } | undefined {
  if ((message[0]! & HAS_PROPERTIES) === 0 || message[PROPERTIES_AT] !== MAP) return undefined
  const keyAt = PROPERTIES_AT + MAP_HEADER_BYTES
  for (let i = 0; i < KEY.length; i++) if (message[keyAt + i] !== KEY[i]) return undefined
  const bodyAt = PROPERTIES_AT + message[1]! + message[2]! * 2 ** 8 + message[3]! * 2 ** 16 + message[4]! * 2 ** 24
  const amqp = binaryAt(message, keyAt + KEY.length, bodyAt)
  const body = binaryAt(message, bodyAt, message.length)
  return amqp === undefined || body === undefined ? undefined : { amqp, body }
}

/** Returns the bytes at this place if a value of bytes begins there and ends before `end`. */
function binaryAt(message: Uint8Array, at: number, end: number): Uint8Array | undefined {
  const sizeBytes = [1, 2, 4][message[at]! - 0xc4]
  if (sizeBytes === undefined) return undefined
  const first = at + 1 + sizeBytes
  let length = 0
  for (let i = at + 1; i < first; i++) length = length * 0x100 + message[i]!
  return first + length <= end ? message.subarray(first, first + length) : undefined
}
