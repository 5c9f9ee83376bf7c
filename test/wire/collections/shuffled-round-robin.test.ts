import { expect, it } from 'vitest'
import { ShuffledRoundRobin } from '../../../wire/collections/shuffled-round-robin.ts'
import { truncate } from '../../../wire/values/truncate.ts'

/** Numbers that look random and are the same in each run. */
function draws(): () => number {
  let state = 1
  return () => (state = (state * 48_271) % 2_147_483_647)
}

it('each target is chosen once in each round', () => {
  const draw = draws()
  const rounds = new ShuffledRoundRobin(['a', 'b', 'c'])
  for (let round = 0; round < 100; round++) {
    expect([1, 2, 3].map(() => rounds.next(draw())).sort()).toEqual(['a', 'b', 'c'])
  }
})

it.each([2, 3, 4])('heavy items at every %ith position are spread evenly too', (period) => {
  const draw = draws()
  const targets = Array.from({ length: period }, (_, i) => i)
  const rounds = new ShuffledRoundRobin(targets)
  const heavy = targets.map(() => 0)
  for (let i = 0; i < 3_000 * period; i++) {
    const target = rounds.next(draw())
    if (i % period === 0) heavy[target]!++
  }
  for (const count of heavy) expect(count / (3_000 / period)).toBeCloseTo(1, 0)
})

it.each([
  ['fits', 'x'.repeat(100), 'x'.repeat(100)],
  ['is too long', 'x'.repeat(101), `${'x'.repeat(70)}… (cut: 101 characters in all)`],
  [
    'is truncated within a surrogate pair',
    `${'x'.repeat(69)}${'😀'.repeat(50)}`,
    `${'x'.repeat(69)}… (cut: 169 characters in all)`,
  ],
  ['holds a lone surrogate', 'a\ud83d', 'a\ufffd'],
])('a string that %s', (_, text, expected) => {
  expect(truncate(text, 100)).toBe(expected)
  expect(expected.length).toBeLessThanOrEqual(100)
})
