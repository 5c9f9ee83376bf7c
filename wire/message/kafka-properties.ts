/** The start of the message property `kafka`: `u8 flags | f64 timestamp` (see node/record-batches/message.ts). */
import { viewOf } from '../frame.ts'

/** Flag: the record's timestamp is its storage time. The timestamp in the property `kafka` is ignored. */
export const HAS_APPEND_TIME = 1
export const FIXED_BYTES = 9

/**
 * A record with the flag `HAS_APPEND_TIME` uses its storage time as its timestamp. This function writes that time
 * (`storedMs`) into the property and clears the flag, so that a copy of the record keeps the original timestamp.
 */
export function withCreationTime(property: Uint8Array, storedMs: number): Uint8Array {
  if (property.length < FIXED_BYTES || (property[0]! & HAS_APPEND_TIME) === 0) return property
  const changed = new Uint8Array(property)
  changed[0] = property[0]! & ~HAS_APPEND_TIME
  viewOf(changed).setFloat64(1, Math.floor(storedMs), true)
  return changed
}
