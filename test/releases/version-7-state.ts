/**
 * Writes, reads and continues the state of the features that came with release 0.5.0 and machine version 7: Redis's
 * resident keys, scripts, and unique and debounced jobs.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import type { Client } from '../../client/index.ts'
import { type AdapterPorts, withRedis } from './protocol-clients.ts'

/** Changes keys of several types, with a result that depends on Lua's libraries. */
const SCRIPT = `
local run = redis.call('INCR', 'runs')
redis.call('RPUSH', 'run-history', cjson.encode({ run, string.format('%.3f', run / 7) }))
redis.call('ZADD', 'run-scores', run / 3, cmsgpack.pack(run))
return run`
const SCRIPT_SHA = createHash('sha1').update(SCRIPT).digest('hex')
/** Needs more work than a short attempt has from machine version 8 on. */
const COSTLY_SCRIPT = `for i = 1, 12000000 do end return redis.call('INCR', 'costly')`
const ENDLESS_SCRIPT = `redis.call('DEL', 'runs') while true do end`
const LATE_RUNS = 3

export async function writeVersion7State(client: Client, ports: AdapterPorts): Promise<void> {
  await withRedis(ports, async (redis) => {
    await redis.hset('profile', { name: 'Ada', code: '1234' })
    await redis.call('HEXPIRE', 'profile', 24_000 * 3_600, 'FIELDS', 1, 'code')
    await redis.sadd('tags', 'red', 'green')
    await redis.zadd('ranking', 1.5, 'first', 'inf', 'last')
    await redis.xadd('rq:results:1', '1-1', 'value', 'done')
    // The script moves this queue into memory.
    await redis.rpush('converted', 'a', 'b')
    await redis.eval(`return redis.call('LPUSH', 'converted', 'c')`, 0)
    await redis.eval(SCRIPT, 0)
  })
  const jobs = client.queue('unique')
  await jobs.declare()
  await jobs.send('unique', { dedupId: 'report', dedupUntil: 'ended' })
  await jobs.send('replaced', { dedupId: 'search', debounce: true })
}

/** Leaves scripts in the log after the last checkpoint, so that a start must run them again. */
export function runScripts(ports: AdapterPorts): Promise<void> {
  return withRedis(ports, async (redis) => {
    await redis.eval(COSTLY_SCRIPT, 0)
    await assert.rejects(redis.eval(ENDLESS_SCRIPT, 0))
    for (let i = 0; i < LATE_RUNS; i++) await redis.evalsha(SCRIPT_SHA, 0)
  })
}

/** Reads what `runScripts` does not change. */
export function readVersion7State(ports: AdapterPorts): Promise<object> {
  return withRedis(ports, async (redis) => ({
    profile: [await redis.hgetall('profile'), await redis.call('HPEXPIRETIME', 'profile', 'FIELDS', 2, 'name', 'code')],
    tags: await redis.smembers('tags'),
    ranking: await redis.zrange('ranking', '0', '-1', 'WITHSCORES'),
    result: await redis.xrange('rq:results:1', '-', '+'),
    converted: await redis.lrange('converted', 0, -1),
  }))
}

export async function expectVersion7Continues(
  client: Client,
  ports: AdapterPorts,
  hasLateRuns: boolean,
): Promise<void> {
  const runs = 2 + (hasLateRuns ? LATE_RUNS : 0)
  await withRedis(ports, async (redis) => {
    assert.equal(await redis.evalsha(SCRIPT_SHA, 0), runs)
    const history = Array.from({ length: runs }, (_, i) => `[${i + 1},"${((i + 1) / 7).toFixed(3)}"]`)
    assert.deepEqual(await redis.lrange('run-history', 0, -1), history)
    assert.deepEqual([await redis.zcard('run-scores'), await redis.get('costly')], [runs, hasLateRuns ? '1' : null])
  })
  const jobs = client.queue('unique')
  await jobs.send('duplicate', { dedupId: 'report', dedupUntil: 'ended' })
  await jobs.send('debounced', { dedupId: 'search', debounce: true })
  const bodies = (await jobs.receive({ max: 9 })).map(({ body }) => body)
  assert.deepEqual(bodies, ['unique', 'debounced'])
}
