import { crc32, gunzipSync, gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { gzip } from '../../../node/record-batches/gzip.ts'
import { Random } from '../../support/random.ts'

function compress(input: Uint8Array): Uint8Array {
  for (const steps = gzip(input); ;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}

const random = new Random(1)
const bytesOf = (length: number, byte: () => number) => Buffer.from(Array.from({ length }, byte))
const rows = Buffer.from(
  Array.from({ length: 4_000 }, (_, id) =>
    JSON.stringify({ id, name: `user-${(id * 7_919) % 1_009}`, isActive: id % 3 > 0 }),
  ).join(),
)
const twice = (length: number) => Buffer.concat(Array(2).fill(bytesOf(length, () => random.below(256))))

it.each([
  ['short inputs', [0, 1, 3, 4, 5].map((length) => Buffer.alloc(length, 7))],
  ['matches of every length', [Buffer.concat(Array.from({ length: 300 }, (_, length) => twice(length)))]],
  ['matches at the end of the window', [32_767, 32_768, 32_769].map(twice)],
  ['one byte over several blocks', [Buffer.alloc(131_072)]],
  ['very uneven frequencies', [bytesOf(200_000, () => 8 * Math.clz32(1 + random.below(2 ** 30)) + random.below(8))]],
  ['text', [rows]],
])('zlib reads the gzip of %s', (_, inputs) => {
  for (const input of inputs) expect(gunzipSync(compress(input)).equals(input)).toBe(true)
})

it("The output is that of machine version 6, and about as small as zlib's", () => {
  const output = compress(rows)
  expect(output.length).toBeLessThan(1.15 * gzipSync(rows).length)
  expect([output.length, crc32(output)]).toEqual([22026, 1906146295])
})
