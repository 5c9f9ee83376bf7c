/**
 * Converts routing keys between AMQP and the cluster. UTF-8 is unchanged; other bytes are escaped (codec/byte-text.ts).
 */
import { limits } from '../../../../wire/limits.ts'
import { bytesOfText, escapeByte, hasEscapes, textOfBytes } from '../codec/byte-text.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Value } from '../codec/types.ts'

/** Escapes NUL for the cluster. Throws AmqpError 406 if the escapes make the key too long. */
export function encodeKey(key: string): string {
  const encoded = key.includes('\0') ? key.replaceAll('\0', escapeByte(0)) : key
  if (!hasEscapes(encoded) || Buffer.byteLength(encoded) <= limits.nameBytesMax) return encoded
  const rule = 'NUL and each byte that is not UTF-8 count as four'
  throw new AmqpError(406, `the routing key is longer than ${limits.nameBytesMax} bytes, since ${rule}`)
}

/** Returns the keys in the header `CC` or `BCC`. Values of other types are ignored, as RabbitMQ does. */
export function keysOfList(values: readonly Value[]): string[] {
  // Only strings count as routing keys, and byte arrays do not. The decoder returns an AMQP string as bytes only if it
  // is invalid UTF-8, so bytes that are valid UTF-8 must have been sent as a byte array.
  return values.flatMap((value) => {
    const key = keyOfValue(value)
    return typeof key === 'string' && (key === value || hasEscapes(key)) ? [key] : []
  })
}

/**
 * Converts a routing key in a field table to the cluster's form. A key that is not UTF-8 was decoded as bytes, and
 * becomes an escaped string. Other values are returned unchanged.
 */
export function keyOfValue(value: Value): Value {
  // An overlong key is cut to one byte above the limit, which is enough for the later length check to fail.
  return value instanceof Uint8Array ? textOfBytes(value.subarray(0, limits.nameBytesMax + 1)) : value
}

export function valueOfKey(key: string): string | Uint8Array {
  return hasEscapes(key) ? bytesOfText(key) : key
}
