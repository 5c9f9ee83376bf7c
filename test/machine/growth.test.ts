// @needs large-state
// @isolated
/**
 * What a message costs must not grow with things that it has nothing to do with. These tests count the work, since
 * times differ from run to run.
 */
import { afterEach, expect, it, vi } from 'vitest'
import { Backlog } from '../../node/machine/backlog/backlog.ts'
import { MessageHeap } from '../../node/machine/backlog/message-heap.ts'
import { SortedMessages } from '../../node/machine/backlog/sorted-messages.ts'
import { LiveMessages } from '../../node/machine/entry/live-messages.ts'
import { TopicTrie } from '../../node/machine/matchers/topic-trie.ts'
import { loadCollector } from '../../node/memory/process-heap.ts'
import { topicProblem } from '../../wire/model/names.ts'
import { newestWorld } from './support/attributed.ts'
import { bytesOf, hexOf, restoredFrom } from './support/checkpoints.ts'
import { scene } from './support/scene.ts'
import { World } from './support/world.ts'

afterEach(() => vi.restoreAllMocks())

it('finds the route of a topic once, even if twenty thousand topics are in use', () => {
  const world = new World()
  const client = world.open()
  client.control({ type: 'declareQueue', queue: 'q' })
  client.control({ type: 'bind', queue: 'q', pattern: 'orders.#' })
  const matches = vi.spyOn(TopicTrie.prototype, 'match')
  const publishAll = () => {
    for (let i = 0; i < 20_000; i += 1000) {
      client.publish(...Array.from({ length: 1000 }, (_, k) => `orders.${i + k}`))
    }
  }
  publishAll()
  expect(matches).toHaveBeenCalledTimes(20_000)
  publishAll()
  expect(matches).toHaveBeenCalledTimes(20_000)
})

it('checks an ordinary topic without encoding it, since each new topic is checked', () => {
  const encodings = vi.spyOn(TextEncoder.prototype, 'encode')
  for (let i = 0; i < 100; i++) expect(topicProblem(`orders.${i}.created`)).toBeUndefined()
  expect(encodings).not.toHaveBeenCalled()
})

it('captures each queue that has messages once for a checkpoint, and no other queue', () => {
  const world = new World()
  const client = world.open()
  for (let i = 0; i < 1000; i++) client.control({ type: 'declareQueue', queue: `q${i}` })
  for (let i = 0; i < 3; i++) client.control({ type: 'bind', queue: `q${i}`, pattern: 'x' })
  client.publish('x')
  const snapshots = vi.spyOn(Backlog.prototype, 'snapshotUnkeyed')
  world.machine.checkpoint()
  expect(snapshots).toHaveBeenCalledTimes(3)
})

it('writes a checkpoint in steps of a few hundred messages, however large its chunks are', () => {
  const world = newestWorld()
  const client = world.open()
  client.control({ type: 'declareQueue', queue: 'q' })
  client.control({ type: 'bind', queue: 'q', pattern: 'x' })
  for (let i = 0; i < 10; i++) client.publish(...new Array<string[]>(1000).fill(['x', 'nowhere']).flat())
  const added = vi.spyOn(LiveMessages.prototype, 'add')
  const chunks: Uint8Array[] = []
  let most = 0
  for (const chunk of world.machine.checkpoint().steps()) {
    if (chunk !== undefined) chunks.push(chunk)
    most = Math.max(most, added.mock.calls.length)
    added.mockClear()
  }
  expect([chunks.length, most]).toEqual([1, 256])
  expect(hexOf(chunks)).toBe(hexOf(bytesOf(world.machine.checkpoint())))
})

it.each([
  ['rising', (i: number) => i],
  ['falling', (i: number) => 20_000 - i],
  ['scattered', (i: number) => (i * 7919) % 20_000],
])('keeps delayed messages with %s times in heaps that are neither large nor nearly empty', (_, dueOf) => {
  const messages = new SortedMessages()
  const run = { count: 1, position: 0, attempts: 0, orderIndex: 0, orderNumber: 0, metadata: undefined }
  for (let i = 0; i < 20_000; i++) messages.push(dueOf(i), { ...run, index: i + 1 })
  const snapshots = vi.spyOn(MessageHeap.prototype, 'snapshot')
  messages.snapshot()
  const sizes = snapshots.mock.contexts.map((heap) => (heap as MessageHeap).rowCount)
  expect(Math.max(...sizes)).toBeLessThan(1024)
  expect(Math.min(...sizes.slice(0, -1))).toBeGreaterThan(500)
})

it.each([
  ['long keys', 2_000, (i: number) => `${i}`.padEnd(250, 'x')],
  ['numbers as keys', 30_000, (i: number) => `${1e8 + i}`],
])('restores %s once, however many queues have got their messages', (_, messages, keyOf) => {
  const collect = loadCollector()
  const heapBytes = () => {
    collect()
    return process.memoryUsage().heapUsed
  }
  const empty = heapBytes()
  const { world, client, configure } = scene(new World())
  for (let i = 0; i < 8; i++) {
    configure(`q${i}`)
    client.control({ type: 'bind', queue: `q${i}`, pattern: 't' })
  }
  for (let first = 0; first < messages; first += 100) {
    const attributes = Array.from({ length: 100 }, (_, i) => ({ key: keyOf(first + i) }))
    world.apply({ ...client.publishFrame(...attributes.map(() => 't')), attributes })
  }
  const running = heapBytes()
  const restored = restoredFrom(world.machine.checkpoint().chunks())
  expect((heapBytes() - running) / (running - empty)).toBeLessThan(1.05)
  expect([world.machine, restored].map(({ queues }) => queues.stats('q7')!.ready)).toEqual([messages, messages])
})
