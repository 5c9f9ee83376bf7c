import { expect, it } from 'vitest'
import { decodeTyped } from '../../../wire/message/content-type.ts'
import { decodeBody } from '../../../wire/message/message.ts'

const bytesOf = (hex: string) => Uint8Array.from(Buffer.from(hex.replaceAll(' ', ''), 'hex'))
const decode = (hex: string) => decodeTyped(bytesOf(hex), 'application/msgpack')

it('keeps every extension type but the timestamp as it is, also those that the SDK uses for itself', () => {
  for (let type = -128; type < 128; type++) {
    const hex = `92 d4 ${(type & 0xff).toString(16).padStart(2, '0')} 01 90`
    expect(decode(hex)).toStrictEqual([{ type, data: bytesOf('01') }, []])
  }
})

it.each<[string, string, unknown]>([
  ['a string that is not UTF-8', 'a3 41 ff 00', bytesOf('41ff00')],
  ['a long string that is not UTF-8', `d9 30 ${'80'.repeat(48)}`, bytesOf('80'.repeat(48))],
  ['a string with a replacement character', 'a3 ef bf bd', '\ufffd'],
  ['the last nanosecond of a second', 'd7 ff ee6b27fc 7fffffff', new Date(2 ** 31 * 1000 - 1)],
  ['the last nanosecond of 1969', 'c7 0c ff 3b9ac9ff ffffffffffffffff', new Date(-1)],
  [
    'a time beyond the range of Date',
    `c7 0c ff 00000000 7f${'ff'.repeat(7)}`,
    { type: -1, data: bytesOf(`000000007f${'ff'.repeat(7)}`) },
  ],
  ['numbers as keys', '82 01 c2 02 c3', { 1: false, 2: true }],
  ['keys with the same text', '82 01 c2 a1 31 c3', new Map<unknown, unknown>().set(1, false).set('1', true)],
  ['bytes as a key', '82 01 c2 c4 01 07 c3', new Map<unknown, unknown>().set(1, false).set(bytesOf('07'), true)],
  ['the key __proto__', '81 a9 5f5f70726f746f5f5f 80', JSON.parse('{ "__proto__": {} }')],
])('keeps %s', (_, hex, value) => {
  expect(decode(hex)).toStrictEqual(value)
})

it("reads the SDK's own bodies as before, also after foreign bytes that were cut short", () => {
  expect(() => decode('df ffffffff 01')).toThrow('cut short')
  expect(decodeBody(bytesOf('d4 00 00'))).toBeUndefined()
})
