/** The CLI keeps the digits of JSON numbers, both when it sends a body and when it prints one. */
import { expect, it } from 'vitest'
import { decodeContent, exactValueOf } from '../../node/cli/io/body.ts'
import { bodyOf, describeBody } from '../../node/cli/io/print-message.ts'

const contentOf = (json: string) => decodeContent(Buffer.from(json), 'the file', { jsonBody: true })

it.each(['{"id":1790123456789012345}', '[1,-9007199254740993,"2"]', '0.12345678901234567891', '{"a":[1e400]}'])(
  '%s is sent and printed unchanged',
  (json) => {
    const { body, contentType } = contentOf(json)
    expect([String(body), contentType]).toEqual([json, 'application/json'])
    expect(describeBody(bodyOf({ body: JSON.parse(json), contentType, raw: body as Buffer }), false)).toBe(json)
  },
)

it('other JSON is sent as its value', () => {
  expect(contentOf('{"id":"1790123456789012345","n":1.5}')).toEqual({
    body: { id: '1790123456789012345', n: 1.5 },
    size: 36,
  })
})

it('a call without content types refuses an integer that would be rounded', () => {
  expect(exactValueOf(contentOf('[0.30000000000000004, 1000000000000000]'))).toEqual([0.1 + 0.2, 1e15])
  expect(() => exactValueOf(contentOf('[9007199254740993]'))).toThrow('9007199254740993 would be rounded')
})
