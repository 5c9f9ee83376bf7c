/**
 * Builds the record batches of one partition for a Fetch response: uncompressed ones from single records, and copies of
 * stored batches.
 */
import { crc32c } from '@node-rs/crc32'
import { releaseBuffer, takeBuffer } from '../../../../wire/collections/buffer-pool.ts'
import { ByteWriter, varintSize, writeInt64 } from '../../../record-batches/bytes.ts'
import {
  Attribute,
  BATCH_HEADER_BYTES,
  CHECKSUM_END,
  Field,
  type KafkaRecord,
  MAGIC,
  SIZE_END,
  writeField,
} from '../../../record-batches/format.ts'

const DELTA_MAX = 2 ** 31 - 1
/**
 * The control record that marks a transaction's commit. Its key is version 0 and type 1 (commit), and its value is
 * version 0 and coordinator epoch 0.
 */
const COMMIT = { key: Buffer.of(0, 0, 0, 1), value: Buffer.alloc(6), headers: Buffer.of(0), hasAppendTime: false }

interface OpenBatch {
  readonly at: number
  readonly attributes: number
  readonly firstOffset: number
  readonly firstMs: number
  lastOffset: number
  latestMs: number
  count: number
}

/** The smallest buffer that is taken from meshmq's buffer pool. For smaller buffers, Node's own pool is cheaper. */
const POOLED_BYTES_MIN = 8 * 1024

/** A ByteWriter that takes large buffers from the buffer pool. Growing it invalidates every view of its bytes. */
class PooledWriter extends ByteWriter {
  protected override grow(capacity: number): void {
    if (capacity < POOLED_BYTES_MIN) return super.grow(capacity)
    const { buffer, length } = takeBuffer(Math.max(capacity, 2 * this.bytes.length))
    const larger = Buffer.from(buffer, 0, length)
    this.bytes.copy(larger, 0, 0, this.at)
    releaseBuffer(this.bytes)
    this.bytes = larger
  }
}

export class BatchWriter {
  readonly #out = new PooledWriter(0)
  #batch: OpenBatch | undefined

  get size(): number {
    return this.#out.at
  }

  /** Preallocates `bytes`, which avoids the copies of growing the buffer step by step. */
  expect(bytes: number): void {
    this.#out.at = this.#out.reserve(bytes)
  }

  /** Adds the record, unless all batches together would then exceed `bytesMax`. Offsets must rise, and may have gaps. */
  add(offset: number, record: KafkaRecord, bytesMax: number, attributes = 0): boolean {
    const { key, value, headers, timestampMs, hasAppendTime } = record
    const out = this.#out
    const wanted = attributes + (hasAppendTime ? Attribute.appendTime : 0)
    const open = this.#batch
    // With LogAppendTime, all records of a batch share the batch's timestamp.
    const isAlike = open?.attributes === wanted && (!hasAppendTime || open.firstMs === timestampMs)
    const known = isAlike && offset - open.firstOffset <= DELTA_MAX ? open : undefined
    const [offsetDelta, timeDelta] = [
      offset - (known?.firstOffset ?? offset),
      timestampMs - (known?.firstMs ?? timestampMs),
    ]
    const size = 1 + varintSize(timeDelta) + varintSize(offsetDelta) + sizeOf(key) + sizeOf(value) + headers.length
    if (out.at + (known ? 0 : BATCH_HEADER_BYTES) + varintSize(size) + size > bytesMax) return false
    const batch = known ?? this.#begin(offset, timestampMs, wanted)
    out.varint(size)
    out.byte(0)
    out.varint(timeDelta)
    out.varint(offsetDelta)
    writeField(out, key)
    writeField(out, value)
    out.put(headers)
    batch.lastOffset = offset
    batch.latestMs = Math.max(batch.latestMs, timestampMs)
    batch.count++
    return true
  }

  addStored(offset: number, batch: Uint8Array, bytesMax: number): boolean {
    const out = this.#out
    if (out.at + batch.length > bytesMax) return false
    this.#end()
    out.put(batch)
    // A batch's checksum does not cover its base offset, so the offset can be overwritten in place.
    writeInt64(out.bytes, out.at - batch.length, offset)
    return true
  }

  /** Adds a transaction marker (a control record), which consumers skip. */
  addMarker(offset: number, timestampMs: number): void {
    this.add(offset, { ...COMMIT, timestampMs }, Number.POSITIVE_INFINITY, Attribute.transactional + Attribute.control)
    this.#end()
  }

  /**
   * Adds a batch without records, like those that Kafka's compaction leaves, so that consumers continue after `offset`.
   */
  addEmpty(offset: number, timestampMs: number): void {
    this.#begin(offset, timestampMs, 0)
    this.#end()
  }

  /** Returns all batches in one buffer. The caller may pass it to `releaseBuffer` when it is no longer needed. */
  finish(): Buffer {
    this.#end()
    return this.#out.written
  }

  #begin(firstOffset: number, firstMs: number, attributes: number): OpenBatch {
    this.#end()
    const at = this.#out.reserve(BATCH_HEADER_BYTES)
    this.#batch = { at, attributes, firstOffset, firstMs, lastOffset: firstOffset, latestMs: firstMs, count: 0 }
    return this.#batch
  }

  #end(): void {
    if (this.#batch === undefined) return
    const { at, attributes, firstOffset, firstMs, lastOffset, latestMs, count } = this.#batch
    const bytes = this.#out.bytes.subarray(at, this.#out.at)
    this.#batch = undefined
    // Filling the header with 0xff sets its leader epoch, producer and sequence to -1 (none). A batch of control
    // records must have a producer, so it gets the producer id 0 and the epoch 0.
    bytes.fill(0xff, 0, BATCH_HEADER_BYTES)
    if (attributes & Attribute.control) bytes.fill(0, Field.producer, Field.sequence)
    writeInt64(bytes, 0, firstOffset)
    bytes.writeInt32BE(bytes.length - SIZE_END, Field.size)
    bytes[Field.magic] = MAGIC
    bytes.writeInt16BE(attributes, Field.attributes)
    bytes.writeInt32BE(lastOffset - firstOffset, Field.lastOffsetDelta)
    writeInt64(bytes, Field.firstTimestamp, firstMs)
    writeInt64(bytes, Field.latestTimestamp, latestMs)
    bytes.writeInt32BE(count, Field.count)
    bytes.writeUInt32BE(crc32c(bytes.subarray(CHECKSUM_END)), Field.checksum)
  }
}

function sizeOf(field: Uint8Array | null): number {
  return field === null ? 1 : varintSize(field.length) + field.length
}
