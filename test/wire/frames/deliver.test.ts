import { describe, expect, it } from 'vitest'
import { joinParts } from '../../../wire/collections/byte-parts.ts'
import { decodeDeliverFrame, encodeDeliverFrame, type OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import { decode, encode } from '../../../wire/values/msgpack.ts'
import { fc } from '../../support/property.ts'
import { flips, hex, prefixes } from '../support.ts'

const rows: OutgoingDelivery[] = [
  { session: 4097, sequence: 1, wallMs: 1000, topic: 'a', attempt: 1, message: Uint8Array.of(1, 2) },
  { session: 4097, sequence: 2, wallMs: 1001, topic: 'a', attempt: 3, message: Uint8Array.of(3) },
]

const deaths = [{ queue: 'q', reason: 'failed', attempts: 3, count: 1, wallMs: 5, error: 'no paper' }] as const
const row: fc.Arbitrary<OutgoingDelivery> = fc.record(
  {
    session: fc.maxSafeNat(),
    sequence: fc.maxSafeNat(),
    wallMs: fc.maxSafeNat(),
    topic: fc.constantFrom('a', 'orders.created', 'ü.ñ'),
    attempt: fc.nat(0xffff),
    message: fc.uint8Array({ maxLength: 30 }),
    deaths: fc.constant(deaths),
    key: fc.constantFrom('acme', 'ü'),
    priority: fc.nat(31),
  },
  { requiredKeys: ['session', 'sequence', 'wallMs', 'topic', 'attempt', 'message'] },
)

describe('a deliver frame', () => {
  it('has this layout', () => {
    expect(hex(joinParts(encodeDeliverFrame(0, 4098, 5, rows)))).toBe(
      [
        '44010000' + '02000000', // kind, version, group; 2 deliveries
        '000000000002b040' + '0000000000001440', // consumer 4098, first delivery 5
        '03000000' + '0100' + '61', // 3 bytes of topics
        '000000000001b040' + '000000000000f03f' + '0000000000408f40' + '02000000' + '0000' + '0100',
        '000000000001b040' + '0000000000000040' + '0000000000488f40' + '03000000' + '0000' + '0300',
        '010203',
      ].join(''),
    )
  })

  it('decodes to the deliveries that were encoded, with consecutive numbers', async () => {
    await fc.assert(
      fc.property(
        fc.array(row, { maxLength: 20 }),
        fc.nat(1e9),
        fc.option(fc.maxSafeNat(), { nil: undefined }),
        (deliveries, first, fence) => {
          const decoded = decodeDeliverFrame(joinParts(encodeDeliverFrame(0, 4098, first, deliveries, fence)))
          const expected = deliveries.map((each, i) => ({ ...each, delivery: first + i, fence }))
          expect(decoded).toEqual({ consumer: 4098, deliveries: expected })
        },
      ),
    )
  })

  it('has its extras after the messages, so that a client of the first release reads the same as without them', () => {
    const frame = joinParts(encodeDeliverFrame(0, 4098, 5, [{ ...rows[0]!, key: 'acme', priority: 9 }, rows[1]!], 77))
    const plain = joinParts(encodeDeliverFrame(0, 4098, 5, rows))
    expect(hex(frame.subarray(0, plain.length))).toBe(hex(plain))
    expect(decode(frame.subarray(plain.length))).toEqual({ fence: 77, key: ['acme', null], priority: [9, null] })
  })

  it('may have extras that its reader does not know', () => {
    const extras = encode({ colour: ['red', null], key: [null, 'acme'] })
    const plain = joinParts(encodeDeliverFrame(0, 4098, 5, rows))
    const frame = new Uint8Array([...plain, ...extras])
    expect(decodeDeliverFrame(frame).deliveries.map(({ key }) => key)).toEqual([undefined, 'acme'])
  })

  it('throws only RangeError if it is truncated or a byte is changed', () => {
    const plain = joinParts(encodeDeliverFrame(0, 4098, 5, rows))
    for (const cut of prefixes(plain)) expect(() => decodeDeliverFrame(cut)).toThrow(RangeError)
    const frame = joinParts(
      encodeDeliverFrame(0, 4098, 5, [{ ...rows[0]!, key: 'acme', priority: 9, deaths }, rows[1]!], 77),
    )
    for (const corrupted of [...prefixes(frame), ...flips(frame)]) {
      try {
        decodeDeliverFrame(corrupted)
      } catch (error) {
        expect(error).toBeInstanceOf(RangeError)
      }
    }
  })
})
