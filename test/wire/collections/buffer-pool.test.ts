import { expect, it } from 'vitest'
import { releaseBuffer, takeBuffer } from '../../../wire/collections/buffer-pool.ts'
import { fc, runs } from '../../support/property.ts'

const MIB = 1024 * 1024

it('a released buffer is used again for a similar length, and is at most an eighth too large', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 8 * 1024, max: 4 * MIB }), (length) => {
      const first = takeBuffer(length)
      expect([first.length, first.byteOffset]).toEqual([length, 0])
      expect(first.buffer.byteLength).toBeLessThanOrEqual(1.125 * length)
      releaseBuffer(first)
      expect(takeBuffer(first.buffer.byteLength).buffer === first.buffer).toBe(true)
    }),
    { numRuns: runs(50) },
  )
})

it('a buffer has one user at a time, even if it is released twice', () => {
  const view = takeBuffer(20_000)
  releaseBuffer(view)
  releaseBuffer(view)
  expect(new Set([takeBuffer(20_000).buffer, takeBuffer(20_000).buffer]).size).toBe(2)
})

it('tests overwrite a buffer at its release', () => {
  const view = takeBuffer(20_000).fill(1)
  releaseBuffer(view)
  expect(view.includes(1)).toBe(false)
})

it('a release leaves alone what the pool has not lent, and a view into the middle of what it has', () => {
  const views = [new Uint8Array(32_768), takeBuffer(100), takeBuffer(4 * MIB + 1), takeBuffer(32_768).subarray(1)]
  for (const view of views) releaseBuffer(view.fill(1))
  expect(views.map((view) => view.at(-1))).toEqual([1, 1, 1, 1])
})

it('the pool keeps at most 32 MiB', () => {
  const take = () => Array.from({ length: 12 }, () => takeBuffer(4 * MIB))
  const views = take()
  const released = new Set(views.map(({ buffer }) => buffer))
  for (const view of views) releaseBuffer(view)
  const reused = take().filter(({ buffer }) => released.has(buffer)).length
  expect(reused).toBeGreaterThan(0)
  expect(reused).toBeLessThanOrEqual(8)
})
