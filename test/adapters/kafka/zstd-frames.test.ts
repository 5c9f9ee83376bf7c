/** Batches of several Zstandard frames. CI also runs this file on the oldest Node, which reads only one at a time. */
import { zstdCompressSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { Codec, decompress, INFLATED_BYTES_MAX } from '../../../node/record-batches/compression.ts'

const read = (...frames: Buffer[]) => decompress(Codec.zstd, Buffer.concat(frames))

it('reads all frames of a batch', () => {
  expect(String(read(...['first ', '', 'second'].map((text) => zstdCompressSync(text))))).toBe('first second')
})

it('limits the frames together, by their size and by their number', () => {
  const half = zstdCompressSync(Buffer.alloc(INFLATED_BYTES_MAX / 2))
  expect(read(half, half).length).toBe(INFLATED_BYTES_MAX)
  expect(() => read(half, half, zstdCompressSync('x'))).toThrow('bytes when it is decompressed')
  expect(() => read(...Array(4_097).fill(zstdCompressSync('x')))).toThrow('more than 4096 Zstandard frames')
})
