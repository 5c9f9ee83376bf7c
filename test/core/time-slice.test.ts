import { expect, it } from 'vitest'
import { inSlices, SLICE_MS } from '../../node/base/time-slice.ts'

it.each([
  ['cheap items by their number', 1_200, 0, [500, 500, 200]],
  ['costly items by their time', 5, SLICE_MS / 2, [2, 2, 1]],
])('inSlices divides %s', async (_, length, costMs, expected) => {
  const turns = [0]
  let nowMs = 0
  const defer = (run: () => void) => {
    turns.push(0)
    queueMicrotask(run)
  }
  await inSlices({ now: () => nowMs, defer }, Array.from({ length }), () => {
    turns[turns.length - 1]!++
    nowMs += costMs
  })
  expect(turns).toEqual(expected)
})
