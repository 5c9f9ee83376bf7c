import { expect, it } from 'vitest'
import { decodeRowFrame } from '../../../wire/frames/rows.ts'
import { decodeSessionFrame } from '../../../wire/frames/session.ts'
import { decodeBody, encodeMessage } from '../../../wire/message/message.ts'

it.each([new Error('a'), /a/, new Set(), new Map(), new Int16Array(1), 2n ** 80n])(
  'a frame may not have the extension type of %o, which is slow to read',
  (value) => {
    const frame = encodeMessage([[value]], undefined)
    expect(() => decodeSessionFrame(frame)).toThrow('is only for bodies')
    expect(() => decodeRowFrame(frame)).toThrow('is only for bodies')
    expect(decodeBody(frame.subarray(1))).toEqual([[value]])
  },
)

it('a frame may have undefined fields and dates, as msgpackr writes them', () => {
  const value = { a: undefined, b: new Date(5) }
  expect(decodeSessionFrame(encodeMessage(value, undefined))).toStrictEqual(value)
})
