/** The start of the message property `kafka`: `u8 flags | f64 timestamp` (see node/record-batches/message.ts). */
import { viewOf } from '../frame.ts'

/** Flag: the record's timestamp is the time at which its message was stored, and not the one in the property. */
export const HAS_APPEND_TIME = 1
export const FIXED_BYTES = 9

/** Replaces the flag `HAS_APPEND_TIME` by the timestamp `storedMs`, so that copies of the record keep that time. */
export function withCreationTime(property: Uint8Array, storedMs: number): Uint8Array {
  if (property.length < FIXED_BYTES || (property[0]! & HAS_APPEND_TIME) === 0) return property
  const changed = new Uint8Array(property)
  changed[0] = property[0]! & ~HAS_APPEND_TIME
  viewOf(changed).setFloat64(1, Math.floor(storedMs), true)
  return changed
}
