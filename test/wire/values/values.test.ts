import { createRequire } from 'node:module'
import { isDeepStrictEqual } from 'node:util'
import { Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { encode } from '../../../wire/values/msgpack.ts'
import { fc, runs } from '../../support/property.ts'
import { flips, prefixes } from '../support.ts'

const bytesOf = (body: unknown) => decodeMessage(encodeMessage(body, undefined)).body
const carried = (body: unknown) => decodeBody(bytesOf(body))
/** The decoder of the first release. */
const oldPackr = new Packr({ useRecords: false, mapsAsObjects: true, int64AsType: 'number', moreTypes: false })
const decode = (bytes: Uint8Array): unknown => oldPackr.unpack(bytes)
/** In browsers, and in Node without its native helper, msgpackr uses other code to read strings. */
const inBrowsers = new (createRequire(import.meta.url)('msgpackr/index-no-eval') as typeof import('msgpackr')).Packr({
  useRecords: false,
  int64AsType: 'number',
})

/** Reads a body as clients of the first release do. */
function carriedToOldClient(body: unknown): unknown {
  const received = decode(bytesOf(body))
  expect(inBrowsers.unpack(bytesOf(body))).toEqual(received)
  return received
}

/** A small limit, so that the test reaches it quickly. */
const BYTES_MAX = limits.smallMessageBytesMax

function problemOf(body: unknown): string {
  try {
    encodeMessage(body, undefined, BYTES_MAX)
  } catch (error) {
    expect(error).toBeInstanceOf(MeshError)
    const { code, message } = error as MeshError
    return `${code}: ${message}`
  }
  return 'none'
}

/** Compares types too: bytes that arrive as another type are a change. A Buffer counts as the equal Uint8Array. */
function expectSame(received: unknown, sent: unknown): void {
  if (!isDeepStrictEqual(received, sent)) expect(received).toStrictEqual(sent)
  expect(isDeepStrictEqual(received, sent)).toBe(true)
}

/**
 * The documented changes: boxed values to plain ones, objects without a prototype to plain
 * objects.
 */
function documented(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || value instanceof Date) return value
  if (value instanceof String || value instanceof Number || value instanceof Boolean) return value.valueOf()
  if (value instanceof Map) return new Map([...value].map(([key, item]) => [documented(key), documented(item)]))
  if (value instanceof Set) return new Set([...value].map(documented))
  if (Array.isArray(value)) return value.map(documented)
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, documented(item)]))
}

const anything = fc.anything({
  key: fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('constructor', 'toString', '__proto__', '', 'length')),
  maxDepth: 4,
  withBigInt: true,
  withBoxedValues: true,
  withDate: true,
  withMap: true,
  withNullPrototype: true,
  withObjectString: true,
  withSet: true,
  withSparseArray: true,
  withTypedArray: true,
  stringUnit: 'binary',
})

describe('a body', () => {
  it('arrives as the value that was sent, whatever it is, or is rejected', async () => {
    let refused = 0
    await fc.assert(
      fc.property(anything, (body) => {
        const problem = problemOf(body)
        if (problem === 'none') return expectSame(carried(body), documented(body))
        expect(problem).toMatch(/^Validation: body.*__proto__.* has a name that a field cannot have$/)
        refused++
      }),
      { numRuns: runs(3_000) },
    )
    expect(refused).toBeLessThan(300)
  })

  it('can be read by clients of the first release, and as the same value if JSON can express it', async () => {
    await fc.assert(
      fc.property(anything, (body) => {
        if (problemOf(body) === 'none') carriedToOldClient(body)
      }),
      { numRuns: runs(1_000) },
    )
    const json = fc.jsonValue().filter((value) => !JSON.stringify(value).includes('__proto__'))
    await fc.assert(fc.property(json, (body) => expectSame(carriedToOldClient(body), body)))
  })

  it('of a client of the first release is read as that client would', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (body) => {
        expect(decodeBody(encode(body))).toEqual(decode(encode(body)))
      }),
    )
    const body = {
      date: new Date(-1.5e12),
      long: 'ü'.repeat(70_000),
      nothing: undefined,
      id: 5n,
      map: new Map([[1, 2]]),
    }
    expect(decodeBody(encode(body))).toEqual(decode(encode(body)))
    const key = new Date(0)
    expect(
      decodeBody(
        encode(
          new Map<unknown, unknown>([
            ['a', 1],
            [key, 2],
          ]),
        ),
      ),
    ).toEqual(
      new Map<unknown, unknown>([
        ['a', 1],
        [key, 2],
      ]),
    )
  })

  it('carries a BigInt of any size as a BigInt', () => {
    const edge = 2n ** 53n
    for (const small of [0n, 5n, -5n, 128n, 2n ** 20n, edge - 1n, 1n - edge])
      expect(carried([small])).toStrictEqual([small])
    const large = [
      edge,
      edge + 1n,
      -edge,
      2n ** 63n,
      2n ** 64n - 1n,
      2n ** 64n,
      -(2n ** 63n) - 1n,
      7n ** 900n,
      -(7n ** 901n),
    ]
    for (const id of [...large, 0x7fn << 100n, 0x80n << 100n, -(0x80n << 100n), ~(0x80n << 100n)]) {
      expect(carried({ id })).toStrictEqual({ id })
      expect(carriedToOldClient({ id })).toEqual({ id })
    }
    expectSame(carried([-0, 0, Number.NaN, 2 ** 60, -(2 ** 31), 2 ** 32, 1e-320]), [
      -0,
      0,
      Number.NaN,
      2 ** 60,
      -(2 ** 31),
      2 ** 32,
      1e-320,
    ])
  })

  it('carries dates to the millisecond, also early, late and invalid ones', () => {
    const times = [
      0,
      1,
      -1,
      999,
      -1500,
      2 ** 32 * 1000 - 1,
      2 ** 32 * 1000,
      8.64e15,
      -8.64e15,
      -62_135_596_800_001,
      Number.NaN,
    ]
    for (const time of times) {
      expect((carried(new Date(time)) as Date).getTime()).toBe(time)
      expect((carriedToOldClient(new Date(time)) as Date).getTime()).toBe(time)
    }
  })

  it('carries strings unit by unit, also lone surrogates, byte order marks and long ones', () => {
    for (const piece of ['a', 'ü', '€', '😀', '\ud800', '\udc00x', '\ufeff', '\0']) {
      for (const count of [1, 15, 16, 31, 32, 39, 64, 85, 86, 255, 256, 21_846, 65_536]) {
        const text = piece.repeat(count)
        expect(carried({ [text]: text })).toStrictEqual({ [text]: text })
        expect(carried(`x${text}`)).toBe(`x${text}`)
      }
    }
  })

  it('carries errors with their fields, and regular expressions', () => {
    const cause = new RangeError('no room')
    const error = Object.assign(new TypeError('no', { cause }), { code: 'ENO', details: { at: 3n ** 50n } })
    const received = carried({ error }) as { error: typeof error }
    expect(received.error).toBeInstanceOf(TypeError)
    expect(received.error).toMatchObject({ name: 'TypeError', message: 'no', code: 'ENO', details: { at: 3n ** 50n } })
    expect(received.error.cause).toEqual(cause)
    expect(received.error.stack).toBe('TypeError: no')
    const all = carried(new AggregateError([cause, 1], 'all')) as AggregateError
    expect([all.name, all.message, all.errors]).toEqual(['AggregateError', 'all', [cause, 1]])
    class Refused extends Error {
      override name = 'Refused'
    }
    expect(carried(new Refused('by me'))).toMatchObject({ name: 'Refused', message: 'by me' })
    expect(carried(/a+\/b/giu)).toStrictEqual(/a+\/b/giu)
    expect(carriedToOldClient([error, /a/g])).toMatchObject([{ name: 'TypeError', message: 'no' }, /a/g])
  })

  it('may be a Map or a Set, also one with objects for keys', () => {
    const bodies = [
      new Map(),
      new Map([['a', 1]]),
      new Map([
        [{ a: [1] }, 'x'],
        [new Date(5), 'y'],
      ] as [object, string][]),
      new Set([{ a: 1 }, 'b']),
    ]
    for (const body of bodies) expect(carried(body)).toStrictEqual(body)
    expect(carriedToOldClient(new Map([['a', 1]]))).toEqual({ a: 1 })
    expect(carriedToOldClient(new Map([[[1], 2]]))).toEqual([[[1], 2]])
  })

  it('follows toJSON, and shows the fields of an instance', () => {
    class Money {
      readonly cents: number
      constructor(cents: number) {
        this.cents = cents
      }
      get euros() {
        return this.cents / 100
      }
    }
    const odd = { toJSON: (key: string) => `for ${key}` }
    expect(carried({ url: new URL('http://a/b'), odd, money: new Money(5), list: [odd] })).toStrictEqual({
      url: 'http://a/b',
      odd: 'for odd',
      money: { cents: 5 },
      list: ['for 0'],
    })
    const itself = {
      a: 1,
      toJSON() {
        return this
      },
    }
    expect(problemOf([itself])).toBe('Validation: body[0].toJSON is a function')
  })

  it('is rejected with its path and the reason if it cannot arrive unchanged', () => {
    const cyclic: Record<string, unknown> = {}
    cyclic.self = cyclic
    const endless = { toJSON: () => ({ ...endless }) }
    class Secret {
      readonly #value = 1
      reveal() {
        return this.#value
      }
    }
    const rejections: [unknown, string][] = [
      [() => 1, 'body is a function'],
      [{ items: [1, 2, 3, { done: () => 1 }] }, 'body.items[3].done is a function'],
      [{ 'a b': Symbol('s') }, 'body["a b"] is a symbol'],
      [Promise.resolve(1), 'body is a promise; wait for its result'],
      [
        { a: new Map([['x', [new WeakMap()]]]) },
        'body.a.get("x")[0] is a WeakMap, which shows no fields and has no toJSON',
      ],
      [new Map([[{}, () => 1]]), 'body[entry 0] is a function'],
      [[new Secret()], 'body[0] is a Secret, which shows no fields and has no toJSON'],
      [[new SharedArrayBuffer(8)], 'body[0] is a SharedArrayBuffer, which shows no fields and has no toJSON'],
      [new Blob(['x']), 'body is a Blob, which shows no fields and has no toJSON'],
      [new URLSearchParams('a=1'), 'body is a URLSearchParams, which shows no fields and has no toJSON'],
      [
        {
          get a() {
            throw new Error('not now')
          },
        },
        'body.a cannot be read: not now',
      ],
      [
        {
          b: {
            toJSON() {
              throw { odd: 1 }
            },
          },
        },
        'body.b cannot be read: {"odd":1}',
      ],
      [
        { a: new Proxy(new Map(), {}) },
        'body.a cannot be read: Method Map.prototype.entries called on incompatible receiver #<Map>',
      ],
      [JSON.parse('{"a":{"__proto__":1}}'), 'body.a.__proto__ has a name that a field cannot have'],
      [cyclic, `body${'.self'.repeat(12)}… lies deeper than 1000 levels; does it contain itself?`],
      [endless, 'body lies deeper than 1000 levels; does it contain itself?'],
    ]
    for (const [body, reason] of rejections) expect(problemOf(body)).toBe(`Validation: ${reason}`)
  })

  it('is rejected as soon as it is too large, however large it would become', () => {
    const sparse: unknown[] = []
    sparse.length = 2 ** 32 - 1
    let shared: unknown = 'x'
    for (let i = 0; i < 60; i++) shared = [shared, shared]
    const bodies = ['x'.repeat(BYTES_MAX), new Uint8Array(BYTES_MAX), sparse, shared, { a: new Float64Array(2 ** 20) }]
    for (const body of bodies)
      expect(problemOf(body)).toMatch(
        /^PayloadTooLarge: the message has (at least )?\d+ bytes, above the limit of 1048576$/,
      )
  })

  it('may have more fields than 16 bits can count', () => {
    const body = Object.fromEntries(Array.from({ length: 70_000 }, (_, i) => [`k${i}`, i % 7]))
    expect(carried([body, 'after'])).toStrictEqual([body, 'after'])
    expect(carriedToOldClient([body, 'after'])).toEqual([body, 'after'])
  })

  it('may encode another message while it is read', () => {
    const inner: Uint8Array[] = []
    const body = {
      a: 'first',
      get b() {
        inner.push(encodeMessage({ inner: 'x'.repeat(300) }, undefined))
        return 2
      },
      c: 'last',
    }
    expect(carried(body)).toEqual({ a: 'first', b: 2, c: 'last' })
    expect(decodeBody(inner[0]!.subarray(1))).toEqual({ inner: 'x'.repeat(300) })
  })
})

describe('untrusted bytes', () => {
  it('give a value or an Error, even if they are truncated or changed', async () => {
    const body = {
      a: [1, -0, 'ü', 2n ** 70n],
      m: new Map([[{}, new Set([1])]]),
      e: new Error('x'),
      d: new Date(1),
      r: /a/,
      f: Float32Array.of(1),
    }
    for (const corrupted of [...prefixes(bytesOf(body)), ...flips(bytesOf(body))]) {
      try {
        decodeBody(corrupted)
      } catch (error) {
        expect(error).toBeInstanceOf(Error)
      }
    }
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (noise) => {
        try {
          decodeBody(noise)
        } catch (error) {
          expect(error).toBeInstanceOf(Error)
        }
      }),
      { numRuns: runs(5_000) },
    )
  })

  it('cannot claim more memory than they have bytes for', () => {
    const claim = [0xdd, 0, 0x0f, 0xff, 0xff]
    const arrays = Uint8Array.from({ length: 2 ** 20 }, (_, i) => claim[i % 5]!)
    expect(() => decodeBody(arrays)).toThrow('the value is cut short')
    expect(() => decodeBody(new Uint8Array(2 ** 20).fill(0x91))).toThrow(RangeError)
  })

  it('can use only the extension types that clients write, and reach no prototype', () => {
    for (const type of [0x01, 0x62, 0x70, 0x72, 0x7f, 0xfe]) {
      expect(() => decodeBody(Uint8Array.of(0xd4, type, 0x40, 0x91, 0xa1, 0x61, 0x01))).toThrow(`type ${type}`)
    }
    const value = decodeBody(encode(JSON.parse('{"__proto__":{"evil":1}}'))) as object
    expect(value).not.toHaveProperty('evil')
    expect(Object.getPrototypeOf(value)).toBe(Object.prototype)
  })
})
