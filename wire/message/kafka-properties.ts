/** The message property `kafka`, whose layout node/record-batches/message.ts describes. */
import { viewOf } from '../frame.ts'

const decoder = new TextDecoder()

/** Flag: the record's timestamp is its storage time. The timestamp in the property `kafka` is ignored. */
export const HAS_APPEND_TIME = 1
export const HAS_KEY_BYTES = 2
export const HAS_HEADERS = 4
export const FIXED_BYTES = 9

/** What a Kafka producer has sent, as far as the other fields of a message cannot hold it. */
export interface KafkaFields {
  /** The record's timestamp, which its producer may have set. */
  readonly timestamp: Date
  /** The record's key, if it is binary, empty or long. The message's `key` is a hash of it then. */
  readonly key?: Uint8Array
  /** All headers in their order, also those whose name repeats. */
  readonly headers: readonly (readonly [name: string, value: Uint8Array | null])[]
  /** True if the record's value is null. A value that is the JSON text `null` may give a null `body` too. */
  readonly isTombstone?: boolean
}

/** Undefined if the property is malformed, since any client can publish one. */
export function kafkaFieldsOf(stored: unknown, storedMs: number): KafkaFields | undefined {
  if (!(stored instanceof Uint8Array) || stored.length < FIXED_BYTES) return undefined
  const property = withCreationTime(stored, storedMs)
  const [flags, timestamp] = [property[0]!, new Date(viewOf(property).getFloat64(1, true))]
  let at = FIXED_BYTES
  const varint = (): number => {
    for (let value = 0, factor = 1; at < property.length; factor *= 128) {
      const byte = property[at++]!
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value % 2 ? -(value + 1) / 2 : value / 2
    }
    at = Number.NaN
    return -1
  }
  const field = (): Uint8Array | null => {
    const length = varint()
    if (length < 0) return null
    at += length
    return property.subarray(at - length, at)
  }
  const key = flags & HAS_KEY_BYTES ? field() : null
  const headers: [string, Uint8Array | null][] = []
  for (let left = flags & HAS_HEADERS ? varint() : 0; left > 0 && at <= property.length; left--)
    headers.push([decoder.decode(field() ?? undefined), field()])
  return at === property.length && !Number.isNaN(timestamp.getTime())
    ? { timestamp, ...(key && { key }), headers }
    : undefined
}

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
