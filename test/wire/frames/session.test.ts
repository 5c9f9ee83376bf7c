import { describe, expect, it } from 'vitest'
import { FrameKind } from '../../../wire/frame.ts'
import {
  decodeConfirmFrame,
  decodeSessionFrame,
  encodeConfirmFrame,
  encodeSessionFrame,
  heartbeatFrame,
  partedFrame,
  type SessionFrames,
} from '../../../wire/frames/session.ts'
import { fc } from '../../support/property.ts'
import { flips, hex, prefixes } from '../support.ts'

const frames: { [K in keyof SessionFrames]: SessionFrames[K] } = {
  [FrameKind.hello]: {
    version: 1,
    release: '0.8.0',
    name: 'billing',
    token: 'secret',
    session: 4097,
    connection: 2,
    held: [{ consumer: 4098, runs: [[5, 2]] }],
  },
  [FrameKind.welcome]: {
    version: 1,
    node: 'n1',
    machineVersion: 10,
    clockMs: 1_700_000_000_000,
    session: 4097,
    epoch: 8192,
    lastSequence: 7,
    outcomes: [{ sequence: 3, code: 'NotFound', message: 'no such queue' }],
    consumers: [4098],
    heartbeatMs: 5000,
  },
  [FrameKind.request]: [[1, 'price.quote', 5000, Uint8Array.of(0, 7)]],
  [FrameKind.reply]: [
    ['token', Uint8Array.of(0, 7)],
    ['token', null, 'out of stock'],
  ],
  [FrameKind.query]: { id: 1, what: 'queue', name: 'billing', consistent: true },
  [FrameKind.outcome]: { sequence: 7, result: { consumer: 4098 } },
  [FrameKind.settled]: { tag: 3, stale: [[4098, 5, 2]] },
  [FrameKind.requested]: [['token', 'price.quote', Uint8Array.of(0, 7), 5000, 4099, '', 0]],
  [FrameKind.replied]: [
    [1, Uint8Array.of(0, 7)],
    [2, null, 'NoResponders', 'nobody'],
  ],
  [FrameKind.answer]: { id: 1, value: { ready: 3 } },
  [FrameKind.cancelled]: { consumer: 4098, reason: 'the queue was deleted' },
  [FrameKind.received]: { consumer: 4098, count: 2 },
  [FrameKind.suspended]: { consumer: 4098 },
  [FrameKind.removed]: { consumer: 4098, delivery: 3 },
  [FrameKind.broadcast]: [['listen', 1, 'a.*']],
  [FrameKind.feedback]: [['token', 1]],
  [FrameKind.rates]: { rates: { messagesPerSecond: 20 } },
  [FrameKind.late]: { clockMs: 1_700_000_000_000 },
  [FrameKind.leader]: { hasLeader: false },
  [FrameKind.heard]: [['missed', 1, 3]],
  [FrameKind.fault]: { code: 'Unauthorized', message: 'no' },
  [FrameKind.goodbye]: { graceMs: 5000 },
  [FrameKind.leave]: { ends: true },
  [FrameKind.resumed]: { lastSequence: 7, outcomes: [{ sequence: 3, code: 'NotFound' }], consumers: [4098] },
}
const kinds = Object.keys(frames).map((kind) => Number(kind) as keyof SessionFrames)

/** Makes values comparable that went through MessagePack, which returns byte strings as views. */
function plain(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value, (_, each) => (each instanceof Uint8Array ? [...each] : (each as unknown))))
}

describe('session frames', () => {
  it('have these layouts where they are fixed', () => {
    expect(hex(encodeConfirmFrame(0, 7))).toBe('41000000' + '00000000' + '0000000000001c40')
    expect(hex(heartbeatFrame)).toBe('60')
    expect(hex(partedFrame)).toBe('4c')
    expect(hex(encodeSessionFrame(FrameKind.settled, { tag: 3, stale: [] }))).toBe(
      '43' + 'de0002' + 'a3746167' + '03' + 'a57374616c65' + '90',
    )
  })

  it.each(kinds)('of kind %i decode to the value that was encoded', (kind) => {
    const frame = encodeSessionFrame(kind, frames[kind] as never)
    expect(frame[0]).toBe(kind)
    expect(plain(decodeSessionFrame(frame))).toEqual(plain(frames[kind]))
  })

  it.each(kinds)(
    'of kind %i throw an Error if they are truncated, and nothing but an Error if a byte is changed',
    (kind) => {
      const frame = encodeSessionFrame(kind, frames[kind] as never)
      for (const cut of prefixes(frame)) expect(() => decodeSessionFrame(cut)).toThrow(Error)
      for (const corrupted of flips(frame)) {
        try {
          decodeSessionFrame(corrupted)
        } catch (error) {
          expect(error).toBeInstanceOf(Error)
        }
      }
    },
  )

  it('can confirm any sequence, and a confirm that is truncated throws RangeError', async () => {
    await fc.assert(fc.property(fc.maxSafeNat(), (upTo) => decodeConfirmFrame(encodeConfirmFrame(0, upTo)) === upTo))
    for (const cut of prefixes(encodeConfirmFrame(0, 7))) expect(() => decodeConfirmFrame(cut)).toThrow(RangeError)
  })

  it('do not share their bytes with later frames', () => {
    const first = encodeSessionFrame(FrameKind.answer, { id: 1, value: 'first' })
    encodeSessionFrame(FrameKind.answer, { id: 2, value: 'other' })
    expect(decodeSessionFrame(first)).toEqual({ id: 1, value: 'first' })
  })
})

describe('kinds of frames', () => {
  it('never change their numbers, since log frames are on disk and other frames go between versions', () => {
    expect(FrameKind).toEqual({
      publish: 1,
      settle: 2,
      control: 3,
      batch: 4,
      pipeline: 5,
      flow: 6,
      node: 16,
      refusedPublish: 17,
      fire: 18,
      backfill: 19,
      hello: 32,
      request: 33,
      reply: 34,
      query: 35,
      leave: 36,
      broadcast: 37,
      welcome: 64,
      confirm: 65,
      outcome: 66,
      settled: 67,
      deliver: 68,
      requested: 69,
      replied: 70,
      answer: 71,
      cancelled: 73,
      fault: 74,
      goodbye: 75,
      parted: 76,
      resumed: 77,
      received: 78,
      suspended: 79,
      removed: 80,
      heard: 81,
      feedback: 82,
      leader: 83,
      rates: 84,
      late: 85,
      heartbeat: 96,
    })
  })
})
