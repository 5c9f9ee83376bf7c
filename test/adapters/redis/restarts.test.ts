/** The keys outlive nodes. */
import { appendFileSync } from 'node:fs'
import path from 'node:path'
import type { Redis } from 'ioredis'
import { expect, it } from 'vitest'
import { restoreNode } from '../../../node/index.ts'
import { limits } from '../../../wire/limits.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { statusOf } from '../../support/admin.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { realDiskFolder } from '../../support/place.ts'
import { errorOf, REDIS_PORT, redisAt } from './cluster.ts'

const MIB = 1024 * 1024
const small = { segmentBytes: 2 * MIB, checkpointBytes: MIB, trailingLogBytesMax: MIB, entryCacheBytes: MIB }

it('All kinds of keys outlast compaction, an install, a restart of all nodes and a restore', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, ...small }))
  const absent = mesh.ids[2]!
  await mesh.stopNode(absent)
  const client = await mesh.clientOf(mesh.runningUrls, { logger: false })
  await client.stream('events').declare({ retention: 'forever', segmentBytes: limits.segmentBytesMin })
  const writer = redisAt(mesh)
  await writer.xgroup('CREATE', 'events', 'g', '0')
  for (let n = 1; n <= 40; n++) {
    // One frame has messages that stay, and one that compaction cuts out.
    const multi = writer.multi().xadd('events', `${n}-1`, 'f', `${n}`.repeat(300)).lpush('jobs', n).hset('steps', n, n)
    await multi.set('filler', 'x'.repeat(250_000)).exec()
  }
  await writer.xreadgroup('GROUP', 'g', 'ann', 'COUNT', 5, 'STREAMS', 'events', '>')
  await writer.pipeline().xdel('events', '3-1', '40-1').rpoplpush('jobs', 'at-work').expire('steps', 86_400).exec()
  await writer.pipeline().rpush('jobs', 'at', 'the front').expire('jobs', 86_400).exec()
  const contentsAt = async (redis: Redis) => [
    await redis.xrange('events', '2', '+'),
    await redis.xinfo('GROUPS', 'events'),
    await redis.xpending('events', 'g'),
    await errorOf(redis.xadd('events', '40-1', 'f', 'again')),
    await Promise.all([redis.lrange('jobs', 0, -1), redis.lrange('at-work', 0, -1), redis.ttl('jobs').then(Math.sign)]),
    [await redis.hgetall('steps'), (await redis.ttl('steps')) > 0],
  ]
  const expected = await contentsAt(writer)
  expect(expected[0]).toHaveLength(37)

  await mesh.startNode(absent)
  await mesh.ready()
  await mesh.agreedState()
  expect((await statusOf(mesh.url(absent))).checkpointIndex).toBeGreaterThan(0)
  await mesh.restart()
  expect(await contentsAt(redisAt(mesh, absent))).toEqual(expected)

  const file = path.join(realDiskFolder(), 'cluster.backup')
  for await (const part of (await mesh.client('n1')).admin.backup()) appendFileSync(file, part)
  const other = closeAfterTest(await LoopbackMesh.prepare(REDIS_PORT, 1))
  await restoreNode({ file, id: 'n1', cluster: { n1: other.url('n1') }, dataDir: other.dataDir('n1') })
  await (await other.startNode('n1')).ready()
  expect(await contentsAt(redisAt(other))).toEqual(expected)
})
