import { describe, expect, it } from 'vitest'
import { headersTextIn } from '../../../wire/message/header-reader.ts'
import { headersText } from '../../../wire/message/header-text.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { fc } from '../../support/property.ts'
import { flips, prefixes } from '../support.ts'

const text = fc.string({ unit: 'binary', maxLength: 40 })
const plain = fc.oneof(
  ...[
    text,
    fc.integer(),
    fc.double(),
    fc.boolean(),
    fc.constant(null),
    fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n }),
  ],
  ...[fc.date(), fc.uint8Array()],
)
const name = text.filter((each) => each !== '__proto__')

describe('The headers of an encoded message', () => {
  it('have the same text as those that the publisher gave', async () => {
    const given = fc.record({ body: text, headers: fc.dictionary(name, plain), correlationId: text })
    await fc.assert(
      fc.property(given, ({ body, headers, correlationId }) => {
        const opaque = { amqp: new Uint8Array(300) }
        const message = encodeMessage(body, { ...opaque, correlationId, headers })
        expect(headersTextIn(message)).toBe(headersText(headers))
      }),
    )
  })

  it('are none if the message has none', () => {
    expect(headersTextIn(encodeMessage('hi', undefined))).toBe('{}')
    expect(headersTextIn(encodeMessage('hi', { replyTo: 'a' }))).toBe('{}')
  })

  it('are found after values of any kind, and values that cannot be compared are marked as such', () => {
    const others = {
      list: [1, [2]],
      table: { a: new Map([[1, new Set(['x'])]]) },
      error: new Error('no'),
      long: 'x'.repeat(5000),
    }
    const headers = { ...others, pattern: /a/, bytes: new Uint16Array(3), last: 'here' }
    const expected = '{"bytes":[],"error":[],"last":"here","list":[],"long":[],"pattern":[],"table":[]}'
    expect(headersTextIn(encodeMessage(0, { headers }))).toBe(expected)
  })

  it('are unknown if there are very many values', () => {
    const headers = { a: 1, list: new Array(10_000).fill(0) }
    expect(headersTextIn(encodeMessage(0, { headers }))).toBeUndefined()
    expect(headersTextIn(encodeMessage(headers, { headers: { a: 1 } }))).toBe('{"a":1}')
  })

  it('are unknown if the bytes are not a message, however deep they are', () => {
    const message = encodeMessage('hi', { headers: { a: 'b', c: [1] } })
    for (const each of [...prefixes(message), ...flips(message)]) headersTextIn(each)
    expect(headersTextIn(new Uint8Array())).toBeUndefined()
    expect(headersTextIn(message.subarray(0, 12))).toBeUndefined()
    const deep = Uint8Array.of(1, 0, 0, 0, 0, 0x81, ...new Array(100_000).fill(0x91))
    expect(headersTextIn(deep)).toBeUndefined()
  })
})
