/** A Redis read that changes a group returns its entries, or fails and changes nothing, whenever the store fails. */
import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished, vi } from 'vitest'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { RedisGateway } from '../../node/gateway/redis/gateway.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { ADAPTERS, redisAt, testFolder, untilEvicted } from './real-nodes.ts'

async function start(nodes: number, segmentBytes: number) {
  const store = closeAfterTest(await MemoryObjectStore.start())
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...ADAPTERS, bucket: store.nodeOption(testFolder()) }, nodes))
  const client = await mesh.client('n1')
  await client.admin.setBucket('s3://meshmq')
  await client.stream('s').declare({ retention: 'forever', segmentBytes })
  const evict = async () => {
    await client.stream('s').declare({ retention: 'forever', offload: true })
    await untilEvicted(mesh, client)
  }
  return { store, mesh, evict, redis: redisAt(mesh) }
}

/** Runs `action` once, when a node has prepared its next pipeline and is about to send it. */
function beforeNextSend(action: () => unknown): void {
  const spy = vi.spyOn(RedisGateway.prototype, 'resultOf')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: RedisGateway, session, send) {
    spy.mockRestore()
    await action()
    return this.resultOf(session, send)
  })
}

it('a read with NOACK that has taken effect needs the store no more, even if the cache has lost its blocks', async () => {
  const { store, mesh, redis, evict } = await start(1, 2 ** 22)
  const value = randomBytes(2 ** 20)
  for (let i = 1; i <= 76; i++) await redis.xadd('s', `${i}-0`, 'v', value)
  await redis.xgroup('CREATE', 's', 'g', '0')
  await evict()
  beforeNextSend(async () => {
    for (const from of [5, 40]) await redisAt(mesh).xrangeBuffer('s', `${from}-0`, '+', 'COUNT', 35)
    store.fault = '403'
  })
  const reply = await redis.xreadgroupBuffer('GROUP', 'g', 'ann', 'COUNT', 2, 'NOACK', 'STREAMS', 's', '>')
  const [[, entries]] = reply as [[Buffer, [Buffer, Buffer[]][]]]
  expect(entries.map(([id, fields]) => `${id} ${fields[1]!.equals(value)}`)).toEqual(['1-0 true', '2-0 true'])
})

it('a claim changes nothing if it would deliver other entries than those that its node has read', async () => {
  const { store, mesh, redis, evict } = await start(2, 16_384)
  const other = redisAt(mesh, 'n2')
  for (let i = 1; i <= 24; i++) await redis.xadd('s', `${i}-0`, 'v', 'x'.repeat(3_000))
  await redis.xgroup('CREATE', 's', 'g', '0')
  await redis.xreadgroup('GROUP', 'g', 'ann', 'COUNT', 16, 'STREAMS', 's', '>')
  await evict()
  const pending = async () =>
    ((await redis.xpending('s', 'g', '-', '+', 99)) as string[][]).map(([id, owner, , count]) => [id, owner, count])
  const before = await pending()
  const failure = /cannot be read from the bucket/

  // A consumer at another node acknowledges the entries that this node has read, and the next ones are in another object.
  const acknowledged = before.slice(0, 8).map(([id]) => id!)
  beforeNextSend(async () => {
    await other.xack('s', 'g', ...acknowledged)
    store.fault = '403'
  })
  await expect(redis.xautoclaim('s', 'g', 'bob', 0, 0, 'COUNT', 1)).rejects.toThrow(failure)
  expect(await pending()).toEqual(before.slice(8))

  const history = ['GROUP', 'g', 'bob', 'STREAMS', 's', '0'] as const
  await expect(
    redis
      .multi()
      .xclaim('s', 'g', 'bob', 0, '12-0', 'JUSTID')
      .xreadgroup(...history)
      .exec(),
  ).rejects.toThrow(failure)
  await expect(redis.xclaim('s', 'g', 'bob', 0, '18-0', 'FORCE')).rejects.toThrow(failure)
  await expect(redis.xreadgroup('GROUP', 'g', 'bob', 'BLOCK', 0, 'NOACK', 'STREAMS', 's', '>')).rejects.toThrow(failure)
  expect(await pending()).toEqual(before.slice(8))
})
