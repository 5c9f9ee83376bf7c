/** Frames with messages in the form of machine version 5, and with an extended header. */
import { describe, expect, it } from 'vitest'
import { framesOf } from '../../../node/gateway/queries/find.ts'
import { compactEntry } from '../../../node/machine/entry/compact-entry.ts'
import { messagePosition } from '../../../node/machine/entry/entry.ts'
import { MessageReader } from '../../../node/replica/body-reader.ts'
import { EntryType } from '../../../raft/index.ts'
import { FrameKind, viewOf } from '../../../wire/frame.ts'
import { readPublishFrame } from '../../../wire/frames/publish.ts'
import { fc, runs } from '../../support/property.ts'
import { damagedFrame, frameWithMessages } from '../random/frame-forms.ts'
import { encodeFrame, entryOf, withExtendedHeader } from '../support/frames.ts'
import { toVersion5 } from '../support/version-5.ts'
import { codeOf, World } from '../support/world.ts'

const batch = { partition: 0, timestampMs: 7, producer: undefined }
const SENDER = { session: 7, epoch: 7, sequence: 1 }

function worldAt(version: number) {
  const world = new World()
  world.machine.raise(version)
  const client = world.open()
  client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['s'] })
  const apply = (frame: Uint8Array) => world.applyBytes(entryOf(world.timeMs, [frame]))
  return { machine: world.machine, client, apply }
}

describe('the two forms of a frame', () => {
  it('have the same effects in version 6, and each counts as a repeat of the other', async () => {
    await fc.assert(
      fc.property(frameWithMessages, (frameOf) => {
        const [one, other] = [worldAt(6), worldAt(6)]
        const extended = withExtendedHeader(encodeFrame(frameOf(one.client)))
        const old = toVersion5(extended)!
        expect(one.apply(extended)).toEqual(other.apply(old))
        const { lastSequence } = one.machine.sessions.get(one.client.session)!
        expect(lastSequence).toBeGreaterThanOrEqual(one.client.sequence)
        expect(one.apply(old)).toEqual(other.apply(extended))
        expect(one.machine.sessions.get(one.client.session)!.lastSequence).toBe(lastSequence)
        expect(one.machine.stateHash()).toBe(other.machine.stateHash())
      }),
    )
  })

  it('are both readable or both malformed, and the conversion never makes a frame longer', async () => {
    const kindOf = (frame: Uint8Array | undefined) =>
      frame && readPublishFrame(frame, viewOf(frame), 0, frame.length)?.kind
    await fc.assert(
      fc.property(damagedFrame, (frameOf) => {
        const frame = frameOf(SENDER)
        const old = toVersion5(frame)
        if (old !== undefined) expect(kindOf(old)).toBe(kindOf(frame))
        else expect([undefined, FrameKind.batch, FrameKind.flow]).toContain(kindOf(frame))
        expect(old?.length ?? 0).toBeLessThanOrEqual(frame.length)
      }),
      { numRuns: runs(1000) },
    )
  })

  it('give the same messages by position, also after others were cut out of the entry', async () => {
    await fc.assert(
      fc.property(frameWithMessages, (frameOf) => {
        const frame = frameOf(SENDER)
        const extended = withExtendedHeader(encodeFrame({ ...frame, sizes: frame.topics.map((_, i) => 500 + i) }))
        const last = frame.topics.length - 1
        const position = messagePosition(0, last)
        const found = [extended, toVersion5(extended)!].flatMap((bytes) => {
          const whole = entryOf(0, [bytes])
          const cut = compactEntry(whole, [[position, 1]])
          expect(cut.length).toBeLessThanOrEqual(whole.length - 400 * last)
          return [whole, cut].map((data) => {
            const entry = { index: 1, term: 1, type: EntryType.command, data }
            expect(framesOf(entry, new Set([7]))).toMatchObject([{ first: 1, count: last + 1 }])
            return new MessageReader().read(entry, position, 1)
          })
        })
        expect(found[0]).toMatchObject({ sequence: 1 + last, message: new Uint8Array(500 + last) })
        expect(found).toEqual(found.map(() => found[0]))
      }),
    )
  })
})

it('rejects a batch of its own kind in version 5, and applies the same frame after the raise', () => {
  const { machine, client, apply } = worldAt(5)
  const frame = encodeFrame({ ...client.publishFrame('s'), batch })
  expect(frame[0]).toBe(FrameKind.batch)
  expect(codeOf(apply(frame))).toBe('Protocol')
  machine.raise(6)
  expect(codeOf(apply(frame))).toBe('ok')
})

it.each([
  { kind: 'publish frame', more: {}, number: 14, outcomes: 2 },
  { kind: 'transaction', more: { acks: [] }, number: 17, outcomes: 1 },
  { kind: 'batch', more: { batch }, number: 31, outcomes: 1 },
])('rejects a $kind with an unknown attribute, and the session continues', ({ more, number, outcomes }) => {
  const { client, apply } = worldAt(6)
  const frame = { ...client.publishFrame('s', 's'), attributes: { key: 'k' }, ...more }
  const message = `the frame has the message attribute ${number}, which machine version 6 does not know`
  expect(apply(withExtendedHeader(encodeFrame(frame), 2 ** number))).toMatchObject([
    ...Array(outcomes).fill({ outcome: { code: 'Unsupported', message } }),
    { type: 'confirm', upTo: client.sequence - 1 },
  ])
  const next = apply(encodeFrame({ ...client.publishFrame('s'), batch }))
  expect(next).toContainEqual(
    expect.objectContaining({
      outcome: expect.objectContaining({ result: expect.objectContaining({ firstOffset: 0 }) }),
    }),
  )
})
