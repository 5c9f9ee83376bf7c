/** Scripts that need many keys from disk. They must not run again for each, and a wrong guess must harm nothing. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { RedisGateway } from '../../../node/gateway/redis/gateway.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { errorOf, newKey, redisAt, repliesOf, useCluster } from './cluster.ts'

const mesh = useCluster()
const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)
const PADDING = 'x'.repeat(2_000)
const COUNT = 600

/** Returns a function that gives the number of runs on the replica, and of frames, from now on. */
function countAttempts() {
  const spies = [vi.spyOn(RedisGateway.prototype, 'resultOf'), vi.spyOn(RedisGateway.prototype, 'read')]
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore()
  })
  return () => spies[0]!.mock.calls.length + spies[1]!.mock.calls.length
}

const documentOf = (n: number) => JSON.stringify({ n, padding: PADDING })
const kinds = {
  'measures strings': [(key, n) => ['set', key, PADDING + 'x'.repeat(n)], "#redis.call('GET', key) - 2000"],
  'decodes strings': [
    (key, n) => ['set', key, documentOf(n)],
    "redis.call('GET', ARGV[1]) * cjson.decode(redis.call('GET', key)).n",
  ],
  'decodes the elements of queues': [
    (key, n) => ['rpush', key, JSON.stringify({ n }), 'second'],
    "cjson.decode(redis.call('LINDEX', key, 0)).n",
  ],
  'deletes queues': [(key) => ['rpush', key, 'line'], "n * redis.call('DEL', key)"],
} satisfies Record<string, [(key: string, n: number) => unknown[], string]>

it.each(Object.entries(kinds))('A script that %s, with undeclared keys, runs few times', async (_, [write, term]) => {
  const [redis, prefix] = [redisAt(mesh()), newKey()]
  await redis.pipeline([['set', prefix, 1], ...upTo(COUNT).map((n) => write(`${prefix}:${n}`, n))]).exec()
  const attempts = countAttempts()
  const script = `local sum = 0
    for n = 0, ${COUNT - 1} do local key = ARGV[1] .. ':' .. n sum = sum + ${term} end
    redis.call('INCR', ARGV[1]) return sum`
  expect(await redis.eval(script, 0, prefix)).toBe((COUNT * (COUNT - 1)) / 2)
  expect(attempts()).toBeLessThan(120)
  expect(await redis.get(prefix)).toBe('2')
})

it('A transaction that trims many queues converts them together', async () => {
  const [redis, prefix] = [redisAt(mesh()), newKey()]
  const keys = upTo(COUNT).map((n) => `${prefix}:${n}`)
  await redis.pipeline(keys.map((key) => ['rpush', key, 'old', 'new'])).exec()
  const attempts = countAttempts()
  await redis.multi(keys.map((key) => ['ltrim', key, -1, -1])).exec()
  expect(attempts()).toBeLessThan(20)
  expect(await redis.lrange(keys.at(-1)!, 0, -1)).toEqual(['new'])
})

it('A read-only script gets more values than a frame can carry', async () => {
  const [redis, prefix] = [redisAt(mesh()), newKey()]
  const keys = upTo(400).map((n) => `${prefix}:${n}`)
  await redis.pipeline(keys.map((key) => ['set', key, 'x'.repeat(50_000)])).exec()
  const attempts = countAttempts()
  const sum = "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + redis.call('STRLEN', key) end return sum"
  expect(await redis.call('EVAL_RO', sum, keys.length, ...keys)).toBe(20_000_000)
  expect(attempts()).toBeLessThan(120)
})

it('Queues and streams that need several pieces are converted whole', async () => {
  const [redis, prefix] = [redisAt(mesh()), newKey()]
  const elements = upTo(9_000).map(String)
  for (const n of upTo(3)) await redis.rpush(`${prefix}:${n}`, ...elements)
  await redis.pipeline(upTo(1_200).map((n) => ['xadd', prefix, `${n + 1}-0`, 'n', n])).exec()
  const script = `local lengths = {}
    for n = 0, 2 do lengths[n + 1] = #redis.call('LRANGE', ARGV[1] .. ':' .. n, 0, -1) end
    lengths[4] = #redis.call('XRANGE', ARGV[1], '-', '+') return lengths`
  expect(await redis.eval(script, 0, prefix)).toEqual([9_000, 9_000, 9_000, 1_200])
  expect(await redis.lrange(`${prefix}:1`, 0, -1)).toEqual(elements)
})

it('A script that ends at the first unexpected value gets all its declared values', async () => {
  const [redis, prefix] = [redisAt(mesh()), newKey()]
  const keys = upTo(COUNT).map((n) => `${prefix}:${n}`)
  await redis.pipeline(keys.map((key) => ['set', key, key + PADDING.repeat(5)])).exec()
  const attempts = countAttempts()
  const check =
    "for _, key in ipairs(KEYS) do if redis.call('GETRANGE', key, 0, #key - 1) ~= key then return 0 end end return 1"
  expect(await redis.eval(check, keys.length, ...keys)).toBe(1)
  expect(attempts()).toBeLessThan(120)
})

/** Runs a script that reads `count` values on disk. It takes the branch only with a placeholder for the last one. */
async function guessWrongly(key: string, count: number, branch: string) {
  const redis = redisAt(mesh())
  await redis.pipeline(upTo(count).map((n) => ['set', `${key}:value:${n}`, n + PADDING])).exec()
  const script = `local key, value = ARGV[1]
    for n = 0, ${count - 1} do value = redis.call('GET', key .. ':value:' .. n) end
    if value ~= '${count - 1}' .. string.rep('x', 2000) then ${branch} end
    return redis.call('INCR', key .. ':runs')`
  expect(await redis.eval(script, 0, key)).toBe(1)
}

it.each([
  ['fails', "error('wrong')"],
  ['writes', "redis.call('INCR', key .. ':runs')"],
  ['never ends', "while true do redis.call('PING') end"],
  ['uses a queue of another protocol', "redis.call('LPOP', key .. ':queue')"],
])('A script succeeds although it %s with a placeholder', async (_, branch) => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await closeAfterTest(await mesh().client('n1'))
    .queue(`${key}:queue`)
    .declare()
  await redis.rpush(`${key}:queue`, 'job')
  await guessWrongly(key, 17, branch)
  expect(await redis.lrange(`${key}:queue`, 0, -1)).toEqual(['job'])
})

it.each([
  [16, []],
  [17, upTo(17).slice(1)],
])('After %i values, a wrong guess converts no long queue, and no more queues than that', async (count, converted) => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const queues = upTo(40).map((n) => `${key}:${n}`)
  await redis.pipeline(queues.map((name, n) => ['rpush', name, ...upTo(n === 0 ? 1_001 : 1)])).exec()
  await guessWrongly(key, count, "for n = 0, 39 do redis.call('DEL', key .. ':' .. n) end")
  const client = closeAfterTest(await mesh().client('n1'))
  const errors = await Promise.all(queues.map((name) => errorOf(client.queue(name).stats())))
  expect(upTo(40).filter((n) => errors[n]!.includes(`'${queues[n]}'`))).toEqual(converted)
  expect(await redis.exists(queues)).toBe(40)
})

it('SCRIPT FLUSH does not remove the script of a transaction that must run again', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await redis.set(key, PADDING)
  const sha = (await redis.script('LOAD', "return #redis.call('GET', ARGV[1])")) as string
  expect(repliesOf(await redis.multi().evalsha(sha, 0, key).script('FLUSH').exec())).toEqual([2_000, 'OK'])
})
