import { expect, it } from 'vitest'
import { FrameKind } from '../../../wire/frame.ts'
import type { RepliedItem, RequestItem } from '../../../wire/frames/requests.ts'
import { encodeRowFrame } from '../../../wire/frames/rows.ts'
import { decodeSessionFrame } from '../../../wire/frames/session.ts'
import { fc } from '../../support/property.ts'

const bytes = fc.uint8Array({ maxLength: 300 })

function decoded(frame: Uint8Array): unknown[][] {
  const rows = decodeSessionFrame(frame) as unknown[][]
  return rows.map((row) => row.map((field) => (field instanceof Uint8Array ? Uint8Array.from(field) : field)))
}

it('requests arrive as they were, whatever their topics, numbers and messages', async () => {
  const request = fc.tuple(fc.maxSafeNat(), fc.string({ unit: 'grapheme' }), fc.double({ min: 0, noNaN: true }), bytes)
  await fc.assert(
    fc.property(fc.array(request), (rows: RequestItem[]) => {
      const frame = encodeRowFrame(FrameKind.request, rows)
      expect(frame[0]).toBe(FrameKind.request)
      expect(decoded(frame)).toEqual(rows)
    }),
  )
})

it('errors are sent in the same frame as replies', () => {
  const rows: RepliedItem[] = [
    [1, Uint8Array.of(0, 7)],
    [2, null, 'Remote', 'out of stock', { name: 'TypeError', code: 404 }],
  ]
  expect(decoded(encodeRowFrame(FrameKind.replied, rows))).toEqual(rows)
})
