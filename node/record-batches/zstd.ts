/** Reads the headers of Zstandard frames, which say how much memory their decompression takes. */
import type { ByteReader } from './bytes.ts'

const ZSTD_MAGIC = 0xfd2fb528
const BLOCK_BYTES_MAX = 128 * 1024

export interface ZstdFrame {
  /** The decompressed size if the frame states it, and otherwise an upper bound. */
  readonly bytesMax: number
  /** The memory that a streaming decoder needs for the frame. */
  readonly windowBytes: number
}

/** Reads the headers of one Zstandard frame and of its blocks, and skips their contents. */
export function readZstdFrame(from: ByteReader): ZstdFrame {
  const number = (size: number) => from.take(size).reduceRight((sum, byte) => 256 * sum + byte, 0)
  if (number(4) !== ZSTD_MAGIC) throw new Error('it is no Zstandard frame')
  const flags = number(1)
  const isOneSegment = (flags & 0x20) !== 0
  const window = isOneSegment ? 0 : number(1)
  // Skip the id of a dictionary.
  from.skip([0, 1, 2, 4][flags & 3]!)
  const sizeBytes = [Number(isOneSegment), 2, 4, 8][flags >> 6]!
  // In a zstd header, a content size of two bytes is stored as the size minus 256.
  const contentBytes = number(sizeBytes) + (sizeBytes === 2 ? 256 : 0)
  let blocks = 0
  for (let isLast = false; !isLast; blocks++) {
    const header = number(3)
    const isRepeatedByte = ((header >> 1) & 3) === 1
    from.skip(isRepeatedByte ? 1 : header >> 3)
    isLast = (header & 1) === 1
  }
  from.skip(flags & 4)
  return {
    bytesMax: sizeBytes > 0 ? contentBytes : blocks * BLOCK_BYTES_MAX,
    windowBytes: isOneSegment ? contentBytes : 2 ** (10 + (window >> 3)) * (1 + (window & 7) / 8),
  }
}
