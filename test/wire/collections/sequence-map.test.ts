import { expect, it } from 'vitest'
import { SequenceMap } from '../../../wire/collections/sequence-map.ts'
import { fc } from '../../support/property.ts'

const number = fc.oneof(
  fc.integer({ min: 0, max: 300 }),
  // These share the last bits, so they map to the same slot.
  fc.integer({ min: 0, max: 40 }).map((n) => 2 ** 40 + 1024 * n),
)
const step = fc.record({ adds: fc.boolean(), number })

it('behaves like a Map under random inserts, replacements and deletes', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400 }), (steps) => {
      const table = new SequenceMap<{ i: number }>()
      const model = new Map<number, { i: number }>()
      for (const [i, { adds, number }] of steps.entries()) {
        if (adds) {
          if (model.has(number) && i % 2 === 0) table.replace(number, { i })
          else table.set(number, { i })
          model.set(number, { i })
        } else {
          expect(table.delete(number)).toEqual(model.get(number))
          model.delete(number)
        }
        expect(table.size).toBe(model.size)
        expect(table.get(number)).toEqual(model.get(number))
        expect(table.some((n) => n > 100)).toBe([...model.keys()].some((n) => n > 100))
      }
      const byNumber = ([a]: [number, unknown], [b]: [number, unknown]) => a - b
      expect(table.entries()).toEqual([...model].sort(byNumber))
    }),
  )
})
