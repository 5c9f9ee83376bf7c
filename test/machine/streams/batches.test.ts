import { expect, it } from 'vitest'
import { CheckpointReader } from '../../../node/machine/index.ts'
import { bytesOf, hexOf, restoredFrom } from '../support/checkpoints.ts'
import { small, streamScene } from '../support/stream-scene.ts'
import { readAll } from '../support/streams.ts'
import { resultOf, World } from '../support/world.ts'

const KIB = 1024
const SIZES = [32 * KIB, 32 * KIB, 2, 64 * KIB - 1, 70 * KIB, 2, 2]

it.each([
  ['plain', {}],
  ['delayed', { delayMs: 1 }],
  ['stored one by one', SIZES.map((_, i) => ({ dedupId: `${i}` }))],
])('A batch ends before it exceeds 64 KiB, and a larger message is one by itself (%s)', (_, attributes) => {
  const { world, declare, publish } = streamScene()
  declare('s')
  publish(SIZES, attributes)
  world.advance(1)
  const { identity } = world.machine.streams.info('s')!
  const counts = (bytesMax: number) =>
    world.machine.streams
      .planRead('s', { identity, offsets: [], waitMs: 0 }, bytesMax, Infinity)!
      .ranges.map(({ count }) => count)
  expect(counts(Infinity)).toEqual([2, 1, 1, 1, 2])
  expect(world.machine.streams.totals.tailRanges).toBe(5)
  // A page ends with the batch that fills it.
  expect([1, 64 * KIB, 64 * KIB + 1].map(counts)).toEqual([[2], [2], [2, 1]])
})

it('Appends of several batches have one outcome', () => {
  const { declare, publish } = streamScene()
  declare('s')
  publish([2])
  expect(resultOf(publish(SIZES, { stream: 's' }))).toEqual({ partition: 0, offset: 1, count: SIZES.length })
})

it('A checkpoint has the stream of its entry, although it grows, is trimmed and is deleted meanwhile', () => {
  const { world, client, declare, publish } = streamScene(new World())
  const { machine } = world
  declare('s', { count: 30_001 })
  // Messages for another topic keep those of the stream apart, so that the checkpoint has several chunks.
  const grow = () => client.publish(...small(8000).map((_, i) => (i % 2 === 0 ? 't' : 'other')))
  for (let i = 0; i < 8; i++) grow()
  for (const delayMs of [30, 10, 20]) publish(small(3), { delayMs })
  const [expected, messages] = [hexOf(bytesOf(machine.checkpoint())), readAll(machine, 's')]
  const checkpoint = machine.checkpoint()
  const pending = checkpoint.chunks()[Symbol.iterator]()
  const chunks: Uint8Array[] = []
  for (const change of [
    () => [grow(), world.advance(15)],
    () => [client.control({ type: 'setRetention', stream: 's', retention: { count: 5 } }), grow()],
  ]) {
    change()
    chunks.push(pending.next().value)
  }
  client.control({ type: 'deleteStream', stream: 's' })
  for (let next = pending.next(); !next.done; next = pending.next()) chunks.push(next.value)

  expect(chunks.length).toBeGreaterThan(2)
  expect(hexOf(chunks) === expected).toBe(true)
  expect(readAll(restoredFrom(chunks), 's').join() === messages.join()).toBe(true)
  const reader = new CheckpointReader()
  for (const chunk of chunks) reader.push(chunk)
  const [written, read] = [checkpoint.references(), reader.finish().references()]
  expect([...read]).toEqual([...written])
  expect([...written].reduce((sum, index) => sum + written.count(index), 0)).toBe(30_001 + 9)
})
