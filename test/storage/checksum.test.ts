/** The checksum of stored data must not depend on which implementation computes it. */
import { crc32 as reference } from 'node:zlib'
import { expect, it } from 'vitest'
import { crc32 } from '../../node/base/checksum.ts'

it.each([0, 1, 2_047, 2_048, 4_092, 300_001])("gives zlib's value for %i bytes, with any seed", (length) => {
  const bytes = Uint8Array.from({ length: length + 3 }, (_, i) => i * 31).subarray(3)
  for (const seed of [0, 1, 0x8000_0000, 0xffff_ffff]) expect(crc32(bytes, seed)).toBe(reference(bytes, seed))
})
