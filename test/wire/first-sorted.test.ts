/** The selection of a list's first items. */
import { expect, it } from 'vitest'
import { firstSorted } from '../../wire/collections/first-sorted.ts'

it.each([0, 1, 50])('returns the first %i items, with about one comparison for each item', (most) => {
  const items = Array.from({ length: 10_007 }, (_, i) => (i * 7_919) % 10_007)
  let comparisons = 0
  const compare = (a: number, b: number) => {
    comparisons++
    return a - b
  }
  expect(firstSorted(items, most, compare, (item) => item >= 5)).toEqual(Array.from({ length: most }, (_, i) => 5 + i))
  expect(comparisons).toBeLessThan(2 * items.length)
})
