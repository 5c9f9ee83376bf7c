import { expect, it } from 'vitest'
import { UnackedDeliveries } from '../../../node/machine/backlog/unacked.ts'

// A checkpoint leaves settled deliveries out. Were the ranges joined, a restored replica would get another state hash.
it.each([
  { second: 2, count: 2 },
  { second: 3, count: 1 },
])('The deliveries 1 and $second of consecutive messages begin a range of $count', ({ second, count }) => {
  const open = new UnackedDeliveries()
  const message = { index: 7, count: 1, attempts: 0, orderIndex: 0, orderNumber: 0, metadata: undefined }
  open.add(1, { ...message, position: 0 }, 1, 100)
  open.add(second, { ...message, position: 1 }, 1, 100)
  expect(open.rangeAt(open.startRow, open.endRow).count).toBe(count)
})
