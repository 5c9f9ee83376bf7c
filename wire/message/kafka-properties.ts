/**
 * The message property `kafka`, which keeps what a message has no exact field for:
 *
 *     u8 flags | f64 timestamp | varint length and bytes of the key, if flagged | the headers as the record had them
 */
import { viewOf } from '../frame.ts'
import { VarintReader } from './varint-reader.ts'

const decoder = new TextDecoder()
const NO_TIMESTAMP = -1

/** Flag: the record's timestamp is its storage time. The timestamp in the property `kafka` is ignored. */
export const HAS_APPEND_TIME = 1
export const HAS_KEY_BYTES = 2
export const HAS_HEADERS = 4
export const FIXED_BYTES = 9

/** What a Kafka producer has sent, as far as the other fields of a message cannot hold it. */
export interface KafkaFields {
  /** The record's timestamp, which its producer may have set. Absent if the record has none. */
  readonly timestamp?: Date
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
  const from = new VarintReader(property.subarray(FIXED_BYTES))
  try {
    const key = flags & HAS_KEY_BYTES ? from.field() : null
    const headers: [string, Uint8Array | null][] = []
    for (let left = flags & HAS_HEADERS ? from.varint() : 0; left > 0; left--)
      headers.push([decoder.decode(from.field() ?? undefined), from.field()])
    if (from.left > 0 || Number.isNaN(timestamp.getTime())) return undefined
    return { ...(timestamp.getTime() !== NO_TIMESTAMP && { timestamp }), ...(key && { key }), headers }
  } catch {
    return undefined
  }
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
