/** The shortcuts of the machine's MessagePack reader change no value. */
import { expect, it } from 'vitest'
import { type Fields, readValue } from '../../../node/machine/entry/msgpack-reader.ts'
import { encode } from '../../../wire/values/msgpack.ts'

it('Short strings keep their content, whichever others were read before', () => {
  const numbered = Array.from({ length: 5000 }, (_, i) => `key:${i}`)
  const texts = ['Aa', 'BB', '', '\0', 'é', 'Ã©', ...numbered]
  expect(readValue(encode([...texts, ...texts]))).toEqual([...texts, ...texts])
})

it('A map inherits no member, and `__proto__` is an ordinary key', () => {
  const bytes = Uint8Array.from([0x81, 0xa9, ...Buffer.from('__proto__'), 0x81, 0xa1, 0x61, 0x01])
  const fields = readValue(bytes) as Fields
  expect([Object.keys(fields), fields.a, fields.constructor, fields.toString]).toEqual([
    ['__proto__'],
    undefined,
    undefined,
    undefined,
  ])
})
