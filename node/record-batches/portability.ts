/**
 * Finds out whether every node and every consumer can decompress the records of a batch. The libraries that a node uses
 * accept data on which other libraries fail, and a consumer cannot get past a stored batch that it cannot read.
 */
import zlib from 'node:zlib'
import { ByteReader } from './bytes.ts'
import { Codec, decompress, INFLATED_BYTES_MAX, readLz4Frame, SNAPPY_FRAMING, snappyBlocksOf } from './compression.ts'
import { readZstdFrame } from './zstd.ts'

/** The start of a gzip member with deflate and without optional fields, and the sizes of its header and trailer. */
const GZIP_START = 0x1f8b0800
const GZIP_HEADER_BYTES = 10
const GZIP_TRAILER_BYTES = 8
/** The two version numbers that follow the magic bytes of Java's snappy framing. */
const SNAPPY_VERSIONS = 0x1_0000_0001n

/** Returns undefined if the records are corrupt, or if some Kafka client might fail on them. */
export function decompressIfPortable(codec: number, bytes: Buffer): Buffer | undefined {
  try {
    if (codec === Codec.gzip) return fromOneGzipMember(bytes)
    if (codec === Codec.zstd && !isOneZstdFrame(bytes)) return undefined
    if (codec === Codec.snappy && !isPlainSnappy(bytes)) return undefined
    if (codec === Codec.lz4 && !isPlainLz4(bytes)) return undefined
    return decompress(codec, bytes)
  } catch {
    return undefined
  }
}

/**
 * Decompresses gzip data only if it is a single gzip stream (a "member" in RFC 1952). Some clients read only the first
 * stream, whereas Node accepts concatenated streams and trailing zeros.
 */
function fromOneGzipMember(bytes: Buffer): Buffer | undefined {
  if (bytes.readUInt32BE(0) !== GZIP_START) return undefined
  const deflated = bytes.subarray(GZIP_HEADER_BYTES, -GZIP_TRAILER_BYTES)
  const result = zlib.inflateRawSync(deflated, { info: true, maxOutputLength: INFLATED_BYTES_MAX })
  const { buffer, engine } = result as unknown as { readonly buffer: Buffer; readonly engine: zlib.Zlib }
  const [checksum, size] = [bytes.readUInt32LE(bytes.length - 8), bytes.readUInt32LE(bytes.length - 4)]
  const isExact = engine.bytesWritten === deflated.length && size === buffer.length && checksum === zlib.crc32(buffer)
  return isExact ? buffer : undefined
}

/** Some libraries, including Node's own, read only the first zstd frame. */
function isOneZstdFrame(bytes: Buffer): boolean {
  const from = new ByteReader(bytes)
  readZstdFrame(from)
  return from.left === 0
}

/**
 * Whether the bytes are exactly one LZ4 frame of independent, non-empty blocks. Kafka's Java client rejects dependent
 * blocks, and other clients reject bytes after the frame. The node's library checks no blocks after an empty one.
 */
function isPlainLz4(bytes: Buffer): boolean {
  const { end, hasIndependentBlocks, hasEmptyBlock } = readLz4Frame(bytes)
  return end === bytes.length && hasIndependentBlocks && !hasEmptyBlock
}

/** Whether the snappy data has no empty block and no unusual version of Java's framing, which some libraries reject. */
function isPlainSnappy(bytes: Buffer): boolean {
  const blocks = snappyBlocksOf(bytes)
  if (blocks[0] !== bytes && bytes.readBigUInt64BE(SNAPPY_FRAMING.length) !== SNAPPY_VERSIONS) return false
  return blocks.every((block) => new ByteReader(block).uvarint() > 0)
}
