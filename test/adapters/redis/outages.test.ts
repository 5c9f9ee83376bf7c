/** Commands at a node that lacks a majority, or disk space. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { metricOf } from '../../support/admin.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { errorOf, REDIS_PORT, redisAt, repliesOf } from './cluster.ts'

it('A node without a majority answers no read from its own replica, which may be stale', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(REDIS_PORT))
  const leader = await mesh.leader()
  const [alone, other] = mesh.ids.filter((id) => id !== leader) as [string, string]
  const reads = ['GET text', 'INCR text', 'WATCH text', 'SCAN 0', 'LREM jobs 0 b', 'XLEN events']
  const clients = reads.map(() => redisAt(mesh, alone))
  await clients[0]!.multi().set('text', 'a').rpush('jobs', 'a').xadd('events', '*', 'f', 'v').exec()
  for (const redis of clients) expect(await redis.get('text')).toBe('a')
  await mesh.stopNode(other)
  await mesh.stopNode(leader)
  const errors = reads.map((read, i) => errorOf(clients[i]!.call(...(read.split(' ') as [string]))))
  expect(await Promise.all(errors)).toEqual(reads.map(() => expect.stringMatching(/^(LOADING|TRYAGAIN)|closed/)))
})

it('On a full disk, a worker can still record the task that it has popped', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  await redisAt(mesh).rpush('tasks', 'a')
  const diskReserveBytes = Math.round(1.3 * (await metricOf(mesh.url('n1'), 'meshmq_disk_free_bytes')))
  await mesh.stopNode('n1')
  await (await mesh.startNode('n1', { diskReserveBytes })).ready()
  await eventually(async () => (await metricOf(mesh.url('n1'), 'meshmq_disk_full')) === 1)
  const [popping, recording] = [redisAt(mesh), redisAt(mesh)]
  expect(await errorOf(recording.hset('unacked', 'tag', 'a'))).toMatch(/^OOM/)
  await popping.brpop('tasks', 1)
  expect(await recording.hset('unacked', 'tag', 'a')).toBe(1)
})

it('A full disk rejects the commands that add data, and lets clients drain lists and streams', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  const filling = redisAt(mesh).multi().rpush('jobs', 'a', 'b', 'c').xadd('events', '1-1', 'f', 'v')
  await filling.xgroup('CREATE', 'events', 'g', '0').set('count', 1).set('brief', 'v').exec()
  await mesh.stopNode('n1')
  await (await mesh.startNode('n1', { diskReserveBytes: 2 ** 50 })).ready()
  await eventually(async () => (await metricOf(mesh.url('n1'), 'meshmq_disk_full')) === 1)
  const redis = redisAt(mesh)

  expect(await errorOf(redis.multi().lpop('jobs').rpush('jobs', 'd').exec())).toMatch(/^EXECABORT.*OOM/)
  const lists = redis.pipeline().lpop('jobs').rpush('jobs', 'd').lmove('jobs', 'at-work', 'LEFT', 'RIGHT')
  expect(repliesOf(await lists.lrem('at-work', 1, 'b').lrange('jobs', 0, -1).exec())).toEqual([
    'a',
    'OOM',
    'b',
    1,
    ['c'],
  ])

  const streams = redis
    .pipeline()
    .xadd('events', '*', 'f', 'w')
    .xreadgroup('GROUP', 'g', 'ann', 'STREAMS', 'events', '>')
  const entries = [['events', [['1-1', ['f', 'v']]]]]
  expect(repliesOf(await streams.xack('events', 'g', '1-1').xtrim('events', 'MAXLEN', 0).exec())).toEqual([
    'OOM',
    entries,
    1,
    1,
  ])

  const values = redis.pipeline().incr('count').getdel('count').pexpire('brief', 1)
  expect(repliesOf(await values.exec())).toEqual(['OOM', '1', 1])
  await eventually(async () => (await redis.get('brief')) === null)
})
