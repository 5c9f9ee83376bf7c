// @needs large-state
/** Many readers of evicted segments, who together want more than the cache of downloads holds. */
import { expect, it } from 'vitest'
import { CACHE_BYTES } from '../../node/bucket/cache.ts'
import { Random } from '../support/random.ts'
import { bucketCluster } from './simulated.ts'

const MIB = 2 ** 20

/** A node whose first `count` messages are evicted. They do not compress, since no block has the same bytes twice. */
async function withEvicted(count: number, size: number, segmentBytes: number) {
  const started = await bucketCluster({ nodes: 1, checkpointBytes: 16 * MIB })
  const { cluster, store } = started
  const random = new Random(1)
  const noise = Buffer.from(Uint32Array.from({ length: MIB / 4 }, () => random.uint32()).buffer)
  const bodies = Array.from({ length: Math.ceil(MIB / size) - 1 || 1 }, (_, i) =>
    Buffer.alloc(size, noise.subarray(i * size)),
  )
  const stream = cluster.client.stream('s')
  await cluster.run(stream.declare({ retention: 'forever', offload: true, segmentBytes }))
  while ((cluster.segments.at(-1)?.first ?? 0) < count)
    await cluster.run(Promise.all(bodies.map((body) => stream.append('t', body))))
  await started.evicted()
  store.latencyMs = 100
  store.downloadedBytes = 0
  const { reader } = cluster.leader.core!.segments
  const segmentAt = (offset: number) => cluster.segments.findLast(({ first }) => first <= offset)!
  /** Reads as the node does for a client that polls, and is `pauseMs` away. Returns the number of messages. */
  const poll = async (from: number, end: number, pauseMs: number) => {
    let offset = from
    while (offset < end) {
      const pending = reader.prefetch(segmentAt(offset), offset, MIB / 2)
      if (pending === undefined) {
        const read = await reader.read(segmentAt(offset), offset, MIB / 2, 4_096)
        for (const { count } of 'ranges' in read ? read.ranges : expect.unreachable()) offset += count
      }
      await pending
      await new Promise<void>((resolve) => cluster.scheduler.after(pauseMs, resolve))
    }
    return offset - from
  }
  return { ...started, reader, segmentAt, poll }
}

it('100 readers at different offsets download at most 1.5 times what they read', async () => {
  const [readers, each, size] = [100, 40, 50_000]
  const { cluster, store, poll } = await withEvicted(readers * each, size, 8 * MIB)
  const counts = await cluster.run(
    Promise.all(Array.from({ length: readers }, (_, i) => poll(i * each, i * each + 0.75 * each, 200))),
  )
  const ratio = store.downloadedBytes / (size * counts.reduce((sum, count) => sum + count))
  expect(ratio).toBeLessThan(1.5)
})

it('readers of large messages take turns within the memory limit, and those that have gone lose their turn', async () => {
  const [readers, size] = [12, 8 * MIB]
  const { cluster, store, reader, segmentAt, poll } = await withEvicted(readers, size, MIB)
  const offsets = Array.from({ length: readers }, (_, i) => i)
  const polled = Promise.all(offsets.map((offset) => poll(offset, offset + 1, 800)))
  await cluster.pass(800)
  expect(store.downloadedBytes).toBeLessThan(CACHE_BYTES)
  await cluster.run(polled)
  expect(store.downloadedBytes).toBeLessThan(1.1 * readers * size)

  // These readers ask once and never return. The others do not poll, like those of Redis, and wait for over 3 s.
  store.latencyMs = 1_500
  for (const offset of offsets.slice(0, 4)) void reader.prefetch(segmentAt(offset), offset, 1)
  const reads = await cluster.run(Promise.all(offsets.slice(4).map((at) => reader.read(segmentAt(at), at, 1, 1))))
  expect(reads.map((read) => 'ranges' in read && read.ranges[0]!.offset)).toEqual(offsets.slice(4))
})
