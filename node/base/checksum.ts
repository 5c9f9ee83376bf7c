/** The CRC-32 of the log's records and of the pages of stream segments. */
import { crc32 as zlibCrc32 } from 'node:zlib'
import { crc32 as simdCrc32 } from '@node-rs/crc32'

/** Both implementations give the same values. From this size on, the addon is 1.7 to 3 times as fast as zlib. */
const SIMD_BYTES_MIN = 2_048

export function crc32(bytes: Uint8Array, seed = 0): number {
  return bytes.length < SIMD_BYTES_MIN ? zlibCrc32(bytes, seed) : simdCrc32(bytes, seed)
}
