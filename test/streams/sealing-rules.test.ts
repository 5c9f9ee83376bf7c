/** When the machine seals, where it ends a segment, and how retention removes segments. */
import { describe, expect, it } from 'vitest'
import { PAGE_BYTES, type StreamSegment } from '../../node/machine/index.ts'
import type { RetentionLimits } from '../../wire/model/stream.ts'
import { streamScene } from '../machine/support/stream-scene.ts'
import { World } from '../machine/support/world.ts'

function sealing(retention: RetentionLimits, segmentBytes: number, given?: World) {
  const scene = streamScene(given)
  const { world, client, publish } = scene
  client.control({ type: 'declareStream', stream: 's', retention, segmentBytes, bind: ['t'] })
  /** Publishes so many messages of 1,000 bytes, one in each entry. */
  const fill = (count: number, everyMs = 0) => {
    for (let i = 0; i < count; i++, world.timeMs += everyMs) publish([1_000])
  }
  return { ...scene, fill, segments: () => world.machine.streams.segments() }
}

const lengthOf = ({ first, next }: StreamSegment) => next - first

it('A tail is sealed at a quarter of a segment, and keeps its newer half', () => {
  const { world, fill, segments } = sealing({}, 32_768)
  fill(7)
  world.advance(1e9)
  expect(segments()).toEqual([])
  const again = sealing({}, 32_768)
  again.fill(8)
  expect(again.segments()).toMatchObject([{ first: 0, next: 4, pages: 2, bytes: 4_000 }])
})

it('A segment grows up to segmentBytes, and only a single run makes it larger', () => {
  const { fill, publish, segments } = sealing({}, 16_384)
  fill(12)
  publish([40_000])
  fill(4)
  expect(segments().map((each) => [each.first, lengthOf(each), each.pages])).toEqual([
    [0, 8, 16_384 / PAGE_BYTES],
    [8, 4, 2],
    [12, 1, 10],
    [13, 2, 1],
  ])
})

describe('a segment has at most a tenth of the retention', () => {
  it('by count, which stays exact', () => {
    const { fill, held, segments } = sealing({ count: 30 }, 32_768)
    for (let next = 1; next <= 45; next++) {
      fill(1)
      const first = Math.max(0, next - 30)
      expect(held()).toMatchObject({ first, next })
      expect(segments().filter((each) => each.next <= first)).toEqual([])
    }
    expect(Math.max(...segments().map(lengthOf))).toBe(3)
  })

  it('by bytes, which keeps up to one segment more', () => {
    const { fill, held, segments } = sealing({ bytes: 30_000 }, 32_768)
    fill(30)
    const sizes = new Set<number>()
    for (let i = 0; i < 12; i++) {
      fill(1)
      sizes.add(held().bytes)
      expect(held().first).toBe(segments()[0]!.first)
    }
    expect([...sizes].sort()).toEqual([30_000, 31_000, 32_000])
  })

  it('by age, which removes a segment when its last message is due, also from an idle stream', () => {
    const { world, fill, held, runTimers, segments } = sealing({ ageMs: 20_000 }, 32_768)
    const startMs = world.timeMs
    fill(16, 1_000)
    expect(segments().map(lengthOf)).toEqual([3, 3, 3, 3])
    runTimers(startMs + 22_000)
    expect(held().first).toBe(0)
    runTimers(startMs + 22_001)
    expect(held().first).toBe(3)
    runTimers()
    expect(held()).toEqual({ first: 16, next: 16, bytes: 0 })
    expect(world.machine.streams.totals).toMatchObject({ segments: 0, pages: 0, tailBytes: 0 })
  })
})

it('A shorter retention removes segments at once', () => {
  const { client, fill, held, segments } = sealing({}, 16_384)
  fill(20)
  client.control({ type: 'setRetention', stream: 's', retention: { count: 11 } })
  expect([held().first, segments().map(({ first }) => first)]).toEqual([9, [8, 16]])
})

it('A restored cluster extends no segment of the former one', () => {
  const { world, fill, segments } = sealing({}, 32_768, new World())
  fill(8)
  const [former] = segments()
  world.machine.leaveCluster(2 ** 30)
  world.entries.length = 2 ** 30
  const client = world.open()
  for (let i = 0; i < 8; i++) world.apply({ ...client.publishFrame('t'), sizes: [1_000] })
  expect(segments()).toMatchObject([former!, { first: 4, next: 12 }])
})
