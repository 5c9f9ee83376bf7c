// @needs simulation
import { describe, expect, it } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { findMessage } from '../../node/gateway/queries/find.ts'
import { normalizeRanges } from '../../node/machine/base/ranges.ts'
import { compactEntry } from '../../node/machine/entry/compact-entry.ts'
import { encodeEntry, messagePosition } from '../../node/machine/entry/entry.ts'
import { LiveMessages, Machine } from '../../node/machine/index.ts'
import { BodyReader, MessageReader } from '../../node/replica/body-reader.ts'
import { type Entry, EntryType } from '../../raft/index.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { encodeSettleFrame } from '../../wire/frames/settle.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { fc, runs } from '../support/property.ts'
import { randomLog } from './random/log.ts'
import { entriesOf } from './support/beside-model.ts'

function entryOf(frames: readonly Uint8Array[]): Entry {
  return { index: 1, term: 1, type: EntryType.command, data: encodeEntry({ timeMs: 5, wallMs: 6 }, frames) }
}

function publishFrame(bodies: readonly string[], sequence = 1): Uint8Array {
  const builder = new PublishFrameBuilder()
  for (const [i, body] of bodies.entries()) {
    const attributes = body.length % 2 === 0 ? { key: `ü${body}`, priority: i % 5, dedupId: `id-${i}` } : undefined
    builder.add(`topic${i % 3}`, Buffer.from(body), attributes)
  }
  return builder.finish({ group: 0, session: 7, epoch: 8, sequence, seen: 0 })
}

describe('the references of a state', () => {
  it('name the messages that were added, in whatever order they came', async () => {
    const index = fc.oneof(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 2 ** 40, max: 2 ** 40 + 9 }))
    const frame = fc.constantFrom(0, 0, 1, 4095)
    const run = fc.tuple(index, frame, fc.nat({ max: 40 }), fc.oneof(fc.constant(1), fc.integer({ min: 1, max: 40 })))
    await fc.assert(
      fc.property(fc.array(run, { maxLength: 200 }), fc.array(index, { maxLength: 5 }), (runs, lookups) => {
        const references = new LiveMessages()
        const expected = new Map<number, Set<number>>()
        for (const [i, [index, frame, first, count]] of runs.entries()) {
          references.add(index, messagePosition(frame, first), count)
          const positions = expected.get(index) ?? new Set()
          for (let n = 0; n < count; n++) positions.add(messagePosition(frame, first + n))
          expected.set(index, positions)
          // A lookup sorts a page, to which more is added later.
          if (i % 50 === 0) for (const lookup of lookups) references.messages(lookup)
        }
        expect([...references]).toEqual([...expected.keys()].sort((a, b) => a - b))
        for (const [index, positions] of expected) {
          const found = references
            .messages(index)
            .flatMap(([at, count]) => Array.from({ length: count }, (_, n) => at + n))
          expect(found).toEqual([...positions].sort((a, b) => a - b))
          expect(references.count(index)).toBe(positions.size)
        }
      }),
    )
  })

  it('merge overlapping runs without gaining or losing a message', async () => {
    const number = fc.oneof(fc.nat(20), fc.nat(40_000), fc.integer({ min: 16_380, max: 16_388 }))
    const added = fc.array(fc.tuple(fc.constantFrom(126, 127), number, number), { minLength: 10, maxLength: 100 })
    const property = fc.property(added, fc.constantFrom(2, 20, 40_000), (all, countMax) => {
      const references = new LiveMessages()
      for (const [index, at, count] of all) references.add(index, at, 1 + (count % countMax))
      for (const index of [126, 127]) {
        const own = all.filter(([each]) => each === index)
        expect(references.messages(index)).toEqual(
          normalizeRanges(own.map(([, at, count]) => [at, 1 + (count % countMax)])),
        )
      }
    })
    await fc.assert(property, { numRuns: runs(3_000) })
  })

  it('take no more memory if many queues have the same messages in a shuffled order', () => {
    const references = new LiveMessages()
    const before = process.memoryUsage().arrayBuffers
    for (let i = 0; i < 1_000_000; i++) references.add(1, (i * 7) % 1_000)
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(1_000_000)
    expect(references.messages(1)).toEqual([[0, 1_000]])
  })

  it('hold runs of any length', () => {
    const references = new LiveMessages()
    references.add(3, 5, 100_000)
    expect(references.messages(3)).toEqual([[5, 100_000]])
    expect(references.messages(2)).toEqual([])
    expect(references.messages(4)).toEqual([])
  })

  it('name each message that a checkpoint holds, and only entries before machine version 4', async () => {
    await fc.assert(
      fc.property(randomLog, fc.boolean(), (log, isRaised) => {
        const machine = new Machine()
        if (isRaised) machine.raise(MACHINE_VERSION)
        for (const [i, entry] of entriesOf(log).entries()) {
          machine.apply(i + 1, 1, entry)
          const checkpoint = machine.checkpoint()
          for (const _ of checkpoint.chunks());
          const references = checkpoint.references()
          if (!isRaised) {
            expect(references.tracksMessages).toBe(references.size === 0)
            continue
          }
          expect(references.tracksMessages).toBe(true)
          for (const name of machine.queues.names()) {
            const { indexes, positions } = machine.queues.peek(name, 1_000)!
            for (const [row, index] of indexes.entries()) {
              const runs = references.messages(index)
              expect(runs.some(([at, count]) => positions[row]! >= at && positions[row]! < at + count)).toBe(true)
            }
          }
        }
      }),
      { numRuns: runs(50) },
    )
  })
})

describe('a compacted entry', () => {
  const bodies = fc.array(fc.string({ maxLength: 30 }), { minLength: 1, maxLength: 12 })

  it('has the needed messages at their positions and lacks the others, however often it is compacted', async () => {
    const frames = fc.array(bodies, { minLength: 1, maxLength: 5 })
    await fc.assert(
      fc.property(
        frames,
        fc.array(fc.array(fc.boolean(), { minLength: 60, maxLength: 60 }), { maxLength: 3 }),
        (frames, cuts) => {
          const whole = entryOf(frames.map((each, i) => publishFrame(each, 100 * i)))
          const all = frames.flatMap((each, frame) => each.map((_, i) => messagePosition(frame, i)))
          let needed = all
          let left = all
          let entry = whole
          for (const cut of cuts) {
            needed = needed.filter((position) => cut[all.indexOf(position)])
            const data = compactEntry(entry.data, normalizeRanges(needed.map((position) => [position, 1])))
            expect(data.length).toBeLessThanOrEqual(entry.data.length)
            if (data !== entry.data) left = needed
            entry = { ...entry, data }
          }
          const reader = new MessageReader()
          const expected = new MessageReader()
          for (const position of all) {
            const found = reader.read(entry, position, 3)
            if (needed.includes(position)) expect(found).toEqual(expected.read(whole, position, 3))
            // An entry stays as it was if a copy would be no smaller.
            else if (found !== undefined) expect(found).toEqual(expected.read(whole, position, 3))
            if (!left.includes(position)) expect(found).toBeUndefined()
          }
        },
      ),
    )
  })

  it('keeps the errors of dead letters', () => {
    const settled = (error: string) =>
      encodeSettleFrame({ group: 0, session: 1, epoch: 1, tag: 1, seen: 0 }, [
        { consumer: 1, firstDelivery: 1, count: 1, outcome: 3, ms: 0, error },
      ])
    const whole = entryOf([settled('one'), publishFrame(['a'.repeat(500), 'b']), settled('two')])
    const data = compactEntry(whole.data, [[messagePosition(2, 1), 1]])
    const reader = new MessageReader()
    expect(data.length).toBeLessThan(whole.data.length - 500)
    expect(reader.readError({ ...whole, data }, messagePosition(2, 1))).toEqual({ error: 'two' })
    expect(reader.readError({ ...whole, data }, messagePosition(0, 1))).toBeUndefined()
  })

  it('takes the same space for a message, however many neighbours and frames there were', () => {
    const sizeAmong = (neighbours: number, frames: number) => {
      const frame = publishFrame(['a'.repeat(128), ...new Array<string>(neighbours).fill('b'.repeat(128))])
      return compactEntry(entryOf(new Array(frames).fill(frame)).data, [[0, 1]]).length
    }
    expect(sizeAmong(1000, 50)).toBe(sizeAmong(1, 1))
  })

  it('lets a search by id find a message that is left, and its frame', async () => {
    const whole = entryOf([publishFrame(['a', 'b']), publishFrame(['c'.repeat(501), 'd', 'e', 'f'], 3)])
    const entry = { ...whole, data: compactEntry(whole.data, [[messagePosition(1, 2), 1]]) }
    const source = {
      entry: () => entry,
      appliedIndex: () => 1,
      readEntries: async (from: number) => (from <= 1 ? [entry] : []),
      recover: () => expect.unreachable('the entry is held'),
    }
    const bodies = new BodyReader(source, () => {})
    const find = (sequence: number) => findMessage(new Machine(), bodies, { session: 7, sequence, to: 1 }, systemClock)
    expect((await find(5)).published).toEqual({ topic: 'topic2', wallMs: 6 })
    expect((await find(4)).published).toBeUndefined()
  })

  it('keeps a needed message that is empty, and a message of a transaction', () => {
    const builder = new PublishFrameBuilder([{ consumer: 1, delivery: 2 }])
    for (const body of ['a'.repeat(500), '', 'c']) builder.add('topic', Buffer.from(body))
    const whole = entryOf([builder.finish({ group: 0, session: 7, epoch: 8, sequence: 10, seen: 0 })])
    const cut = { ...whole, data: compactEntry(whole.data, [[1, 2]]) }
    expect([0, 1, 2].map((position) => describeAt(cut, position))).toEqual([undefined, '11 topic ', '12 topic c'])
  })

  it.each(['\ufeff', '\ufeffa', '\ufeff\ufeffa'])('keeps what is read of the key and the id %j', (text) => {
    const builder = new PublishFrameBuilder()
    builder.add('topic', Buffer.alloc(500))
    builder.add('topic', Buffer.from('b'), { key: text, dedupId: text })
    const whole = entryOf([builder.finish({ group: 0, session: 7, epoch: 8, sequence: 10, seen: 0 })])
    const cut = { ...whole, data: compactEntry(whole.data, [[1, 1]]) }
    expect(cut.data.length).toBeLessThan(500)
    expect(new MessageReader().read(cut, 1, 1)).toEqual(new MessageReader().read(whole, 1, 1))
  })

  it('leaves out a requested message that the sending node had removed before', () => {
    const whole = entryOf([publishFrame(['a'.repeat(501), 'b', 'c'.repeat(501)]), publishFrame(['d'])])
    const first = compactEntry(whole.data, [[1, 2]])
    const data = compactEntry(first, [
      [0, 2],
      [messagePosition(1, 0), 1],
    ])
    const positions = [0, 1, 2, messagePosition(1, 0)]
    expect(positions.map((each) => describeAt({ ...whole, data }, each))).toEqual([
      undefined,
      '2 topic1 b',
      undefined,
      undefined,
    ])
  })

  it('is read in the first format too, and can be compacted again', () => {
    // Commit 97d6b7f wrote these bytes. Frame 0 is gone. Of the messages 'a', 'bb' and 'c' in frame 1, the last two are
    // left.
    const hex = [
      '010102000000000000000000000014400000000000001840200000007d000000010100005d0000000000000000001c400000',
      '0000000020400000000000001440000000000000000003000000180000000600746f706963300600746f706963310600746f',
      '70696332000001000200000000000200000003000000626263',
    ].join('')
    const old = { ...entryOf([]), data: Uint8Array.from(Buffer.from(hex, 'hex')) }
    const positions = [0, ...[0, 1, 2].map((i) => messagePosition(1, i))]
    expect(positions.map((each) => describeAt(old, each))).toEqual([undefined, undefined, '6 topic1 bb', '7 topic2 c'])
    const again = { ...old, data: compactEntry(old.data, [[messagePosition(1, 0), 2]]) }
    expect(positions.map((each) => describeAt(again, each))).toEqual([undefined, undefined, '6 topic1 bb', undefined])
  })
})

/** Sequence, topic and body of a message. */
function describeAt(entry: Entry, position: number): string | undefined {
  const found = new MessageReader().read(entry, position, 1)
  return found && `${found.sequence} ${found.topic} ${Buffer.from(found.message)}`
}
