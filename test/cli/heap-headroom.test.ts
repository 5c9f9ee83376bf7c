import { expect, it } from 'vitest'
import { growthPercent } from '../../node/cli/process/heap-headroom.ts'

it('A small heap may grow by about 64 MiB, and V8 decides about a large one', () => {
  const percents = [8, 32, 64, 128, 300, 4_000].map((mebibytes) => growthPercent(mebibytes * 2 ** 20))
  expect(percents).toEqual([300, 200, 100, 50, 0, 0])
})
