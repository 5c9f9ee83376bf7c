import { describe, expect, it } from 'vitest'
import { seeded } from '../../../jepsen-lite/random.ts'
import { largeBodiesOf, MixedSizes } from '../../../jepsen-lite/run/mixed-sizes.ts'
import type { Shape } from '../../../jepsen-lite/workload.ts'
import { FORMS } from '../../../jepsen-lite/workloads/padding.ts'
import { HistoryBuilder } from '../check/history-builder.ts'

const MIB = 1024 * 1024

/** Draws `rate` bodies a second for `drawnSeconds`, in a run of `seconds`. */
function draw(seconds: number, rate: number, drawnSeconds = seconds): Shape[] {
  let nowMs = 12_345
  const sizes = new MixedSizes(seeded(1), seconds, () => nowMs)
  return Array.from({ length: drawnSeconds * rate }, () => {
    const shape = sizes.draw()
    nowMs += 1000 / rate
    return shape
  })
}

const largeOf = (shapes: readonly Shape[]) => shapes.filter(({ padding }) => padding >= 1024)
const bytesOf = (shapes: readonly Shape[]) => largeOf(shapes).reduce((sum, { padding }) => sum + padding, 0)

describe('mixed sizes', () => {
  it('are mostly small, and cover each power of two from 1 KiB to 1 MiB in each form', () => {
    const shapes = draw(160, 60)
    const large = largeOf(shapes)
    expect(large.length / shapes.length).toBeGreaterThan(0.2)
    expect(large.length / shapes.length).toBeLessThan(0.3)
    expect(Math.max(...large.map(({ padding }) => padding))).toBe(MIB)
    const kinds = new Set(large.map(({ padding, form }) => `${Math.floor(Math.log2(padding))} ${form}`))
    expect(kinds.size).toBe(11 * FORMS.length)
  })

  it.each([
    { seconds: 16, quarterSeconds: 2 },
    { seconds: 180, quarterSeconds: 10 },
  ])('come in phases with few, many and no large bodies, in a run of $seconds s', ({ seconds, quarterSeconds }) => {
    const shapes = draw(seconds, 50)
    const count = 50 * quarterSeconds
    const shares = Array.from({ length: 8 }, (_, i) => largeOf(shapes.slice(count * i, count * (i + 1))).length / count)
    const names = shares.map((share) => (share === 0 ? 'no' : share < 0.5 ? 'few' : 'many'))
    expect(names).toEqual(['few', 'many', 'no', 'no', 'few', 'many', 'no', 'no'])
  })

  it('are limited per second, at any rate', () => {
    const bytes = bytesOf(draw(16, 10_000, 4))
    expect(bytes).toBeGreaterThan(48 * MIB)
    expect(bytes).toBeLessThan((48 + 9) * MIB)
  })

  it('are limited per run, and still large at its end', () => {
    const shapes = draw(3_000, 20, 6_000)
    expect(bytesOf(shapes)).toBeLessThanOrEqual(2048 * MIB)
    expect(bytesOf(shapes.slice(2_940 * 20, 3_000 * 20))).toBeGreaterThan(20 * MIB)
  })
})

it('counts the large bodies that were delivered or served, not those that were only published', () => {
  const { history } = new HistoryBuilder()
    .emit('c', 'deliver', { id: 1, size: 5_000 })
    .emit('c', 'deliver', { id: 2 })
    .emit('r', 'serve', { id: 3, size: 2_000 })
    .invoke(0, 'publish', { ids: [4], size: 40_000 })
  expect(largeBodiesOf(history)).toEqual({ largeBodies: 2, largeBodyBytes: 7_000, largestBodyBytes: 5_000 })
})
