import { expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { decodeBody, encodeMessage } from '../../../wire/message/message.ts'
import { JsonEncoder } from '../../../wire/values/json-encoder.ts'
import { fc } from '../../support/property.ts'

function encode(json: string, bytesMax: number = limits.messageBytesMax) {
  const encoder = new JsonEncoder(json, bytesMax)
  for (let steps = 1; ; steps++) {
    const value = encoder.step()
    if (value !== undefined) return { steps, message: encodeMessage(value, undefined) }
  }
}

/** What a consumer gets, or the kind of error. */
function outcomeOf(makeMessage: () => Uint8Array): unknown {
  try {
    return { body: decodeBody(makeMessage().subarray(1)) }
  } catch (error) {
    return error instanceof SyntaxError ? 'no JSON' : (error as { code: string }).code
  }
}

function expectSameAsParse(json: string): void {
  const expected = outcomeOf(() => encodeMessage(JSON.parse(json), undefined))
  expect(
    outcomeOf(() => encode(json).message),
    json.slice(0, 200),
  ).toEqual(expected)
}

it('gives the consumer what JSON.parse gives, and rejects the same', async () => {
  const pieces = [
    ...'{}[],:"\\ \n\t\u00a0-+.019eEuü',
    '\ud83d',
    'true',
    'nul',
    'null',
    '"a"',
    '"a":',
    '\\ud800',
    '1e999',
  ]
  const piece = fc.constantFrom(...pieces)
  const damaged = fc.tuple(fc.json(), fc.nat(), fc.nat(2), piece).map(([json, position, cut, put]) => {
    const at = position % (json.length + 1)
    return json.slice(0, at) + put + json.slice(at + cut)
  })
  const texts = fc.oneof(fc.json({ stringUnit: 'binary' }), damaged, fc.string({ unit: piece, maxLength: 8 }))
  const withoutProto = texts.filter((json) => !json.includes('__proto__'))
  await fc.assert(fc.property(withoutProto, expectSameAsParse), { numRuns: 3_000, seed: 1 })
})

it.each(['-0', '{"a":1,"b":2,"a":3}', '{"__proto\\u005f_":1}', '{"toJSON":1}', '[1,]', '"\\', '\ufeff1', ''])(
  'agrees with JSON.parse on %j',
  expectSameAsParse,
)

it('allows as many levels as the SDK', () => {
  for (const levels of [1000, 1001]) expectSameAsParse('['.repeat(levels) + ']'.repeat(levels))
})

it('writes the same bytes as the SDK for every size of header, so the same bodies fit into a message', () => {
  for (const length of [0, 15, 16, 65_535, 65_536]) {
    const list = Array.from({ length }, (_, i) => i)
    const value = [[list], Object.fromEntries(list.map((i) => [`k${i}`, []])), 'end']
    expect(Buffer.compare(encode(JSON.stringify(value)).message, encodeMessage(value, undefined))).toBe(0)
  }
})

it('works in steps, and stops at the limit of a message', () => {
  const json = JSON.stringify(Array(100_000).fill({}))
  expect(encode(json).steps).toBeGreaterThan(15)
  expect(() => encode(json, 100_000)).toThrow(expect.objectContaining({ code: 'PayloadTooLarge' }))
})
