import { describe, expect, it } from 'vitest'
import { logHeader, viewOf } from '../../../wire/frame.ts'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { readRefusedPublishFrame, refusePublishFrame } from '../../../wire/frames/refused-publish.ts'
import { limits } from '../../../wire/limits.ts'
import { flips, hex, prefixes } from '../support.ts'

const stamp = { group: 3, session: 4097, epoch: 8192, sequence: 5, seen: 2 }

function published(): Uint8Array {
  const builder = new PublishFrameBuilder()
  for (const topic of ['a', 'a', 'b']) builder.add(topic, new Uint8Array(1000))
  return builder.finish(stamp)
}

function read(frame: Uint8Array) {
  return readRefusedPublishFrame(viewOf(frame), 0, frame.length)
}

describe('a refused publish frame', () => {
  it('has this layout: the sender, the sequences and the reason, but no bodies', () => {
    expect(hex(refusePublishFrame(published(), 'DiskFull'))).toBe(
      [
        '11010300' + '31000000', // kind, version, group 3; length
        '000000000001b040' + '000000000000c040', // session 4097, epoch 8192
        '0000000000001440' + '0000000000000040', // sequence 5, seen 2
        '03000000' + '00000000', // 3 messages, no table
        '01', // DiskFull
      ].join(''),
    )
  })

  it('says how many messages are refused, and why, at any offset in an entry', () => {
    const frame = refusePublishFrame(published(), 'DiskFull')
    const refused = { count: 3, code: 'DiskFull', isTransaction: false }
    expect(read(frame)).toEqual(refused)
    const entry = new Uint8Array(100 + frame.length)
    entry.set(frame, 50)
    expect(readRefusedPublishFrame(viewOf(entry), 50, frame.length)).toEqual(refused)
  })

  it('does not change the frame that it replaces', () => {
    const frame = published()
    refusePublishFrame(frame, 'DiskFull')
    expect(hex(frame)).toBe(hex(published()))
  })

  it('is not read if it is truncated or longer, or has another code, no messages or too many', () => {
    const frame = refusePublishFrame(published(), 'DiskFull')
    for (const cut of prefixes(frame)) expect(read(cut)).toBeUndefined()
    expect(readRefusedPublishFrame(viewOf(frame), 1, frame.length)).toBeUndefined()
    const longer = new Uint8Array(frame.length + 1)
    longer.set(frame)
    expect(read(longer)).toBeUndefined()
    for (const flipped of flips(frame)) {
      const count = logHeader.count(viewOf(flipped), 0)
      const found = read(flipped)
      if (found !== undefined) expect(found).toMatchObject({ count, code: 'DiskFull' })
    }
    const corrupted = (change: (view: DataView) => void) => {
      const copy = frame.slice()
      change(viewOf(copy))
      return read(copy)
    }
    expect(corrupted((view) => view.setUint8(48, 0))).toBeUndefined()
    expect(corrupted((view) => view.setUint8(48, 2))).toBeUndefined()
    expect(corrupted((view) => view.setUint8(1, 2))).toBeUndefined()
    expect(corrupted((view) => view.setUint32(40, 0, true))).toBeUndefined()
    expect(corrupted((view) => view.setUint32(40, limits.frameMessagesMax + 1, true))).toBeUndefined()
    expect(corrupted((view) => view.setUint32(44, 1, true))).toBeUndefined()
  })
})
