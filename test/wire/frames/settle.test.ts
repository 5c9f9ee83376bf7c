import { describe, expect, it } from 'vitest'
import { viewOf } from '../../../wire/frame.ts'
import {
  encodeSettleFrame,
  readSettleItem,
  type SettleItem,
  SettleOutcome,
  settleFailure,
  settleItemCount,
} from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import { fc } from '../../support/property.ts'
import { flips, hex, prefixes } from '../support.ts'

const stamp = { group: 0, session: 4097, epoch: 8192, tag: 3, seen: 6 }
const ack: SettleItem = { consumer: 4098, firstDelivery: 5, count: 2, outcome: SettleOutcome.accepted, ms: 0 }
const nack: SettleItem = { consumer: 4099, firstDelivery: 1, count: 1, outcome: SettleOutcome.released, ms: 300 }

function count(frame: Uint8Array): number | undefined {
  return settleItemCount(viewOf(frame), 0, frame.length, true)
}

const item: fc.Arbitrary<SettleItem> = fc.record({
  consumer: fc.maxSafeNat(),
  firstDelivery: fc.maxSafeNat(),
  count: fc.nat(0xffff_ffff),
  outcome: fc.constantFrom(...Object.values(SettleOutcome)),
  ms: fc.nat(limits.delayMsMax),
  error: fc.option(fc.string({ unit: 'grapheme', maxLength: 9 }), { nil: undefined }),
})

describe('a settle frame', () => {
  it('has this layout', () => {
    expect(hex(encodeSettleFrame(stamp, [ack, nack]))).toBe(
      [
        '02010000' + '70000000', // kind, version, group; length
        '000000000001b040' + '000000000000c040', // session 4097, epoch 8192
        '0000000000000840' + '0000000000001840', // tag 3, seen 6
        '02000000' + '00000000', // 2 items, no table
        '000000000002b040' + '0000000000001440' + '02000000' + '01000000' + '00000000' + '00000000',
        '000000000003b040' + '000000000000f03f' + '01000000' + '02000000' + '2c010000' + '00000000',
      ].join(''),
    )
  })

  it('decodes to the items that were encoded', async () => {
    await fc.assert(
      fc.property(fc.array(item, { maxLength: 20 }), (items) => {
        const frame = encodeSettleFrame(stamp, items)
        expect(count(frame)).toBe(items.length)
        const read = items.map((_, i) => {
          const { error, ...rest } = readSettleItem(viewOf(frame), 0, i)
          return { ...rest, error: error === 0 ? undefined : settleFailure(frame, viewOf(frame), 0, error)?.error }
        })
        expect(read).toEqual(items)
      }),
    )
  })

  it('is malformed if it is truncated anywhere, and never makes its reader throw, whichever byte is changed', () => {
    const frame = encodeSettleFrame(stamp, [ack, nack])
    for (const cut of prefixes(frame)) expect(count(cut)).toBeUndefined()
    for (const corrupted of flips(frame)) {
      const items = count(corrupted) ?? 0
      expect(items === 0 || items === 2).toBe(true)
      for (let i = 0; i < items; i++) expect(() => readSettleItem(viewOf(corrupted), 0, i)).not.toThrow()
    }
  })

  it('is malformed with a byte after its last item', () => {
    const longer = new Uint8Array([...encodeSettleFrame(stamp, [ack]), 0])
    viewOf(longer).setUint32(4, longer.length, true)
    expect(count(longer)).toBeUndefined()
  })

  it('is malformed with more items than allowed', () => {
    const items = (n: number) => Array.from({ length: n }, () => ack)
    expect(count(encodeSettleFrame(stamp, items(limits.frameSettlesMax)))).toBe(limits.frameSettlesMax)
    expect(count(encodeSettleFrame(stamp, items(limits.frameSettlesMax + 1)))).toBeUndefined()
  })
})
