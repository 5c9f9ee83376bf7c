// @needs nothing
/** Uploads, installs, full disks and reads with a bucket, on whole simulated nodes. */

import { expect, it } from 'vitest'
import type { ReadOptions, Stream } from '../../client/index.ts'
import { OVERDUE_MS } from '../../node/bucket/deleter.ts'
import { IDLE_SEGMENT_MS } from '../../node/bucket/uploader.ts'
import { diskReserveBytesMin } from '../../node/config/config.ts'
import { corruptPage, namesOn } from '../streams/support/cluster.ts'
import { Random } from '../support/random.ts'
import { bucketCluster, DELETE_AFTER_MS, SimulatedBucket, warningsOf } from './simulated.ts'

async function offsetsOf(stream: Stream, from: ReadOptions['from'] = 'first', most = Infinity): Promise<number[]> {
  const offsets: number[] = []
  for await (const { offset } of stream.read({ from, follow: false })) if (offsets.push(offset) === most) break
  return offsets
}

it('followers upload each segment once, the oldest copies go first, and a replaced node copies none', async () => {
  const { cluster, store, uploaded, copiesOn, bucket, admin } = await bucketCluster({ localBytes: 16_384 })
  await cluster.append(30)
  await uploaded()
  const puts = store.calls.filter(({ method, key }) => method === 'put' && key.includes('.seg'))
  expect([puts.length, puts.some(({ node }) => node === cluster.leader.id)]).toEqual([7, false])
  await cluster.until(() => cluster.nodes.every((node) => copiesOn(node).length === 1))
  expect(copiesOn(cluster.leader)).toEqual([bucket().offloaded().at(-1)!.name])
  await cluster.checkpoint()
  expect((await cluster.run(admin.bucketStatus()))!.members).toEqual(
    cluster.nodes.map(({ id }) => ({ node: id, localBytes: 16_384, damaged: 0 })),
  )
  const node = cluster.followers[0]!
  node.crash()
  node.wipe()
  await cluster.restart()
  expect([namesOn(node), await cluster.gapsAt(node)]).toEqual([[cluster.segments.at(-1)!.name], []])
})

it('the last segment is uploaded when it has not grown for an hour', async () => {
  const { cluster, liveKeys } = await bucketCluster({ nodes: 1 })
  await cluster.append(3)
  await cluster.pass(3_000)
  expect(liveKeys()).toEqual([])
  await cluster.run(cluster.client.close())
  cluster.nodes[0]!.pause()
  await cluster.pass(IDLE_SEGMENT_MS)
  cluster.nodes[0]!.resume()
  await cluster.until(() => liveKeys().length === 1)
})

it('members without access block no upload, and are named', async () => {
  const { cluster, store, admin, evicted } = await bucketCluster()
  store.fault = ({ node }) => node !== cluster.leader.id && 'down'
  await cluster.append(14)
  await evicted([cluster.leader])
  const { members } = (await cluster.run(admin.bucketStatus()))!
  expect(members.filter(({ problem }) => problem).map(({ node }) => node)).toEqual(
    cluster.followers.map(({ id }) => id),
  )
})

it('a leader without access blocks no deletion', async () => {
  const { cluster, store, uploaded } = await bucketCluster({ nodes: 2 })
  store.fault = ({ node }) => node === cluster.leader.id && 'down'
  await cluster.append(7)
  await uploaded()
  await cluster.run(cluster.client.stream('s').delete())
  await cluster.pass(DELETE_AFTER_MS + OVERDUE_MS + 1_000)
  expect(store.segmentKeys).toHaveLength(1)
  // The other members learn the time from the next entry.
  await cluster.run(cluster.client.queue('q').declare())
  await cluster.until(() => store.segmentKeys.length === 0)
})

it('a reader that does not follow outlasts a slow download', async () => {
  const { cluster, store, evicted } = await bucketCluster({ nodes: 1 })
  await cluster.append(14)
  await evicted()
  store.fault = () => 'stalled'
  const reading = offsetsOf(cluster.client.stream('s')).catch((error: Error) => error)
  await cluster.pass(15_000)
  store.fault = () => false
  expect(await cluster.run(reading)).toHaveLength(14)
})

it('after a prefetch, the read of a record of many blocks does not wait', async () => {
  const { cluster, store, evicted } = await bucketCluster({ nodes: 1 })
  const random = new Random(1)
  const body = Buffer.from(Uint32Array.from({ length: 250_000 }, () => random.uint32()).buffer)
  await cluster.run(cluster.client.stream('s').append('t', body))
  await cluster.append(1, 6_000)
  await evicted()
  const [{ reader }, segment] = [cluster.leader.core!.segments, cluster.segments[0]!]
  await cluster.run(reader.prefetch(segment, 0, 1)!)
  store.fault = () => 'stalled'
  const read = await cluster.run(reader.read(segment, 0, 1, 1))
  expect('ranges' in read && Buffer.from(read.ranges[0]!.messages![0]!).includes(body)).toBe(true)
})

it('a bucket is refused if a member is down, cannot delete or list, or reaches another store', async () => {
  const { cluster, store, bucket } = await bucketCluster()
  const [node, { admin }] = [cluster.followers[0]!, await cluster.connect([cluster.leader])]
  const set = () => cluster.run(admin.setBucket('s3://acme/other'))
  store.fault = (call) => call.node === node.id && call.method === 'delete' && 'down'
  await expect(set()).rejects.toThrow(`${node.id} cannot use s3://acme/other`)
  store.fault = ({ method, key }) => method === 'get' && !store.objects.has(key) && 'down'
  await expect(set()).rejects.toThrow('s3:ListBucket')
  store.fault = (call) => call.node === node.id && call.method === 'list' && 'missing'
  await expect(set()).rejects.toThrow("an endpoint without the bucket's name")
  store.fault = () => false
  node.crash()
  await expect(set()).rejects.toThrow('does not answer')
  node.bucket = { open: (clock) => new SimulatedBucket().open(node.id, clock), localBytes: 0 }
  await cluster.restart()
  await expect(set()).rejects.toThrow('another store')
  expect(bucket().usage()!.url).toBe('s3://acme/prod')
})

it('a follower whose disk is too full for a checkpoint recovers, also through a power failure', async () => {
  const { cluster, store, evicted } = await bucketCluster({ localBytes: 2 ** 30 })
  const node = cluster.followers[0]!
  store.fault = () => 'down'
  await cluster.append(30)
  await cluster.checkpoint()
  const { files } = node.disk
  const used = () => files.paths('/streams').reduce((sum, path) => sum + files.contents(path).length, 0)
  const capacity = used() + diskReserveBytesMin(32 * 2 ** 20) / 2
  Object.defineProperty(files, 'free', { get: () => capacity - used() })
  await cluster.pass(1_100)
  await cluster.append(10)
  await cluster.until(() => node.core!.segments.isStalled)
  const { name } = cluster.segments[0]!
  store.fault = () => false
  await cluster.until(() => !namesOn(node).includes(name))
  node.crash()
  await cluster.restart()
  await evicted([node])
  await cluster.until(() => !node.core!.segments.isStalled && !warningsOf(node).includes('segments of streams'))
  await cluster.checkpoint()
  expect([await cluster.gapsAt(node), node.core!.segments.pages.counts.lost]).toEqual([[], 0])
})

it('a damaged local copy is repaired from the bucket', async () => {
  const { cluster, uploaded } = await bucketCluster({ nodes: 1, localBytes: 2 ** 30 })
  await cluster.append(7)
  await uploaded()
  corruptPage(cluster.leader, cluster.segments[0]!, 2)
  expect([await cluster.gapsAt(cluster.leader), cluster.leader.core!.segments.pages.counts.repaired]).toEqual([[], 1])
})

it("a stalled bucket delays neither the session's other reads nor other groups", async () => {
  const { cluster, store, evicted } = await bucketCluster({ nodes: 1 })
  await cluster.append(12)
  await evicted()
  store.fault = () => 'stalled'
  const stream = cluster.client.stream('s')
  const [cold, recent] = [stream.group('cold'), stream.group('recent')]
  await cluster.run(Promise.all([cold.declare({ start: 'first' }), recent.declare({ start: { offset: 8 } })]))
  const stalled = [cold.peek(), cold.consume(() => {}), ...Array.from({ length: 20 }, () => offsetsOf(stream))]
  await cluster.pass(20)
  const [startMs, bodies] = [cluster.scheduler.now(), [] as unknown[]]
  expect(await cluster.run(offsetsOf(stream, { offset: 8 }))).toEqual([8, 9, 10, 11])
  await cluster.run(recent.consume(({ body }) => void bodies.push(body)))
  await cluster.until(() => bodies.length === 4)
  expect(cluster.scheduler.now() - startMs).toBeLessThan(300)
  store.fault = () => false
  await cluster.run(Promise.all(stalled))
})

it('a reader of many cold partitions downloads them at once, and each object once', async () => {
  const { cluster, store, evicted, bucket } = await bucketCluster({ nodes: 1, checkpointBytes: 2 ** 26 })
  const stream = cluster.client.stream('s')
  await cluster.run(stream.declare({ retention: 'forever', partitions: 30 }))
  await cluster.run(
    Promise.all(Array.from({ length: 150 }, (_, i) => stream.append('t', 'x'.repeat(13_000), { key: `${i}` }))),
  )
  await evicted()
  Object.assign(store, { latencyMs: 200, downloadedBytes: 0 })
  const [startMs, { objects, objectBytes }] = [cluster.scheduler.now(), bucket().usage()!]
  expect(await cluster.run(offsetsOf(stream))).toHaveLength(150)
  expect(cluster.scheduler.now() - startMs).toBeLessThan((objects * store.latencyMs) / 5)
  expect(store.downloadedBytes).toBe(objectBytes)
})

it('in an object of several blocks a search takes two requests, and a damaged block loses only its own messages', async () => {
  const { cluster, store, admin, evicted, liveKeys } = await bucketCluster({
    nodes: 1,
    checkpointBytes: 2 ** 26,
  })
  const [stream, random] = [cluster.client.stream('s'), new Random(1)]
  await cluster.run(stream.declare({ retention: 'forever', segmentBytes: 1_200_000 }))
  for (let i = 0; i < 36; i++) {
    cluster.confirmed.push(
      Buffer.from(Uint32Array.from({ length: 8_000 }, () => random.uint32()).buffer).toString('base64'),
    )
    await cluster.run(stream.append('t', cluster.confirmed[i]))
  }
  await evicted()
  store.calls.length = 0
  const read = await cluster.run(cluster.leader.core!.segments.reader.read(cluster.segments[0]!, 14, 1, 1))
  expect(['ranges' in read && read.ranges[0]!.offset, store.calls.length]).toEqual([14, 2])
  for (let offset = 0; offset < 30; offset++)
    expect(await cluster.run(offsetsOf(stream, { offset }, 1))).toEqual([offset])
  const key = liveKeys()[0]!
  store.objects.get(key)![400_000]! ^= 1
  // This empties the cache.
  await cluster.run(cluster.leader.stop())
  await cluster.restart()
  expect((await cluster.run(admin.checkBucket({ full: true }))).faults[0]!.problem).toContain('block 1 is invalid')
  await cluster.run(admin.acceptObjectLoss(key))
  expect(await cluster.gapsAt(cluster.leader)).toEqual([5, 6, 7, 8, 9, 10, 11])
})
