/** Clients that leave large replies unread cannot exceed the node's send budget for long. */
import { afterEach, expect, it, vi } from 'vitest'
import { MemoryBudget } from '../../../node/base/memory-budget.ts'
import { SendBudget } from '../../../node/base/send-budget.ts'
import { eventually } from '../../support/eventually.ts'
import { encodeRequest, redisAt, socketAt, useCluster } from './cluster.ts'

const MIB = 2 ** 20
const mesh = useCluster()
const textAt = async (path: string) => (await fetch(mesh().url('n1').replace('ws', 'http') + path)).text()
const metric = async (name: string) =>
  Number(new RegExp(`^meshmq_${name}\\S* (\\d+)`, 'm').exec(await textAt('/metrics'))![1])

afterEach(() => vi.restoreAllMocks())

/**
 * Sends each request from a client that does not read, and waits until the node has disconnected all but those that
 * fit. Returns the clients, and the most unsent bytes that the node has had.
 */
async function stall(requests: readonly Buffer[], fitting: number) {
  await eventually(async () => (await metric('unsent_bytes')) === 0)
  const before = await metric('listeners_dropped_total')
  const clients = await Promise.all(requests.map(() => socketAt(mesh())))
  let peakBytes = 0
  const { add } = MemoryBudget.prototype
  vi.spyOn(MemoryBudget.prototype, 'add').mockImplementation(function (this: MemoryBudget, bytes) {
    add.call(this, bytes)
    if (this instanceof SendBudget) peakBytes = Math.max(peakBytes, this.bytes)
  })
  for (const [i, { socket }] of clients.entries()) socket.pause().write(requests[i]!)
  await eventually(async () => (await metric('listeners_dropped_total')) - before >= requests.length - fitting)
  return { clients, peakBytes }
}

it('Clients that do not read their replies are disconnected, and a client that reads gets its reply', async () => {
  const redis = redisAt(mesh())
  await Promise.all(Array.from({ length: 100 }, () => redis.xadd('events', '*', 'a', Buffer.alloc(400_000))))
  for (let i = 0; i < 6; i++) (await socketAt(mesh())).socket.pause().write(encodeRequest('XRANGE', 'events', '-', '+'))
  await eventually(async () => (await metric('unsent_bytes')) >= (await metric('unsent_budget_bytes')))
  expect(await textAt('/readyz')).toContain('send buffers')
  const lengths = new Set<number>()
  const hasDropped = async () => {
    lengths.add(
      await redis.xrangeBuffer('events', '-', '+').then(
        ({ length }) => length,
        () => 0,
      ),
    )
    return (await metric('listeners_dropped_total')) > 0
  }
  await eventually(hasDropped, { pollMs: 500 })
  expect([...lengths]).toEqual([100])
})

it('Entries that are read for clients which do not read wait for room, and stay pending', async () => {
  const redis = redisAt(mesh())
  const groups = Array.from({ length: 20 }, (_, i) => `group-${i}`)
  await Promise.all(Array.from({ length: 30 }, () => redis.xadd('orders', '*', 'a', Buffer.alloc(MIB / 2))))
  for (const group of [...groups, 'reader']) await redis.xgroup('CREATE', 'orders', group, '0')
  const reads = groups.map((group) => encodeRequest('XREADGROUP', 'GROUP', group, 'ann', 'STREAMS', 'orders', '>'))
  const stalled = stall(reads, 16)
  await eventually(async () => (await metric('unsent_bytes')) >= 128 * MIB)
  const read = await redis.callBuffer('XREADGROUP', 'GROUP', 'reader', 'bob', 'STREAMS', 'orders', '>')
  expect((read as [unknown, unknown[]][])[0]![1]).toHaveLength(30)
  expect((await stalled).peakBytes).toBeLessThan(200 * MIB)
  for (const group of groups) expect((await redis.xpending('orders', group))[0]).toBe(30)
})

it('Replies of scripts count also while they wait behind an unsent one', async () => {
  const script = encodeRequest('EVAL', `return string.rep(string.rep('x', 1024), 6 * 1024)`, '0')
  const transaction = Buffer.concat([encodeRequest('MULTI'), script, script, script, encodeRequest('EXEC')])
  const { peakBytes } = await stall(Array(16).fill(transaction), 12)
  expect(peakBytes).toBeLessThan(320 * MIB)
})

it('A disconnected client can read each popped element that has not returned to its list', async () => {
  const redis = redisAt(mesh())
  const ids = Array.from({ length: 1_000 }, (_, i) => i)
  await Promise.all(ids.map((id) => redis.lpush('jobs', `<${id}>`.padStart(20_000))))
  await redis.lpush('heavy', Buffer.alloc(8 * MIB))
  const { socket, closed } = await socketAt(mesh())
  await eventually(async () => (await metric('unsent_bytes')) === 0)
  // The client's first replies fill the kernel's buffers, and its last one makes it the first to be disconnected.
  socket
    .pause()
    .write(Buffer.concat([...Array(30).fill(encodeRequest('RPOP', 'jobs')), encodeRequest('RPOP', 'jobs', '800')]))
  await eventually(async () => (await metric('unsent_bytes')) > 8 * MIB)
  const others = await Promise.all(Array.from({ length: 48 }, () => socketAt(mesh())))
  for (const other of others) other.socket.pause().write(encodeRequest('LINDEX', 'heavy', '0'))
  await eventually(async () => (await redis.llen('jobs')) === 970)
  socket.resume()
  const idsIn = (text: string) => [...text.matchAll(/<(\d+)>/g)].map(([, id]) => Number(id))
  const [whole, cut] = (await closed).split('*800\r\n')
  expect(idsIn(cut!).length).toBeLessThan(800)
  const left = await redis.lrange('jobs', 0, -1)
  expect([...idsIn(whole!), ...idsIn(left.reverse().join())]).toEqual(ids)
})
