/** The backoff between long attempts, and long scripts through real nodes. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { type AttemptResult, LongAttempts } from '../../../node/adapters/redis/execution/long-attempts.ts'
import { runCli } from '../../cli/run-cli.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { get } from '../../support/admin.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { errorOf, newKey, REDIS_PORT, redisAt, repliesOf, useCluster } from './cluster.ts'

/** Each timer of this clock is due at once, and advances the time. */
function backoffScene() {
  let nowMs = 1
  const setTimer = (ms: number, onDue: () => void) => {
    nowMs += ms
    queueMicrotask(onDue)
    return () => {}
  }
  const redis = { longAttemptLimits: { totalUnits: 1e9, bytes: 1, stallMsMax: 0 } }
  const attempts = new LongAttempts(redis, { now: () => nowMs, setTimer, defer: queueMicrotask })
  /** Resolves with the kind of the attempt, and the seconds that it has waited. */
  const run = async (user: string, key: string, seconds: number, outcome: AttemptResult | Error) => {
    const [calledMs, got] = [nowMs, [] as unknown[]]
    const send = async (attempt: string) => {
      got.push(attempt, (nowMs - calledMs) / 1_000)
      nowMs += 1_000 * seconds
      if (outcome instanceof Error) throw outcome
      return outcome
    }
    await attempts.run(user, { script: 'sha', key }, new AbortController().signal, send, (each) => each).catch(() => {})
    return got
  }
  return { redis, run, advance: (seconds: number) => (nowMs += 1_000 * seconds) }
}

it.for(['failed', new Error('no outcome')] as const)(
  'After a long attempt has %s, its script backs off',
  async (outcome) => {
    const { run, advance } = backoffScene()
    expect(await run('ann', 'a', 1, outcome)).toEqual(['long', 0])
    expect([await run('bob', 'a', 0, 'applied'), await run('ann', 'b', 0, 'applied')]).toEqual([
      ['long', 0],
      ['reduced', 0],
    ])
    expect([await run('ann', 'a', 0.5, 'failed'), await run('ann', 'a', 0, 'applied')]).toEqual([
      ['reduced', 10],
      ['reduced', 5],
    ])
    expect(await run('ann', 'b', 0, 'applied')).toEqual(['long', 0])
    advance(45)
    expect(await run('ann', 'a', 1, 'failed')).toEqual(['long', 0])
    advance(119)
    expect(await run('ann', 'a', 0, 'applied')).toEqual(['reduced', 0])
  },
)

it('A script with another key at each call backs off too, until the limit is raised', async () => {
  const { run, redis } = backoffScene()
  await run('ann', 'a', 10, 'failed')
  expect([await run('ann', 'b', 1, 'failed'), await run('ann', 'c', 1, 'failed')]).toEqual([
    ['reduced', 0],
    ['reduced', 10],
  ])
  redis.longAttemptLimits = { ...redis.longAttemptLimits, totalUnits: 2e9 }
  expect(await run('ann', 'a', 1, 'retryable')).toEqual(['long', 0])
  expect(await run('ann', 'a', 1, 'applied')).toEqual(['long', 2])
})

const mesh = useCluster(3)
const COSTLY = "for i = 1, 12 do for j = 1, 12000000 do end redis.call('GET', KEYS[1]) end"

it('A long script keeps its place in a pipeline and in a transaction, and its large reply is whole', async () => {
  const [redis, key] = [redisAt(mesh(), 'n2'), newKey()]
  const append = "for i = 1, 6000000 do end return redis.call('APPEND', KEYS[1], 'b')"
  expect(repliesOf(await redis.pipeline().append(key, 'a').eval(append, 1, key).append(key, 'c').exec())).toEqual([
    1, 2, 3,
  ])
  await redis.watch(key)
  expect(repliesOf(await redis.multi().eval(append, 1, key).get(key).exec())).toEqual([4, 'abcb'])
  const large = "local all = {} for i = 1, 200005 do all[i] = ARGV[1] .. i end return {1, all, 'end'}"
  const whole = [1, Array.from({ length: 200_005 }, (_, i) => `ü${i + 1}`), 'end']
  expect(await redis.eval(large, 0, 'ü')).toEqual(whole)
  expect(repliesOf(await redis.multi().eval(large, 0, 'ü').get(key).exec())).toEqual([whole, 'abcb'])
})

it('A lock loses none of its time during a long script', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const startMs = performance.now()
  await redis.set(key, 'token', 'PX', 600_000)
  await redis.eval(COSTLY, 1, key)
  const usedMs = 600_000 - (await redis.pttl(key))
  expect(usedMs).toBeLessThan(performance.now() - startMs - 100)
})

it('WATCH and LREM work on a quiet cluster after a long script', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await redis.rpush(key, 'a', 'b')
  await redis.eval(COSTLY, 1, newKey())
  expect([await redis.watch(key), await redis.lrem(key, 1, 'a')]).toEqual(['OK', 1])
})

it('A long script that ends with an error of its own waits before its retry', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const endings = vi.spyOn(LongAttempts.prototype, 'run')
  onTestFinished(() => endings.mockRestore())
  expect(await errorOf(redis.eval("for i = 1, 6000000 do end error('bad record')", 1, key))).toContain('bad record')
  const [[, , , , classify]] = endings.mock.calls as unknown as [Parameters<LongAttempts['run']>]
  expect(classify(await endings.mock.results[0]!.value)).toBe('retryable')
})

it('The retries of a failing script leave the budget of requests to others', async () => {
  const own = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  const [argument, redis] = ['x'.repeat(1_000_000), redisAt(own)]
  let failures = 0
  for (let i = 0; i < 40; i++)
    void redisAt(own)
      .eval('while true do end', 0, argument)
      .catch(() => failures++)
  await eventually(() => failures > 0)
  await redis.set('large', argument)
  expect(failures).toBeLessThan(20)
})

it('A script that keeps failing shows in the health check, the problems and the metrics, until the limit is raised', async () => {
  const [redis, { admin }] = [redisAt(mesh(), 'n3'), await mesh().client('n1')]
  await admin.setLimit('redisScriptUnits', 1_000_000)
  const run = () => redis.eval('for i = 1, 2000000 do end return 1', 1, 'reports')
  expect([await errorOf(run()), await errorOf(run())]).toEqual([
    expect.stringMatching(/^OOM .*meshmq limit set redisScriptUnits/),
    expect.stringMatching(/^OOM .*withheld/),
  ])
  const rows = await eventually(async () => (await admin.problems()).scripts!.rows[0])
  expect(rows).toMatchObject({ key: 'reports', failures: 2, message: expect.stringContaining('redisScriptUnits') })
  expect(await (await get(mesh().url('n1'), '/metrics')).text()).toMatch(
    /^meshmq_redis_script_failures\{.*key="reports".*\} 2$/m,
  )
  const { code, stdout } = await runCli(['check', 'health', '--server', mesh().url('n1')])
  expect([code, stdout]).toEqual([
    1,
    expect.stringMatching(/on the key 'reports' has failed 2 times: .*redisScriptUnits/),
  ])
  await admin.setLimit('redisScriptUnits', null)
  expect(await run()).toBe(1)
})
