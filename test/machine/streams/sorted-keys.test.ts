import { expect, it } from 'vitest'
import { CompactedMessages } from '../../../node/machine/stream/compacted.ts'
import { INDEXED_ROWS_MAX } from '../../../node/machine/stream/sorted-keys.ts'
import { runs, SEED_OFFSET } from '../../support/property.ts'
import { Random } from '../../support/random.ts'

const TIMES = { timeMs: 0, wallMs: 0, timestampMs: 0, expiresMs: Number.POSITIVE_INFINITY }

it('The index of prefixes agrees with the rows, whatever is written and dropped while it is built', () => {
  for (let seed = 0; seed < runs(10); seed++) {
    const [random, messages] = [new Random(SEED_OFFSET + seed), new CompactedMessages()]
    let [offset, answers] = [0, 0]
    const change = (count: number) => {
      for (let i = 0; i < count; i++) {
        const [key, isTombstone] = [`${random.below(20_000)}`, random.below(5) === 0]
        messages.add({ ...TIMES, offset: offset++, key, index: 1, position: 0, bytes: 1, isTombstone })
        messages.settle()
        if (random.below(4) === 0) messages.drop(messages.rows.first!)
      }
    }
    change(3 * INDEXED_ROWS_MAX)
    for (let round = 0; round < 20; round++, change(1_000)) {
      const prefix = `${random.below(100)}`
      const found = messages.newestWithPrefix(prefix, 2_000)
      const rows = [...messages.rows.from(0)].filter(
        (row) => row.key.startsWith(prefix) && messages.newestOf(row.key) === row,
      )
      if (found === undefined) continue
      answers++
      expect(found.map((row) => row.offset)).toEqual(rows.map((row) => row.offset))
    }
    expect([answers > 10, answers < 20]).toEqual([true, true])
  }
})
