/** The compressions of record batches, as clients write them. */
import { gzipSync } from 'node:zlib'
import { compressFrameSync } from 'lz4-napi'
import { compress } from 'snappyjs'

const framed = (bytes: Buffer) => {
  const blocks = [bytes.subarray(0, 50), bytes.subarray(50)].map((block) => compress(block))
  const sized = blocks.flatMap((block) => [Buffer.of(0, 0, block.length >> 8, block.length), block])
  return Buffer.concat([Buffer.from('\x82SNAPPY\0\0\0\0\x01\0\0\0\x01', 'latin1'), ...sized])
}
/** One frame with one raw block. */
const zstd = (bytes: Buffer) => {
  const block = 8 * bytes.length + 1
  return Buffer.concat([Buffer.of(0x28, 0xb5, 0x2f, 0xfd, 0, 0x38, block, block >> 8, block >> 16), bytes])
}

export const COMPRESSORS: readonly (readonly [name: string, codec: number, compress: (bytes: Buffer) => Uint8Array])[] =
  [
    ['gzip', 1, gzipSync],
    ['snappy', 2, compress],
    ["Java's snappy", 2, framed],
    ['lz4', 3, (bytes) => compressFrameSync(bytes)],
    ['zstd', 4, zstd],
  ]
