import { expect, it } from 'vitest'
import { checkText, readFrequentText, readText, readyText, writeText } from '../../../wire/values/utf8.ts'
import { fc } from '../../support/property.ts'

const text = fc.oneof(fc.string({ maxLength: 40 }), fc.string({ unit: 'binary', maxLength: 40 }))

it('writes and reads the same bytes as TextEncoder and TextDecoder', async () => {
  const check = (written: string) => {
    const expected = new TextEncoder().encode(written)
    const ready = readyText(written)
    expect(ready.length).toBe(expected.length)
    const bytes = new Uint8Array(expected.length + 2)
    writeText(bytes, 1, ready)
    expect(bytes).toEqual(new Uint8Array([0, ...expected, 0]))
    const decoder = new TextDecoder('utf-8', { fatal: true })
    // A frequent text comes from the cache the second time.
    for (const read of [readText, readFrequentText, readFrequentText]) {
      expect(read(bytes, 1, bytes.length - 1)).toBe(decoder.decode(expected))
    }
  }
  await fc.assert(fc.property(text, check))
})

it('rejects bytes that are not UTF-8, in short and in long strings', () => {
  for (const length of [1, 10, 100]) {
    const bytes = new Uint8Array(length).fill(0x41)
    bytes[length - 1] = 0xff
    for (const read of [readText, readFrequentText, checkText]) {
      expect(() => read(bytes, 0, length)).toThrow(TypeError)
    }
  }
})

it('distinguishes strings that share a slot of the cache', () => {
  const texts = Array.from({ length: 20_000 }, (_, i) => `key-${i}`)
  const read = (text: string) => {
    const bytes = new TextEncoder().encode(text)
    return readFrequentText(bytes, 0, bytes.length)
  }
  for (const _ of [1, 2]) expect(texts.map(read)).toEqual(texts)
})
