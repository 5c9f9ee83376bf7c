// @isolated
/**
 * The pages about Redis's keys and the metrics cost the same with many keys as with a thousand. V8 counts the blocks of
 * code that a real node runs for each request, which does not depend on the speed of the computer.
 */
import { Session } from 'node:inspector/promises'
import process from 'node:process'
import { expect, it, onTestFinished } from 'vitest'

const MANY = process.env.MESHMQ_RUNS === 'all' ? 1_000_000 : 30_000
const CHUNK = 1_000
/** The trees of the indexes get deeper. A loop over the keys, or over the elements of a key, would add far more blocks. */
const EXTRA_BLOCKS_MAX = 1_500

/** Adds waiting jobs, failed jobs, and as many other hashes whose names look like those of a queue's settings. */
const FILL = `for i = tonumber(ARGV[1]), ARGV[1] + ARGV[2] - 1 do
  local id = tostring(10000000 + i)
  if i % 2 == 0 then redis.call('HSET', 'user:' .. id .. ':meta', 'a', '1')
  else redis.call('HSET', 'bull:mail:' .. id, 'failedReason', 'timeout') end
  if i % 10 == 1 then redis.call('ZADD', 'bull:mail:failed', ARGV[3] + i, id) end
  if i % 10 == 3 then redis.call('LPUSH', 'bull:mail:wait', id) end
end`

it(`A page and a scrape run as much code with ${MANY} keys as with 1000`, { timeout: 900_000 }, async () => {
  const inspector = new Session()
  inspector.connect()
  onTestFinished(() => inspector.disconnect())
  await inspector.post('Profiler.enable')
  // Only code that is loaded afterwards gets counters.
  await inspector.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  const takeBlocks = async () => {
    const { result } = await inspector.post('Profiler.takePreciseCoverage')
    return result
      .filter(({ url }) =>
        /\/(node\/(machine|redis-keyspace|gateway|admin|core|auth)|wire\/frameworks|sorted-btree)\//.test(url),
      )
      .flatMap(({ functions }) => functions.flatMap(({ ranges }) => ranges))
      .reduce((sum, { count }) => sum + count, 0)
  }
  const { LoopbackMesh } = await import('../../integration/mesh.ts')
  const { closeAfterTest } = await import('../../support/close-after-test.ts')
  const { eventually } = await import('../../support/eventually.ts')
  const { REDIS_PORT, redisAt } = await import('./cluster.ts')

  const token = 'the-long-token-of-root'
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, tokens: [token] }, 1))
  const { admin } = await mesh.client('n1', { token })
  await admin.setLimit('redisKeys', 2_000_000)
  await admin.setLimit('storeKeys', 4_000_000)
  await admin.setLimit('redisMemory', 2 ** 30)
  await admin.setUser('shop', { tokens: { main: `${token}-shop` }, rights: { read: ['zone:*'] } })
  const shop = (await mesh.client('n1', { token: `${token}-shop` })).admin
  const redis = redisAt(mesh, 'n1', { password: token })
  await redis.pipeline().hset('bull:mail:meta', 'opts.maxLenEvents', 10_000).set('zone:1', 'a').exec()
  const headers = { authorization: `Bearer ${token}` }
  const scrape = async () => (await fetch(`${mesh.url('n1').replace('ws', 'http')}/metrics`, { headers })).text()

  let count = 0
  const fill = async (total: number) => {
    for (; count < total; count += CHUNK) await redis.eval(FILL, 0, count, CHUNK, Date.now())
  }
  const lastPage = () => ({ offset: count / 10 - 50 })
  const requests: Record<string, () => Promise<boolean>> = {
    'first keys': async () => (await admin.redisKeys()).keys.length === 50,
    'last keys': async () => (await admin.redisKeys({ after: `user:${10_000_000 + count - 200}` })).keys.length === 50,
    'no match': async () => (await admin.redisKeys({ prefix: 'other' })).keys.length === 0,
    "a team's keys": async () => (await shop.redisKeys()).keys.length === 1,
    list: async () => (await admin.redisKey('bull:mail:wait', lastPage()))!.elements.length === 50,
    'sorted set': async () => (await admin.redisKey('bull:mail:failed', lastPage()))!.elements.length === 50,
    queues: async () => (await admin.bullmqQueues()).queues[0]!.counts.waiting === count / 10,
    problems: async () => (await admin.problems()).failingBullmqQueues!.rows[0]!.recentlyFailed === count / 10,
    scrape: async () => (await scrape()).includes(`{queue="bull:mail",state="failed"} ${count / 10}\n`),
  }
  const costOf = async (request: () => Promise<boolean>) => {
    await takeBlocks()
    expect(await request()).toBe(true)
    return await takeBlocks()
  }

  // The node's background work, such as a checkpoint, only adds to a count. So the cheapest try counts.
  await fill(1_000)
  const few = new Map<string, number>()
  for (const [name, request] of Object.entries(requests))
    few.set(name, Math.min(await costOf(request), await costOf(request)))
  await fill(MANY)
  for (const [name, request] of Object.entries(requests)) {
    expect(few.get(name), name).toBeGreaterThan(100)
    const isAsCheap = async () => {
      const many = await costOf(request)
      expect(many, name).toBeLessThan(few.get(name)! + EXTRA_BLOCKS_MAX)
      return true
    }
    await eventually(isAsCheap, { withinMs: 60_000 + MANY / 2, what: name })
  }
})
