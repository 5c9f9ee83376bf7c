/** Stored batches in the state machine, which sees only their counts and sizes. */
import { describe, expect, it } from 'vitest'
import { compactEntry } from '../../../../node/machine/index.ts'
import { viewOf } from '../../../../wire/frame.ts'
import { PublishFrameBuilder, readPublishFrame } from '../../../../wire/frames/publish.ts'
import { fc, runs } from '../../../support/property.ts'
import { encodeFrame, entryOf } from '../../support/frames.ts'
import { toVersion5 } from '../../support/version-5.ts'
import { codeOf, World } from '../../support/world.ts'
import { plain, producerScene } from './scene.ts'

function storedScene(...given: Parameters<typeof producerScene>) {
  const made = producerScene(...given)
  const stored = { from: made.world.open({ isLocal: true }), size: 100, decodedBytes: 5_000 }
  return { ...made, stored }
}

it('gives each record an offset and a sequence, and counts the stored bytes', () => {
  const { world, send, stored, read } = storedScene()
  expect([send(3, stored), send(1, { ...stored, decodedBytes: undefined }), send(2, stored)]).toEqual([0, 3, 4])
  expect(read()).toEqual([0, 1, 2, 3, 4, 5])
  expect(world.machine.streams.info('s')!.partitions).toEqual([{ first: 0, next: 6, bytes: 300 }])
})

it('counts the stored bytes for the retention', () => {
  const { send, stored, offsets } = storedScene({ retention: { bytes: 250 } })
  for (let i = 0; i < 4; i++) send(10, stored)
  expect(offsets()).toMatchObject({ first: 10, next: 40 })
})

it('recognizes a resent batch in either form', () => {
  const { send, stored, newProducer } = storedScene()
  const producer = plain(newProducer(), 0)
  expect([stored, stored, {}].map((form) => send(3, { ...form, producer }))).toEqual([0, 0, 0])
})

describe('refuses a stored batch, and accepts its records as single messages,', () => {
  it.each([
    ['for a store', { latest: true }, undefined],
    ['for a stream with keys', { keys: true }, undefined],
    ['for a stream with a group', {}, { type: 'declareGroup', stream: 's', queue: 's.g' }],
    ['if another stream is bound', {}, { type: 'declareStream', stream: 't', retention: {}, bind: ['#'] }],
  ] as const)('%s', (_, declaration, command) => {
    const { world, client, send, stored } = storedScene(declaration)
    if (command !== undefined) expect(codeOf(client.control(command))).toBe('ok')
    expect(world.machine.streams.partition('s', 0)!.acceptsStoredBatches).toBe(false)
    expect([send(['a', 'b'], stored), send(['a', 'b'])]).toEqual(['Conflict', 0])
  })

  it('if a queue is bound, whatever the sequence of the producer', () => {
    const { client, send, stored, newProducer } = storedScene()
    const id = newProducer()
    client.queue('q', 's')
    const outcomes = [0, 2].map((sequence) => send(2, { ...stored, producer: plain(id, sequence) }))
    expect([...outcomes, send(2, { producer: plain(id, 0) })]).toEqual(['Conflict', 'Conflict', 0])
  })

  it('for a while after a refusal, so that it cannot overtake the refused batch', () => {
    const { world, client, send, stored } = storedScene()
    client.queue('q', 's')
    const first = send(2, stored)
    client.control({ type: 'deleteQueue', queue: 'q' })
    const second = send(2, stored)
    world.advance(10_000)
    expect([first, second, send(2, stored)]).toEqual(['Conflict', 'Conflict', 0])
  })

  it('from a session outside the nodes', () => {
    const { client, send, stored } = storedScene()
    expect([send(2, { ...stored, from: client }), send(2)]).toEqual(['Validation', 0])
  })
})

it('begins a new segment before the decoded messages exceed the largest size of a segment', () => {
  const { world, client, send, stored } = storedScene()
  for (let i = 0; i < 70; i++) send(4, { ...stored, decodedBytes: 4 * 1024 * 1024 })
  client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
  expect(world.machine.streams.segments().map(({ first, next }) => (next - first) / 4)).toEqual([32, 32, 6])
})

it('does not exist in machine version 5', () => {
  const { world, frameOf, stored } = storedScene({}, new World(), 5)
  expect(world.machine.streams.partition('s', 0)!.acceptsStoredBatches).toBe(false)
  const frame = encodeFrame(frameOf(2, stored))
  expect(toVersion5(frame)).toBeUndefined()
  expect(codeOf(world.applyBytes(entryOf(world.timeMs, [frame])))).toBe('Protocol')
})

it('seals the stored batches of all partitions for the first group, and nothing after them', () => {
  const { world, client, send, stored } = storedScene({ partitions: 3 })
  for (const partition of [0, 1, 2]) send(1, { partition })
  for (const partition of [0, 1, 1]) send(3, { ...stored, partition })
  send(1)
  const sealed = () =>
    world.machine.streams.segments().map(({ next, bytes, expansionBytes }) => [next, bytes, expansionBytes])
  expect(sealed()).toEqual([])
  for (const queue of ['s.g', 's.h']) {
    client.control({ type: 'declareGroup', stream: 's', queue })
    expect(sealed()).toEqual([
      [4, 102, 4_900],
      [7, 202, 9_800],
    ])
  }
})

it('plans reads by the decoded size', () => {
  const { world, send, stored } = storedScene()
  for (let i = 0; i < 5; i++) send(2, stored)
  expect(world.machine.streams.partition('s', 0)!.plan(1, 10, 6_000, 100, false).ranges).toMatchObject([
    { offset: 1, count: 1, position: 1 },
    { offset: 2, count: 2, position: 0 },
  ])
})

it('keeps a stored batch whole when its entry is compacted', () => {
  const { frameOf, stored } = storedScene()
  const batch = encodeFrame(frameOf(5, stored))
  const cut = compactEntry(entryOf(0, [batch, encodeFrame(frameOf(1, { size: 1_000 }))]), [[3, 1]])
  expect([cut.length < 1_000, Buffer.from(cut).includes(Buffer.from(batch))]).toEqual([true, true])
})

it('does not decode a stored batch with attributes', () => {
  const header = { partition: 0, timestampMs: 0, producer: undefined, stored: { count: 2, decodedBytes: 9 } }
  const builder = new PublishFrameBuilder(header)
  builder.add('s', new Uint8Array(9), { key: 'k' })
  const frame = builder.finish({ group: 0, session: 1, epoch: 1, sequence: 1, seen: 0 })
  expect(readPublishFrame(frame, viewOf(frame), 0, frame.length)).toBeUndefined()
})

it('survives any damage to the frame, and can be restored afterwards', async () => {
  const damage = fc.tuple(fc.integer({ min: 40, max: 125 }), fc.oneof(fc.constantFrom(0, 1, 0x20, 0xff), fc.nat(255)))
  const property = fc.property(fc.array(damage, { minLength: 1, maxLength: 2 }), (damages) => {
    const { world, client, frameOf, stored } = storedScene()
    const frame = encodeFrame(frameOf(3, stored))
    for (const [at, byte] of damages) frame[at] = byte
    const isStored = codeOf(world.applyBytes(entryOf(world.timeMs, [frame]))) === 'ok'
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    expect(world.machine.streams.segments().length).toBe(Number(isStored))
  })
  await fc.assert(property, { numRuns: runs(200) })
})
