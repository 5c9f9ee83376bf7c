// @needs large-state
/** The length of a stream, and the messages that its groups have missed, beyond the gaps that a partition remembers. */
import { expect, it } from 'vitest'
import type { Operation } from '../../../wire/redis/operations.ts'
import { producerScene } from '../kafka/producers/scene.ts'
import { restart } from '../random/restarts.ts'
import { bytesOf } from '../support/checkpoints.ts'
import { World } from '../support/world.ts'
import { pipelineFrame, pipelineResultOf } from './client.ts'

const name = 's'

function stream(given?: World, version?: number) {
  const made = producerScene({}, given, version)
  const { world, client } = made
  const run = (...operations: Operation[]) => {
    const frame = pipelineFrame(client, [{ operations }])
    client.sequence += frame.topics.length
    return pipelineResultOf(world.apply(frame))!.results[0]
  }
  /** Redis trims only a stream that it uses. */
  const use = () =>
    run(
      { type: 'createGroup', name, group: 'g', creates: true },
      { type: 'take', name, group: 'g', consumer: 'ann', max: 1, holds: false },
    )
  return { ...made, run, use }
}

it.for([
  [5, 3],
  [6, 0],
])('In machine version %i an aborted transaction leaves a length of %i', ([version, length]) => {
  const { transactional, run } = stream(undefined, version)
  const producer = transactional()
  producer.send(2)
  producer.end(false)
  expect(run({ type: 'describe', name })).toMatchObject([{ length }])
})

it('The length leaves out the markers of more transactions than a partition remembers, also after a restart', () => {
  const { world, transactional, run, use } = stream(new World())
  use()
  const producer = transactional()
  for (let i = 0; i < 4200; i++) {
    producer.send(1)
    producer.end(true)
  }
  expect(run({ type: 'inspect', name, depth: 0 })).toMatchObject([{ length: 4200, added: 4200 }])
  expect(restart(bytesOf(world.machine.checkpoint())).machine.redis.describe(name).length).toBe(4200)
  const trimmed = run({ type: 'trim', name, length: 10 }, { type: 'describe', name })
  expect(trimmed).toMatchObject([{ count: 4190 }, { length: 10 }])
})

it.for([
  [100, 100],
  [200, 200 + 72],
])('Of %i trimmed entries between as many deleted ones, a group has missed %i', ([count, missed]) => {
  const { world, client, run } = stream()
  client.control({ type: 'declareGroup', stream: name, queue: 's.g' })
  run({ type: 'append', name, count: 2 * count!, creates: true, id: '1-0' })
  run({ type: 'erase', name, ids: Array.from({ length: count! }, (_, i) => `1-${2 * i}`) })
  expect(world.machine.queues.stats('s.g')!.group!.missed).toBe(0)
  run({ type: 'trim', name, length: 0 })
  expect(world.machine.queues.stats('s.g')!.group!.missed).toBe(missed)
})

it('A trim among forgotten markers keeps at least its length, and the surplus does not grow', () => {
  const { world, send, transactional, run, use } = stream(new World())
  use()
  for (let i = 0; i < 20; i++) send(1000)
  const producer = transactional()
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < 4500; i++) {
      producer.send(1)
      producer.end(true)
    }
    run({ type: 'trim', name, length: 4400 })
    const { first, next } = world.machine.streams.info(name)!.partitions[0]!
    // Each record of a transaction is followed by its marker.
    const kept = Math.max(0, 20_000 - first) + Math.floor((next - Math.max(20_000, first)) / 2)
    expect(kept).toBeGreaterThanOrEqual(4400)
    expect(kept).toBeLessThan(2 * 4400)
  }
  const checkpoint = bytesOf(world.machine.checkpoint())
  expect(bytesOf(restart(checkpoint).machine.checkpoint())).toEqual(checkpoint)
})
