/** The pages that the sealer writes, and what the reader finds in them. */
import { createHash } from 'node:crypto'
import { expect, it, onTestFinished, vi } from 'vitest'
import { PAGE_BYTES, RECORD_HEADER_BYTES, type StreamSegment } from '../../node/machine/index.ts'
import { MessageReader } from '../../node/replica/body-reader.ts'
import { PAYLOAD_BYTES } from '../../node/streams/page.ts'
import { PageStore } from '../../node/streams/page-store.ts'
import { exchangeDestination } from '../../wire/model/destination.ts'
import { fc, runs } from '../support/property.ts'
import { bodyOf, type Read, Replicas } from './support/replicas.ts'

/** A message of this size on the topic `t` fills a page with its record. */
const FULL_PAGE = PAYLOAD_BYTES - RECORD_HEADER_BYTES - 1 - 4
const VIA_EXCHANGE = exchangeDestination({ exchange: 'amq.topic', keys: ['é.x'] })

/** The messages of the segment, as a reader got them while they were in the log. */
function inLog(world: Replicas, { name }: StreamSegment): Read[] {
  const reader = new MessageReader()
  const seals = world.seals.filter(({ segment }) => segment.name === name)
  return seals.flatMap(({ ranges: sealed }) =>
    Array.from({ length: sealed.ranges }, (_, i) => sealed.range(i)).flatMap(
      ({ offset, count, index, position, wallMs }) =>
        Array.from({ length: count }, (_, i) => {
          const { message, attempt: _attempt, ...logged } = reader.read(world.entry(index), position + i, 1)!
          const body = bodyOf(logged.sequence, message.length)
          return { ...logged, offset: offset + i, body, publishedMs: logged.wallMs, wallMs }
        }),
    ),
  )
}

const size = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: 2, max: 300 }) },
  // Records that end around the end of a page, so that the next header is split at any byte.
  { weight: 6, arbitrary: fc.integer({ min: FULL_PAGE - RECORD_HEADER_BYTES - 10, max: FULL_PAGE + 3 }) },
  { weight: 3, arbitrary: fc.constantFrom(FULL_PAGE, FULL_PAGE + PAYLOAD_BYTES) },
  { weight: 1, arbitrary: fc.integer({ min: 8_000, max: 70_000 }) },
)
const envelope = fc.record(
  {
    destination: fc.constantFrom('t', 'tópic.€', '𝄞.x', '\ufeffmark', VIA_EXCHANGE),
    key: fc.constantFrom('a', 'ключ', '🔑', '\ufeffk'),
    priority: fc.constantFrom(0, 1, 9),
    delayMs: fc.constantFrom(1, 5),
  },
  { requiredKeys: [] },
)
const run = fc
  .tuple(fc.oneof(fc.constant({}), envelope), fc.array(size, { minLength: 1, maxLength: 3 }))
  .map(([shared, sizes]) => sizes.map((each) => ({ ...shared, size: each })))
const frame = fc.array(run, { minLength: 1, maxLength: 2 }).map((each) => each.flat())
const entry = fc.record({
  afterMs: fc.nat(3),
  frames: fc.array(frame, { minLength: 1, maxLength: 2 }),
  waits: fc.boolean(),
})

it('Sealed messages are read by offset and by time as they were in the log, from as many pages as the machine counts', async () => {
  const seen = new Set<string>()
  const scenario = fc.record({
    partitions: fc.constantFrom(1, 1, 3),
    segmentBytes: fc.constantFrom(16_384, 131_072),
    entries: fc.array(entry, { minLength: 6, maxLength: 14 }),
    bytesMax: fc.constantFrom(1, 5_000, 1 << 20),
    countMax: fc.constantFrom(1, 4, Infinity),
  })
  const property = fc.property(scenario, async ({ entries, bytesMax, countMax, ...setup }) => {
    const world = new Replicas(setup)
    const [node] = world.nodes
    for (const { afterMs, frames, waits } of entries) {
      world.timeMs += afterMs
      world.publish(...frames)
      if (waits) await world.sealed()
    }
    world.advance(10)
    for (const segment of world.machine.streams.segments()) {
      const expected = inLog(world, segment)
      // The first read finds the sealer at work, and waits for it.
      expect(await node!.read(segment, segment.first, bytesMax, countMax)).toEqual(expected)
      expect([expected.length, node!.file(segment).length]).toEqual([
        segment.next - segment.first,
        segment.pages * PAGE_BYTES,
      ])
      const { reader } = node!.segments
      for (const message of expected.toReversed()) {
        const { offset, wallMs, publishedMs, key, exchange, priority } = message
        const read = await world.run(() => reader.read(segment, offset, 1, 1))
        const [found] = 'ranges' in read ? read.ranges : []
        expect(Buffer.from(found!.messages![offset - found!.offset]!).toString() === message.body).toBe(true)
        const kinds = { isDelayed: wallMs! > publishedMs! || undefined, key, exchange, priority }
        for (const [kind, value] of Object.entries(kinds)) if (value !== undefined) seen.add(kind)
      }
      for (let wallMs = segment.firstWallMs - 1; wallMs <= segment.lastWallMs + 1; wallMs++) {
        const first = expected.find((each) => each.wallMs! >= wallMs)?.offset ?? segment.next
        expect(await world.run(() => reader.offsetAtTime(segment, wallMs))).toBe(first)
      }
    }
    expect(node!.names).toEqual(
      world.machine.streams
        .segments()
        .map(({ name }) => name)
        .sort(),
    )
  })
  await fc.assert(property, { numRuns: runs(150) })
  expect([...seen].sort()).toEqual(['exchange', 'isDelayed', 'key', 'priority'])
})

it.each([
  [{ destination: 'tópic.€.𝄞' }, 'tópic.€.𝄞'],
  [{ key: '\ufeffключ🔑', priority: 0 }, 't\ufeffключ🔑'],
  [{ destination: VIA_EXCHANGE }, 'amq.topicé.x'],
])('The machine knows the size of a record with %j to the byte', async (envelope, texts) => {
  for (const more of [0, 1]) {
    const world = new Replicas()
    world.publish([
      { ...envelope, size: 2 * PAYLOAD_BYTES - RECORD_HEADER_BYTES - 4 - Buffer.byteLength(texts) + more },
    ])
    const [segment] = world.machine.streams.segments()
    expect(segment!.pages).toBe(2 + more)
    expect(await world.nodes[0]!.read(segment!)).toEqual(inLog(world, segment!))
  }
})

it('A seal that is larger than the buffer of the sealer is written in parts', async () => {
  const world = new Replicas({ segmentBytes: 4 << 20 })
  world.publishEach([100, 1_200_000, 100])
  const [segment] = world.machine.streams.segments()
  expect(segment!.pages).toBeGreaterThan(256)
  expect(await world.nodes[0]!.read(segment!)).toEqual(inLog(world, segment!))
})

it('A reader of large records reads each page about once', async () => {
  const world = new Replicas({ segmentBytes: 4 << 20 })
  const [node] = world.nodes
  world.publishEach(Array.from({ length: 40 }, (_, i) => 100_000 + 1_000 * (i % 5)))
  await world.sealed()
  let readBytes = 0
  const open = node!.disk.open.bind(node!.disk)
  node!.disk.open = async (...args) => {
    const file = await open(...args)
    const read: typeof file.read = (buffer, position) => {
      readBytes += buffer.length
      return file.read(buffer, position)
    }
    return { ...file, read }
  }
  const [segment] = world.machine.streams.segments()
  expect(await node!.read(segment!, segment!.first, 190_000)).toHaveLength(segment!.next)
  expect(readBytes / (segment!.pages * PAGE_BYTES)).toBeLessThan(1.3)
})

it('The search for an offset takes a few reads, however many pages the segment has', async () => {
  const world = new Replicas({ segmentBytes: 4 << 20 })
  world.publishEach(Array.from({ length: 2_000 }, (_, i) => 1_000 + 100 * (i % 5)))
  await world.sealed()
  const [segment] = world.machine.streams.segments()
  const reads = vi.spyOn(PageStore.prototype, 'read')
  onTestFinished(() => reads.mockRestore())
  const offsets = Array.from({ length: 50 }, (_, i) => (i * 997) % segment!.next)
  for (const offset of offsets) {
    const read = await world.run(() => world.nodes[0]!.segments.reader.read(segment!, offset, 1, 1))
    expect(read).toMatchObject({ ranges: [{ offset }] })
  }
  expect(segment!.pages).toBeGreaterThan(256)
  expect(reads.mock.calls.length / offsets.length).toBeLessThan(5)
})

// Nodes of different releases repair each other's files, so any change of these bytes needs a new machine version.
it('The name and the bytes of a segment file do not change', async () => {
  const world = new Replicas({ segmentBytes: 32_768 })
  world.publish([{ size: 10 }, { size: 20 }], [{ size: 30, destination: 'tópic.𝄞', key: '🔑', priority: 0 }])
  world.publish([{ size: 40, destination: VIA_EXCHANGE, priority: 9 }], [{ size: 50, delayMs: 2 }])
  world.advance(2)
  const lost = world.publish([{ size: 60 }])
  world.nodes[0]!.lacks.add(lost)
  world.publishEach([9_000, FULL_PAGE, 5_000, 4_000])
  await world.sealed()
  const [segment] = world.machine.streams.segments()
  const hash = createHash('sha256').update(world.nodes[0]!.file(segment!)).digest('hex')
  expect([segment!.name, segment!.pages, hash]).toEqual([
    '8192-0-0-1700000001003.seg',
    6,
    '6d0206b83944da0fbf89fee732dd4646732b8813a6f2304d1483abf15a4f9123',
  ])
})
