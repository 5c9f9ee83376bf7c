/** Replies that a client reads slowly, or that are made long after their messages were removed. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { ClientSession } from '../../../node/gateway/client-session.ts'
import { limits } from '../../../wire/limits.ts'
import { statusOf } from '../../support/admin.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { redisAt, repliesOf, useCluster } from './cluster.ts'

const MIB = 1024 * 1024
const mesh = useCluster(1, {
  segmentBytes: 2 * MIB,
  checkpointBytes: MIB,
  trailingLogBytesMax: MIB,
  entryCacheBytes: MIB,
  clientBufferBytesMax: 2 * MIB,
})

it('A reply that is larger than the buffer of a client may take longer than a heartbeat to read', async () => {
  const reader = redisAt(mesh())
  await reader.set('slow', 'x'.repeat(MIB))
  reader.stream.pause()
  const length = reader.mget(Array(32).fill('slow')).then(({ length }) => length, String)
  await eventually(() => reader.stream.readableLength > 0)
  const heartbeats = vi.spyOn(ClientSession.prototype, 'heartbeat')
  onTestFinished(() => heartbeats.mockRestore())
  await eventually(() => heartbeats.mock.calls.length > 0)
  reader.stream.resume()
  expect([await length, await reader.del('slow').catch(String)]).toEqual([32, 1])
})

it.for([['DEL'], ['XTRIM', 'MAXLEN', '0']])(
  '%s does not cut the reply to an earlier long read short',
  async ([key, ...args]) => {
    const [redis, length] = [redisAt(mesh()), limits.returnedMessagesMax + 1]
    await redis.pipeline(Array(length).fill(['xadd', key, '*', 'f', 'v'])).exec()
    const drain = (mode: 'multi' | 'pipeline') =>
      redis[mode]()
        .xrange(key!, '-', '+')
        .call(key!, key!, ...args)
        .exec()
    await expect(drain('multi')).rejects.toThrow(/^EXECABORT.*smaller count/)
    expect((repliesOf(await drain('pipeline'))![0] as []).length).toBe(length)
    expect(await redis.xlen(key!)).toBe(0)
  },
)

it('Reads and pops have their messages although a trim and checkpoints come before the reply', async () => {
  const [reader, other, client] = [redisAt(mesh()), redisAt(mesh()), closeAfterTest(await mesh().client('n1'))]
  await client.stream('events').declare({ retention: 'forever', segmentBytes: limits.segmentBytesMin })
  for (let n = 1; n <= 40; n++) await other.xadd('events', `${n}-0`, 'f', 'x'.repeat(2000))
  await other.pipeline().xgroup('CREATE', 'events', 'g', '0').lpush('jobs', 'job').set('large', 'x'.repeat(MIB)).exec()
  const entries = await reader.xrange('events', '-', '+')

  // The node makes the later replies only when the client has read the first one.
  reader.stream.pause()
  const replies = reader
    .multi()
    .mget(Array(16).fill('large'))
    .xrange('events', '-', '+')
    .xreadgroup('GROUP', 'g', 'ann', 'STREAMS', 'events', '>')
    .rpop('jobs')
    .xtrim('events', 'MAXLEN', 0)
    .exec()
  await eventually(async () => (await other.xlen('events')) === 0)
  const checkpoints = new Set<unknown>()
  await eventually(async () => {
    await other.set('filler', 'x'.repeat(MIB))
    return checkpoints.add((await statusOf(mesh().url('n1'))).checkpointIndex).size > 4
  })
  reader.stream.resume()
  expect(repliesOf(await replies)!.slice(1)).toEqual([entries, [['events', entries]], 'job', 40])
})
