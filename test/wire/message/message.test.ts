import { describe, expect, it } from 'vitest'
import { decodeBody, decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { decode, encode } from '../../../wire/values/msgpack.ts'
import { fc } from '../../support/property.ts'
import { flips, hex, prefixes } from '../support.ts'

/**
 * The key `__proto__` is renamed on the way, so it is left out here. Values go through JSON twice, since JSON turns -0
 * into 0.
 */
const isHarmless = (text: string) => !text.includes('__proto__')
const json = fc
  .json({ maxDepth: 3 })
  .filter(isHarmless)
  .map((text) => JSON.parse(JSON.stringify(JSON.parse(text))) as unknown)
const text = fc.string({ maxLength: 20 })
const properties = fc.record(
  {
    headers: fc.dictionary(
      text.filter((key) => key !== '__proto__'),
      text,
    ),
    correlationId: text,
    replyTo: text,
  },
  { requiredKeys: [] },
)

function bytesOf(view: ArrayBuffer | ArrayBufferView): Uint8Array {
  return ArrayBuffer.isView(view) ? new Uint8Array(view.buffer, view.byteOffset, view.byteLength) : new Uint8Array(view)
}

describe('a message', () => {
  it('has this layout, without properties and with them', () => {
    expect(hex(encodeMessage('hi', undefined))).toBe('00' + 'a26869')
    expect(hex(encodeMessage('hi', { replyTo: 'a' }))).toBe('01' + '0d000000' + 'de0001a77265706c79546fa161' + 'a26869')
  })

  it('decodes to the body and the properties that were encoded', async () => {
    await fc.assert(
      fc.property(json, fc.option(properties, { nil: undefined }), (body, given) => {
        const { body: raw, properties: read } = decodeMessage(encodeMessage(body, given))
        expect(decode(raw)).toEqual(body)
        expect(read === undefined ? undefined : { ...read }).toEqual(given)
      }),
    )
  })

  it('keeps its bytes when others are encoded later, even if one of them fails', () => {
    const bodies = Array.from({ length: 2_000 }, (_, i) => ({ i, text: 'x'.repeat(i % 700) }))
    const messages = bodies.map((body, i) => {
      if (i % 100 === 0) expect(() => encodeMessage({ deep: [Symbol('no')] }, undefined)).toThrow()
      return encodeMessage(body, undefined)
    })
    messages.forEach((message, i) => {
      expect(message[0]).toBe(0)
      expect(decodeBody(decodeMessage(message).body)).toEqual(bodies[i])
    })
  })

  it('carries values that JSON cannot: bytes, dates, undefined', () => {
    const body = { bytes: Uint8Array.of(1, 2, 3), date: new Date(1_700_000_000_123), nothing: undefined }
    const read = decodeBody(decodeMessage(encodeMessage(body, undefined)).body) as typeof body
    expect([...read.bytes]).toEqual([1, 2, 3])
    expect(read.date).toEqual(body.date)
    expect(read.nothing).toBeUndefined()
  })

  it('carries typed arrays, buffers and data views with their types, and no foreign memory', () => {
    const bytes = Uint8Array.from({ length: 48 }, (_, i) => i * 5 + 1)
    const types: (new (buffer: ArrayBuffer, offset?: number, length?: number) => ArrayBufferView)[] = [
      ...[Int8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array, Float32Array],
      ...[Float64Array, BigInt64Array, BigUint64Array, DataView],
    ]
    const views = types.flatMap((Type) => [
      new Type(bytes.buffer),
      new Type(bytes.buffer, 8, 2),
      new Type(new ArrayBuffer(0)),
    ])
    for (const view of [...views, bytes.buffer]) {
      const [read] = decodeBody(decodeMessage(encodeMessage([view], undefined)).body) as [typeof view]
      expect(read.constructor).toBe(view.constructor)
      expect(hex(bytesOf(read))).toBe(hex(bytesOf(view)))
    }
  })

  it('throws only an Error if it is truncated or a byte is changed', () => {
    const message = encodeMessage({ a: 1 }, { correlationId: 'c', headers: { k: 'v' } })
    expect(() => decodeMessage(new Uint8Array(0))).toThrow(RangeError)
    for (const corrupted of [...prefixes(message), ...flips(message)]) {
      try {
        decodeBody(decodeMessage(corrupted).body)
      } catch (error) {
        expect(error).toBeInstanceOf(Error)
      }
    }
  })
})

describe('MessagePack here', () => {
  it('writes plain maps and no records, so that any library can read it', () => {
    expect(hex(encode({ a: 1, b: [true, null] }))).toBe('de0002a16101a16292c3c0')
    expect(hex(encode([{ a: 1 }, { a: 2 }]))).toBe('92de0001a16101de0001a16102')
  })

  it('does not let a key reach the prototype', () => {
    const value = decode(encode(JSON.parse('{"__proto__":{"evil":1}}'))) as object
    expect(value).not.toHaveProperty('evil')
    expect(Object.getPrototypeOf(value)).toBe(Object.prototype)
  })
})
