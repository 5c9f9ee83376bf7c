/**
 * Decodes stored batches (ADR 43) for readers that need single messages. A stored batch is a Kafka record batch that a
 * stream holds as its producer sent it, possibly compressed. Its messages are the same, byte for byte, as if the
 * adapter had converted the records on arrival.
 */
import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { ByteReader, ByteWriter } from './bytes.ts'
import { decompress } from './compression.ts'
import { BATCH_HEADER_BYTES, codecOf, Field, type ProducedRecord, readRecord } from './format.ts'
import { MESSAGE_BYTES, writeMessage } from './message.ts'

/** The most bytes that the cache of decoded batches holds. Readers usually take a batch in several small reads. */
const CACHE_BYTES_MAX = 16 * 1024 * 1024
/** The approximate memory that a cached batch needs besides the contents of its buffers. */
const OVERHEAD_BYTES = 1024

export interface DecodedMessage {
  readonly message: Uint8Array
  readonly key: string | undefined
}

/** A decompressed batch. Each record is converted to a message only when it is asked for. */
export class DecodedBatch {
  /** The approximate memory that this object holds. */
  readonly bytes: number
  /** A copy of the stored batch, since a view would keep a whole log entry or many segment pages in memory. */
  readonly #batch: Buffer
  readonly #records: ByteReader
  /** The position of each record in the decompressed bytes. */
  readonly #starts: Uint32Array
  readonly #firstTimestampMs: number

  constructor(stored: Uint8Array) {
    const batch = Buffer.allocUnsafeSlow(stored.length)
    batch.set(stored)
    const records = new ByteReader(decompress(codecOf(batch), batch.subarray(BATCH_HEADER_BYTES)))
    const length = Math.min(batch.readInt32BE(Field.count), limits.batchMessagesMax)
    this.#starts = Uint32Array.from({ length }, () => {
      const start = records.at
      records.skip(records.varint())
      return start
    })
    this.#batch = batch
    this.#records = records
    this.#firstTimestampMs = Number(batch.readBigInt64BE(Field.firstTimestamp))
    // The decompressed records may be a view of a larger buffer, all of which stays in memory.
    const { buffer } = records.bytes
    this.bytes =
      OVERHEAD_BYTES + batch.length + (buffer === batch.buffer ? 0 : buffer.byteLength) + this.#starts.byteLength
  }

  isOf(stored: Uint8Array): boolean {
    return this.#batch.equals(stored)
  }

  /** The number of records. A batch that the cleaner has rewritten has more offsets than records. */
  get count(): number {
    return this.#starts.length
  }

  offsetDelta(number: number): number {
    const from = this.#records
    from.at = this.#starts[number]!
    // Skip the record's size, attributes and timestamp to reach its offset delta.
    from.varint()
    from.skip(1)
    from.varint()
    return from.varint()
  }

  record(number: number): ProducedRecord {
    this.#records.at = this.#starts[number]!
    return readRecord(this.#records, this.#firstTimestampMs, false)
  }

  encoded(first: number, end: number): Buffer {
    return this.#records.bytes.subarray(this.#starts[first], this.#starts[end])
  }

  /** The message shares no memory with the batch. */
  message(number: number): DecodedMessage {
    const from = this.#records
    const start = this.#starts[number]!
    from.at = start
    const record = readRecord(from, this.#firstTimestampMs, false)
    const out = new ByteWriter(MESSAGE_BYTES + from.at - start)
    const key = writeMessage(out, record)
    return { message: out.written, key }
  }
}

/**
 * An LRU cache of decoded batches, keyed by checksum. On a hit, the cached bytes are compared with the requested batch.
 * So the cache needs no invalidation, and all nodes in a process can share it.
 */
const cache = new Map<number, DecodedBatch>()
let cachedBytes = 0

/**
 * Decodes a stored batch, or finds it in the cache. The batch was validated before it was stored, and has been
 * protected by checksums since. So a failure is a fault of this node, such as a missing library, and does not mean that
 * the messages are lost. It throws MeshError Overloaded, which makes readers try again.
 */
export function decodeBatch(stored: Uint8Array): DecodedBatch {
  try {
    const checksum = new DataView(stored.buffer, stored.byteOffset, stored.length).getInt32(Field.checksum)
    const cached = cache.get(checksum)
    const decoded = cached?.isOf(stored) ? cached : new DecodedBatch(stored)
    forget(checksum)
    cache.set(checksum, decoded)
    cachedBytes += decoded.bytes
    while (cachedBytes > CACHE_BYTES_MAX) forget(cache.keys().next().value!)
    return decoded
  } catch (cause) {
    throw new MeshError('Overloaded', `this node cannot decode a stored Kafka batch: ${errorText(cause)}`, { cause })
  }
}

function forget(checksum: number): void {
  cachedBytes -= cache.get(checksum)?.bytes ?? 0
  cache.delete(checksum)
}
