/**
 * Converts routing keys between AMQP and the cluster. UTF-8 is unchanged; other bytes are escaped (codec/byte-text.ts).
 */
import { limits } from '../../../../wire/limits.ts'
import { bytesOfText, escapeByte, hasEscapes, textOfBytes } from '../codec/byte-text.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Value } from '../codec/types.ts'

/**
 * Returns the cluster's form of a key, which must not contain NUL. Throws AmqpError 406 if escapes make it too long.
 */
export function encodeKey(key: string): string {
  const encoded = key.includes('\0') ? key.replaceAll('\0', escapeByte(0)) : key
  if (!hasEscapes(encoded) || Buffer.byteLength(encoded) <= limits.nameBytesMax) return encoded
  const rule = 'NUL and each byte that is not UTF-8 count as four'
  throw new AmqpError(406, `the routing key is longer than ${limits.nameBytesMax} bytes, since ${rule}`)
}

/** Returns the keys in the header `CC` or `BCC`. Values of other types are ignored, as RabbitMQ does. */
export function keysOfList(values: readonly Value[]): string[] {
  // Bytes that are valid UTF-8 must have been sent as a byte array and not as a string, so they are ignored.
  return values.flatMap((value) => {
    const key = keyOfValue(value)
    return typeof key === 'string' && (key === value || hasEscapes(key)) ? [key] : []
  })
}

/**
 * A key in a table is decoded as bytes if it is not UTF-8. Returns it as an escaped string, and other values unchanged.
 */
export function keyOfValue(value: Value): Value {
  // One byte above the limit is enough for the later length check to fail.
  return value instanceof Uint8Array ? textOfBytes(value.subarray(0, limits.nameBytesMax + 1)) : value
}

/** Returns a key as a value of a table. */
export function valueOfKey(key: string): string | Uint8Array {
  return hasEscapes(key) ? bytesOfText(key) : key
}
