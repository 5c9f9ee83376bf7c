/** Tests that a page of a long list is right although the list is never sorted. */
import { expect, it } from 'vitest'
import { TopK } from '../../node/gateway/queries/top-k.ts'
import { fc } from '../support/property.ts'

it('A page is the same part of the list that sorting the whole list gives', async () => {
  const rows = fc.uniqueArray(fc.integer(), { maxLength: 60 })
  await fc.assert(
    fc.property(rows, fc.nat(70), fc.nat(70), (all, offset, limit) => {
      const selection = new TopK<number>(offset, limit, (a, b) => a < b)
      for (const row of all) selection.offer(row)
      const sorted = [...all].sort((a, b) => a - b)
      expect(selection.total).toBe(all.length)
      expect(selection.take()).toEqual(sorted.slice(offset, offset + limit))
    }),
  )
})
