// @needs nothing
import { describe, expect, it } from 'vitest'
import { CommandReader } from '../../../node/adapters/amqp/codec/command-reader.ts'
import { AmqpError } from '../../../node/adapters/amqp/codec/errors.ts'
import { FrameReader } from '../../../node/adapters/amqp/codec/frame-reader.ts'
import { FrameWriter } from '../../../node/adapters/amqp/codec/frame-writer.ts'
import {
  editHeaders,
  editProperties,
  readProperties,
  writeProperties,
} from '../../../node/adapters/amqp/codec/properties.ts'
import { methodTable } from '../../../node/adapters/amqp/codec/specification.ts'
import { type Content, Decimal, type Method, type Table, type Value } from '../../../node/adapters/amqp/codec/types.ts'
import { fc, runs } from '../../support/property.ts'

const FRAME_MAX = 4096
const MIB = 1024 * 1024

interface Command {
  readonly channel: number
  readonly method: Method
  readonly content?: Content | undefined
}

/** Reads bytes as a connection does, in chunks of this size. */
function read(bytes: Uint8Array, chunkBytes = bytes.length): Command[] {
  const commands: Command[] = []
  const readers = new Map<number, CommandReader>()
  const frames = new FrameReader(FRAME_MAX, (type, channel, payload) => {
    const known = readers.get(channel)
    const reader =
      known ??
      new CommandReader(MIB, (method, content) => commands.push({ channel, method, ...(content && { content }) }))
    readers.set(channel, reader)
    reader.read(type, payload)
    return true
  })
  for (let at = 0; at < bytes.length; at += chunkBytes) frames.push(bytes.subarray(at, at + chunkBytes))
  return commands
}

function write(...commands: readonly Command[]): Uint8Array {
  const writer = new FrameWriter(FRAME_MAX)
  for (const { channel, method, content } of commands) writer.method(channel, method, content)
  return Buffer.concat(writer.take())
}

function hex(text: string): Uint8Array {
  return Buffer.from(text.replaceAll(' ', ''), 'hex')
}

/** Returns the reply code with which reading fails. */
function codeOf(action: () => unknown): number {
  try {
    action()
  } catch (error) {
    if (error instanceof AmqpError) return error.code
    throw error
  }
  throw new Error('nothing was refused')
}

const publish: Method = {
  name: 'basic.publish',
  exchange: 'logs',
  routingKey: 'a.b',
  mandatory: true,
  immediate: false,
}

describe('methods', () => {
  it('have the bytes of the specification', () => {
    const ack: Method = { name: 'basic.ack', deliveryTag: 258, multiple: true }
    expect(write({ channel: 1, method: ack })).toEqual(hex('01 0001 0000000d 003c 0050 0000000000000102 01 ce'))
    expect(read(hex('01 0001 0000000d 003c 0050 0000000000000102 01 ce'))).toEqual([{ channel: 1, method: ack }])
    const body = hex('03 0002 00000002 6869 ce')
    const header = hex('02 0002 0000000e 003c 0000 0000000000000002 0000 ce')
    const bytes = Buffer.concat([hex('01 0002 00000010 003c 0028 0000 046c6f6773 03612e62 01 ce'), header, body])
    const content = { properties: new Uint8Array(2), body: Buffer.from('hi') }
    expect(write({ channel: 2, method: publish, content })).toEqual(bytes)
    expect(read(bytes)[0]).toMatchObject({ channel: 2, method: publish, content: { body: Buffer.from('hi') } })
  })

  it('share an octet between neighbouring bits', () => {
    const flags = { passive: false, durable: true, exclusive: false, autoDelete: true, noWait: true }
    const method: Method = { name: 'queue.declare', queue: 'q', ...flags, arguments: {} }
    expect(write({ channel: 1, method })).toEqual(hex('01 0001 0000000d 0032 000a 0000 0171 1a 00000000 ce'))
  })

  it('arrive as they were sent, all of them, in chunks of any size', async () => {
    const values = {
      octet: fc.nat(0xff),
      short: fc.nat(0xffff),
      long: fc.nat(0xffff_ffff),
      longlong: fc.maxSafeNat(),
      bit: fc.boolean(),
      shortstr: fc.string({ unit: 'grapheme', maxLength: 10 }),
      longstr: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
      table: fc.dictionary(fc.string({ maxLength: 10 }), fc.oneof(fc.integer(), fc.string(), fc.boolean())),
    }
    const methods = Object.entries(methodTable).map(([name, { fields, hasContent }]) => {
      const used = Object.entries(fields).filter(([field]) => !field.startsWith('reserved'))
      const model = Object.fromEntries(used.map(([field, type]) => [field, values[type as keyof typeof values]]))
      const bytes = fc.uint8Array({ minLength: 0, maxLength: 3 * FRAME_MAX }).map((body) => Buffer.from(body))
      const content = fc.record({ properties: fc.constant(Buffer.alloc(2)), body: bytes })
      const method = fc.record(model).map((values) => ({ name, ...values }) as unknown as Method)
      return fc.record({ channel: fc.nat(0xffff), method, ...(hasContent && { content }) })
    })
    const commands = fc.tuple(...methods)
    await fc.assert(
      fc.property(commands, fc.integer({ min: 1, max: 10_000 }), (all, chunkBytes) => {
        expect(read(write(...all), chunkBytes)).toEqual(all)
      }),
      { numRuns: runs(30) },
    )
  })
})

describe('tables', () => {
  const value = fc.letrec<{ value: Value }>((tie) => ({
    value: fc.oneof(
      { depthSize: 'small', withCrossShrink: true },
      fc.boolean(),
      fc.double({ noNaN: true }),
      fc.integer(),
      fc.maxSafeInteger(),
      fc.bigInt({ min: BigInt(Number.MAX_SAFE_INTEGER) + 1n, max: 2n ** 63n - 1n }),
      fc.string({ unit: 'grapheme' }),
      fc.constant(null),
      fc.uint8Array().map((bytes) => Buffer.from(bytes)),
      fc.nat().map((seconds) => new Date(seconds * 1000)),
      fc.tuple(fc.nat(), fc.nat(255)).map(([digits, places]) => new Decimal(digits, places)),
      fc.array(tie('value')),
      fc.dictionary(fc.string({ maxLength: 20 }), tie('value')),
    ),
  })).value
  const headers = fc.dictionary(fc.string({ maxLength: 20 }), value)

  it('arrive as they were sent', async () => {
    await fc.assert(
      fc.property(headers, (table) => {
        expect(readHeaders(writeProperties({ headers: table }))).toEqual(table)
      }),
    )
  })

  it("support all of RabbitMQ's types", () => {
    const entries: readonly (readonly [type: string, bytes: string, value: Value])[] = [
      ['t', '01', true],
      ['b', 'ff', -1],
      ['B', 'ff', 255],
      ['s', 'fffe', -2],
      ['u', 'fffe', 65_534],
      ['I', 'fffffffe', -2],
      ['i', 'fffffffe', 4_294_967_294],
      ['l', 'fffffffffffffffe', -2],
      ['L', 'fffffffffffffffe', -2],
      ['L', '7fffffffffffffff', 2n ** 63n - 1n],
      ['f', '3f000000', 0.5],
      ['d', '3fe0000000000000', 0.5],
      ['D', '02000007cf', new Decimal(1999, 2)],
      ['S', '00000002c3a9', 'é'],
      ['S', '00000002c328', Buffer.from('c328', 'hex')],
      ['x', '000000020001', Buffer.from('0001', 'hex')],
      ['T', '000000003b9aca00', new Date(1_000_000_000_000)],
      ['V', '', null],
      ['A', '000000027401', [true]],
      ['F', '0000000401617401', { a: true }],
    ]
    const parts = entries.map(([type, bytes], i) => {
      return Buffer.concat([Buffer.from([1, 65 + i]), Buffer.from(type), hex(bytes)])
    })
    const size = Buffer.alloc(4)
    size.writeUInt32BE(Buffer.concat(parts).length)
    const found = readHeaders(Buffer.concat([hex('2000'), size, ...parts]))
    expect(Object.values(found)).toEqual(entries.map(([, , value]) => value))
  })

  it('hold a field with the name __proto__, which changes no prototype', () => {
    const table = readHeaders(hex('2000 0000000f 095f5f70726f746f5f5f 46 00000000'))
    expect(Object.getPrototypeOf(table)).toBe(Object.prototype)
    expect(Object.keys(table)).toEqual(['__proto__'])
  })

  function readHeaders(bytes: Uint8Array): Table {
    return readProperties(bytes).headers!
  }
})

describe('properties', () => {
  it('arrive as they were sent', () => {
    const properties = { contentType: 'text/plain', deliveryMode: 2, timestamp: 1_700_000_000, appId: 'shop' }
    expect(readProperties(writeProperties(properties))).toEqual(properties)
    expect(writeProperties({ priority: 5 })).toEqual(hex('0800 05'))
    expect(writeProperties({})).toEqual(hex('0000'))
  })

  it('keep the bytes of everything that is not edited', () => {
    // The headers are a: an octet, b: true. The expiration is 9.
    const bytes = hex('2100 00000008 0161 4207 0162 7401 0139')
    expect(editProperties(bytes, { expiration: undefined, priority: 1 })).toEqual(
      hex('2800 00000008 0161 4207 0162 7401 01'),
    )
    expect(editHeaders(bytes, { b: undefined, c: false })).toEqual(hex('2100 00000008 0161 4207 0163 7400 0139'))
    expect(editHeaders(hex('0800 05'), { c: false })).toEqual(hex('2800 00000004 0163 7400 05'))
  })
})

describe('malformed bytes', () => {
  it.each([
    ['a frame without its end', '08 0000 00000000 00', 501],
    ['a frame above the maximum', '03 0001 ffffffff', 501],
    ['an unknown type of frames', '07 0001 00000000 ce', 501],
    ['fields that are cut short', '01 0001 00000005 003c 0050 00 ce', 501],
    ['fields that are too long', '01 0001 0000000e 003c 0050 0000000000000102 01 00 ce', 501],
    ['an unknown method', '01 0001 00000004 003c 00ff ce', 503],
    ['an unknown type in a table', '01 0001 0000000f 0032 000a 0000 00 00 00000003 0161 3f ce', 502],
    ['a table that is longer than its frame', '01 0001 0000000c 0032 000a 0000 00 00 ffffffff ce', 501],
    ['a header without a method', '02 0001 0000000e 003c 0000 0000000000000002 0000 ce', 505],
    ['a body without a method', '03 0001 00000001 00 ce', 505],
  ])('cause an error: %s', (_, bytes, code) => {
    expect(codeOf(() => read(hex(bytes)))).toBe(code)
  })

  it('cause an error: a method or too long a body instead of the announced message', () => {
    const method = '01 0002 00000010 003c 0028 0000 046c6f6773 03612e62 01 ce'
    expect(codeOf(() => read(hex(`${method} ${method}`)))).toBe(505)
    const header = '02 0002 0000000e 003c 0000 0000000000000001 0000 ce'
    expect(codeOf(() => read(hex(`${method} ${header} 03 0002 00000002 6869 ce`)))).toBe(505)
    const huge = '02 0002 0000000e 003c 0000 0000000100000001 0000 ce'
    expect(codeOf(() => read(hex(`${method} ${huge}`)))).toBe(406)
  })

  it('cause an error: endlessly nested tables', () => {
    const depth = 700
    const sizes = Array.from({ length: depth }, (_, i) => {
      const size = Buffer.alloc(5)
      size.write('A')
      size.writeUInt32BE(5 * (depth - 1 - i), 1)
      return size
    })
    const table = Buffer.concat([hex('0161'), ...sizes])
    const size = Buffer.alloc(4)
    size.writeUInt32BE(table.length)
    expect(codeOf(() => readProperties(Buffer.concat([hex('2000'), size, table])))).toBe(502)
  })

  it('never cause anything but an AmqpError', async () => {
    const whole = write({ channel: 1, method: publish, content: { properties: hex('0000'), body: hex('00') } })
    await fc.assert(
      fc.property(fc.nat(whole.length - 1), fc.nat(255), (place, byte) => {
        const bytes = Uint8Array.from(whole)
        bytes[place] = byte
        try {
          read(bytes)
        } catch (error) {
          expect(error).toBeInstanceOf(AmqpError)
        }
      }),
    )
  })
})

it('a frame may have a payload of frame_max bytes, since some clients do not count the overhead', () => {
  const sizes: number[] = []
  const frames = new FrameReader(FRAME_MAX, (_, __, payload) => sizes.push(payload.length) > 0)
  const frameOf = (bytes: number) => {
    const frame = Buffer.alloc(bytes + 8)
    frame.writeUInt8(3, 0)
    frame.writeUInt32BE(bytes, 3)
    frame.writeUInt8(206, bytes + 7)
    return frame
  }
  frames.push(frameOf(FRAME_MAX))
  expect(sizes).toEqual([FRAME_MAX])
  expect(codeOf(() => frames.push(frameOf(FRAME_MAX + 1)))).toBe(501)
})
