/** Decompresses the records of a batch. Each codec stops before its output exceeds the limit by much. */
import { createRequire } from 'node:module'
import zlib from 'node:zlib'
import type * as Lz4 from 'lz4-napi'
import { uncompress } from 'snappyjs'
import { ByteReader } from './bytes.ts'
import { readZstdFrame } from './zstd.ts'

export const INFLATED_BYTES_MAX = 16 * 1024 * 1024
/** The numbers of the codecs in a batch's attributes, by their names. */
export const Codec = { uncompressed: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 } as const

export class CompressionError extends Error {
  override readonly name = 'CompressionError'
  readonly reason: 'unknownCodec' | 'corrupt' | 'tooLarge'

  constructor(reason: CompressionError['reason'], message: string) {
    super(message)
    this.reason = reason
  }
}

/** The start of the framing that Java's snappy library puts around its blocks. */
export const SNAPPY_FRAMING = Buffer.from('\x82SNAPPY\0', 'latin1')
const LZ4_MAGIC = 0x184d2204
/** The largest window that the streaming decoders of Zstandard accept by default. */
const ZSTD_WINDOW_BYTES_MAX = 2 ** 27
/** Each frame costs a decoder and a buffer, however small it is. Producers usually write one. */
const ZSTD_FRAMES_MAX = 4_096

/** The LZ4 library is a native addon. It is loaded on first use, so that nodes without Kafka clients do not need it. */
let lz4: typeof Lz4 | undefined

const codecs: readonly ((bytes: Buffer) => Buffer)[] = [
  (bytes) => bytes,
  (bytes) => zlib.gunzipSync(bytes, { maxOutputLength: INFLATED_BYTES_MAX }),
  fromSnappy,
  fromLz4,
  fromZstd,
]

/** Throws CompressionError for an unknown codec, corrupt data or too large a result. */
export function decompress(codec: number, bytes: Buffer): Buffer {
  const inflate = codecs[codec]
  if (inflate === undefined) throw new CompressionError('unknownCodec', `there is no compression ${codec}`)
  try {
    return inflate(bytes)
  } catch (error) {
    if (error instanceof CompressionError) throw error
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') throw tooLarge()
    throw corrupt(error)
  }
}

function corrupt(error: unknown): CompressionError {
  return new CompressionError('corrupt', `the batch cannot be decompressed: ${(error as Error).message}`)
}

function tooLarge(): CompressionError {
  return new CompressionError('tooLarge', `the batch has more than ${INFLATED_BYTES_MAX} bytes when it is decompressed`)
}

export function snappyBlocksOf(bytes: Buffer): Buffer[] {
  const blocks: Buffer[] = []
  if (bytes.subarray(0, SNAPPY_FRAMING.length).equals(SNAPPY_FRAMING)) {
    const from = new ByteReader(bytes)
    // Skip the magic bytes of the snappy framing, and the two version numbers that follow them.
    from.skip(SNAPPY_FRAMING.length + 8)
    while (from.left > 0) blocks.push(from.take(from.int(4)))
  } else blocks.push(bytes)
  return blocks
}

function fromSnappy(bytes: Buffer): Buffer {
  const blocks = snappyBlocksOf(bytes)
  if (blocks.reduce((sum, block) => sum + new ByteReader(block).uvarint(), 0) > INFLATED_BYTES_MAX) throw tooLarge()
  // The snappy library would pad a block of the wrong length with zeros, or truncate it, without an error.
  if (!blocks.every(hasStatedLength)) throw new Error('a snappy block does not have the length that it states')
  return Buffer.concat(blocks.map((block) => uncompress(block)))
}

/** Adds up the lengths of a snappy block's elements. The low two bits of an element's tag byte give its type. */
function hasStatedLength(block: Buffer): boolean {
  const from = new ByteReader(block)
  const stated = from.uvarint()
  let [at, length] = [from.at, 0]
  while (at < block.length) {
    const [type, high] = [block[at]! & 3, block[at++]! >> 2]
    if (type === 0) {
      // A long literal has its length in the next one to four bytes.
      const lengthBytes = Math.max(0, high - 59)
      const literalBytes = 1 + (lengthBytes === 0 ? high : block.readUIntLE(at, lengthBytes))
      length += literalBytes
      at += lengthBytes + literalBytes
    } else {
      // A snappy copy element (back-reference) has an offset of one, two or four bytes.
      length += type === 1 ? 4 + (high & 7) : 1 + high
      at += 1 << (type - 1)
    }
  }
  return at === block.length && length === stated
}

interface Lz4Frame {
  readonly end: number
  readonly hasIndependentBlocks: boolean
  readonly hasEmptyBlock: boolean
}

/**
 * The LZ4 library has no output limit, so this computes an upper bound of the output from the frame's block headers,
 * and throws if that is too high. One compressed byte expands to at most 255 bytes.
 */
export function readLz4Frame(bytes: Buffer): Lz4Frame {
  const from = new ByteReader(bytes)
  const word = () => bytes.readUInt32LE(from.skip(4))
  if (word() !== LZ4_MAGIC) throw new Error('it is no LZ4 frame')
  const [flags, blockBytesMax] = [from.int(1), 4 ** (4 + ((from.int(1) >> 4) & 7))]
  const [hasBlockChecksums, hasSize, hasChecksum, hasDictionary] = [0x10, 8, 4, 1].map((bit) => (flags & bit) !== 0)
  if (hasSize && word() + 2 ** 32 * word() > INFLATED_BYTES_MAX) throw tooLarge()
  from.skip(hasDictionary ? 5 : 1)
  let [most, hasEmptyBlock] = [0, false]
  for (let header = word(); header !== 0; header = word()) {
    const size = header % 2 ** 31
    hasEmptyBlock ||= size === 0
    from.skip(size + (hasBlockChecksums ? 4 : 0))
    most += size < header ? size : Math.min(blockBytesMax, 255 * size)
  }
  if (most > INFLATED_BYTES_MAX + blockBytesMax) throw tooLarge()
  return { end: from.at + (hasChecksum ? 4 : 0), hasIndependentBlocks: (flags & 0x20) !== 0, hasEmptyBlock }
}

function fromLz4(bytes: Buffer): Buffer {
  const frame = bytes.subarray(0, readLz4Frame(bytes).end)
  lz4 ??= createRequire(import.meta.url)('lz4-napi') as typeof Lz4
  const inflated = lz4.decompressFrameSync(frame)
  if (inflated.length > INFLATED_BYTES_MAX) throw tooLarge()
  return inflated
}

/** Each frame is decompressed by itself, since Node 26.0 reads only the first one. */
function fromZstd(bytes: Buffer): Buffer {
  const parts: Buffer[] = []
  let leftBytes = INFLATED_BYTES_MAX
  for (const from = new ByteReader(bytes); from.left > 0;) {
    const start = from.at
    const { bytesMax, windowBytes } = readZstdFrame(from)
    if (windowBytes > ZSTD_WINDOW_BYTES_MAX) throw tooLarge()
    if (parts.length === ZSTD_FRAMES_MAX)
      throw new CompressionError('tooLarge', `the batch has more than ${ZSTD_FRAMES_MAX} Zstandard frames`)
    const maxOutputLength = Math.max(1, Math.min(bytesMax, leftBytes))
    try {
      parts.push(zlib.zstdDecompressSync(bytes.subarray(start, from.at), { maxOutputLength }))
    } catch (error) {
      // Assume too much output if the frame's headers allow a size above the limit.
      throw bytesMax > leftBytes ? tooLarge() : corrupt(error)
    }
    leftBytes -= parts.at(-1)!.length
    if (leftBytes < 0) throw tooLarge()
  }
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
}
