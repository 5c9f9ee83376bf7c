import { expect, it } from 'vitest'
import { murmur2 } from '../../../node/machine/stream/partitioner.ts'
import { limits } from '../../../wire/limits.ts'
import { small, streamScene } from '../support/stream-scene.ts'
import { readAll } from '../support/streams.ts'
import { resultOf, typesOf, World } from '../support/world.ts'

/** The values that Apache Kafka expects of its Java client, in `UtilsTest.testMurmur2`. */
const KAFKA_HASHES = [
  ['21', -973932308],
  ['foobar', -790332482],
  ['a-little-bit-long-string', -985981536],
  ['a-little-bit-longer-string', -1486304829],
  ['lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8', -58897971],
  ['abc', 479470107],
] as const

it.each(KAFKA_HASHES)("The key '%s' has the hash and the partition of Kafka's Java client", (key, hash) => {
  expect(murmur2(key)).toBe(hash)
  const { declare, publish } = streamScene()
  declare('s', {}, 50)
  // Kafka drops the sign bit, which is not the same as taking the absolute value.
  const partition = (hash < 0 ? hash + 2 ** 31 : hash) % 50
  expect(resultOf(publish([2], { stream: 's', key }))).toEqual({ partition, offset: 0, count: 1 })
})

it('The hash of a key depends on all its bytes, and not on a longer key before it', () => {
  const longest = 'ü'.repeat((limits.nameBytesMax - 1) / 2)
  expect(murmur2(`${longest}a`)).not.toBe(murmur2(`${longest}b`))
  expect(murmur2('abc')).toBe(479470107)
})

it('A reader gets the messages of all partitions in the order in which they were stored', () => {
  const { world, declare, publish } = streamScene()
  declare('s', {}, 50)
  const keys = KAFKA_HASHES.map(([key]) => ({ key }))
  publish([2], { key: 'abc', delayMs: 5 })
  for (let i = 0; i < 2; i++) publish(small(keys.length), keys)
  const index = world.entries.length
  world.advance(5)
  const { identity } = world.machine.streams.info('s')!
  const { ranges } = world.machine.streams.planRead('s', { identity, offsets: [], waitMs: 0 }, Infinity, Infinity)!
  const published = [index - 1, index].flatMap((each) => keys.map((_, position) => [each, position]))
  expect(ranges.map((run) => [run.index, run.position])).toEqual([...published, [index - 2, 0]])
})

it('An append waits while its session cannot retain the offset', () => {
  const { world, client, declare, publish } = streamScene(new World())
  declare('s', {}, 50)
  const most = limits.outcomesPerSessionMax
  const attributes = small(most + 10).map((_, i) => ({ stream: 's', key: i % 2 === 0 ? 'abc' : '21' }))
  const first = client.sequence
  expect(typesOf(publish(small(most + 10), attributes)).slice(-2)).toEqual(['confirm', 'gap'])
  expect(readAll(world.machine, 's').flat()).toHaveLength(most)
  client.sequence = first + most
  client.seen = client.sequence - 1
  expect(resultOf(publish([2], attributes[0]))).toMatchObject({ offset: most / 2, count: 1 })
})
