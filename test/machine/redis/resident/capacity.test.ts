// @needs large-state
/** When memory or disks are full, producers are refused and workers can still drain. */
import { expect, it } from 'vitest'
import { FLAGS_AT } from '../../../../wire/frames/pipeline.ts'
import { encodeFrame } from '../../support/frames.ts'
import { World } from '../../support/world.ts'
import { pipelineResultOf } from '../client.ts'
import { type Command, call, lpush, multi, piece, script } from './commands.ts'
import { outcomeOf, residentScene } from './scene.ts'

const MIB = 1024 * 1024
const JOBS = `RPUSH jobs${' job'.repeat(20)}`
const JOB = '{"jid":1}'
const POP = { operations: [{ type: 'pop', name: 'own.jobs', end: 'left', max: 1 }] } as const
const lowOnMemory = { code: 'DiskFull', message: expect.stringContaining('low on memory') }
const atLimit = (name: string) => ({ code: 'LimitExceeded', message: expect.stringContaining(name) })
const grow = (key: string, bytes: number) => `SETRANGE ${key} ${bytes - 1} x`
const worker = (command: string) => script(call(command), `return ${call('LPOP jobs')}`)

it.for(['redisMemory', 'redisBytes'] as const)('Only workers may exceed %s, by a tenth', (limit) => {
  const { run, read, setLimit } = residentScene(new World())
  setLimit(limit, MIB)
  run(JOBS, grow('full', MIB - 5_000))
  expect(run(grow('a', 10_000))).toMatchObject(atLimit(limit))
  expect(run(worker(grow('a', 120_000)))).toMatchObject(atLimit(limit))
  expect(run(worker(grow('a', 10_000)))).toEqual(['job'])
  // The writes that follow a pop get half of the reserve.
  expect(run(grow('b', 60_000))).toMatchObject(atLimit(limit))
  expect(run(grow('b', 30_000))).toEqual([30_000])
  expect(run(worker(grow('c', 60_000)))).toEqual(['job'])
  expect(run('SET c smaller')).toEqual(['OK'])
  expect(read('LLEN jobs', 'DBSIZE')).toEqual([18, 5])
})

it('Only workers may exceed redisKeys, by a tenth', () => {
  const { run, setLimit } = residentScene()
  setLimit('redisKeys', 10)
  run(JOBS, ...Array.from({ length: 9 }, (_, i) => `SET k${i} 1`))
  expect(run('SET a 1')).toMatchObject(atLimit('redisKeys'))
  // A list that comes and goes within a script leaves no row, so the reserve of one key is still free.
  run(script(call('RPUSH emptied a'), call('LPOP emptied')))
  expect(run(worker('SET a 1'))).toEqual(['job'])
  expect(run(worker('SET b 1'))).toMatchObject(atLimit('redisKeys'))
})

it('The high memory alarm passes only results with a TTL, writes that need no memory, and workers', () => {
  const { run, setAlarm } = residentScene()
  run(JOBS, 'SET k 1')
  setAlarm('high')
  for (const command of [JOBS, 'SET new 1', script(call('ZADD s 1 a'))]) expect(run(command)).toEqual(lowOnMemory)
  for (const command of ['SET k 2', 'SETEX result 60 1']) expect(run(command)).toEqual(['OK'])
  expect(run(worker('SADD active a'))).toEqual(['job'])
  expect(run('SADD done a')).toEqual([1])
})

it('At the critical level, all workers share a fixed reserve, which deletions refill', () => {
  const { run, setAlarm } = residentScene(new World())
  run(JOBS)
  setAlarm('critical')
  expect(run('SETEX result 86400 1')).toEqual(lowOnMemory)
  for (let i = 0; i < 7; i++) expect(run(worker(grow(`k${i}`, MIB)))).toEqual(['job'])
  expect(run(worker(grow('last', MIB)))).toEqual(lowOnMemory)
  run('DEL k0')
  expect(run(worker(grow('last', MIB)))).toEqual(['job'])
})

it('A list that is emptied after each job does not use up the reserve', () => {
  const { machine, run, setAlarm, memoryBytes } = residentScene()
  run(JOBS)
  setAlarm('critical')
  const before = memoryBytes()
  for (let i = 0; i < 3; i++)
    for (const command of ['RPOPLPUSH jobs active', 'LPOP active']) expect(run(command)).toEqual(['job'])
  expect(machine.inspect(({ memory }) => memory.residentGrowth)).toBe(memoryBytes() - before)
})

it.for(['high', 'critical'] as const)('Under the %s alarm, only short queues are converted', (level) => {
  const { push, send, convert, run, setAlarm } = residentScene()
  push('short')
  push('long', 2_000)
  setAlarm(level)
  expect(send(piece('long'))).toEqual(lowOnMemory)
  expect([send(piece('short')), convert('short', 0, 'job')]).toEqual([undefined, undefined])
  expect(run('LPOP short')).toEqual(['job'])
})

it("A script's keys count for its caller, and a pop passes whatever the worker's quota is", () => {
  const { machine, login } = residentScene()
  const [ann, bob] = [login('ann', { diskBytes: 9_000 }), login('bob', { diskBytes: 1 })]
  ann.run(script(call(`RPUSH own.jobs a ${'b'.repeat(1_000)}`)))
  expect(bob.run(script(`return ${call('LPOP own.jobs')}`))).toEqual(['a'])
  expect(machine.users.usage('ann').diskBytes).toBeGreaterThan(1_000)
  expect(bob.run('RPUSH own.jobs c')).toMatchObject(atLimit('quota'))
})

it('Scripts that only add leave a tenth of a quota to workers, and no script exceeds it', () => {
  const { run } = residentScene().login('ann', { redisBytes: 10_000 })
  const work = (key: string) => run(script(call(grow(key, 900)), `return ${call('LPOP own.jobs')}`))
  run(script(call('RPUSH own.jobs a b'), call(grow('own.full', 8_500))))
  expect(run(script(call(grow('own.job', 900))))).toMatchObject(atLimit('last tenth'))
  expect([work('own.lock'), work('own.other')]).toMatchObject([['a'], atLimit('quota')])
})

it.for(['limit', 'quota', 'alarm'])(
  'At a %s, each popped task can be recorded, and then pops are refused instead',
  (cause) => {
    const { login, setLimit, setAlarm } = residentScene(cause === 'limit' ? undefined : new World())
    const { run, send, push } = login('ann', cause === 'quota' ? { redisBytes: 1_000 } : {})
    push('own.jobs', 20)
    if (cause === 'limit') setLimit('redisMemory', MIB)
    if (cause === 'alarm') setAlarm('critical')
    const pop = () => send(POP)
    const record = (n: number) => run(`ZADD own.index 1 ${n}`, `HSET own.unacked ${n} ${'x'.repeat(1_200_000)}`)
    expect(record(0)).toHaveProperty('code')
    for (let n = 0; n < 20 && pop() === undefined; n++) expect(record(n)).toEqual([1, 1])
    expect(pop()).toMatchObject(atLimit('no room to record'))
    expect(run('SADD own.workers new', 'SET own.mutex a PX 300000')).toEqual([1, 'OK'])
    run('HDEL own.unacked 0')
    expect(pop()).toBeUndefined()
  },
)

it('At a limit, a worker can register, take a lock and report progress, and a producer cannot add a job', () => {
  const { run, setLimit } = residentScene(new World())
  run('HSET job data x', 'XADD events 1 f v', grow('full', MIB))
  setLimit('redisMemory', MIB)
  expect(run('SADD workers a', 'SET mutex a PX 300000', 'HSET job progress 50', 'XADD events 2 f v')).toEqual([
    1,
    'OK',
    1,
    '2-0',
  ])
  expect(run(script(call('SADD _kombu.binding.a a'), call('ZADD _kombu.binding_deadlines 1 a')))).toEqual([null])
  for (const command of ['HSET other data x', 'ZADD delayed 1 a', 'SET result a EX 86400', 'XADD events 3 f v'])
    expect(run(command)).toMatchObject(atLimit('redisMemory'))
})

it.for(['redisKeys', 'redisBytes', 'diskBytes'] as const)(
  'At the quota %s, workers can start within a reserve',
  (quota) => {
    const { machine, login } = residentScene(new World())
    const most = quota === 'redisKeys' ? 100 : 8_000
    const { run } = login('ann', { [quota]: most })
    for (let i = 0; i < 1_500; i++) run(`SET own.${i} x`)
    expect(run(script(call('SADD own.workers a')))).toMatchObject(atLimit('quota'))
    expect([run('SADD own.workers a'), run('SET own.mutex a PX 300000')]).toEqual([[1], ['OK']])
    expect(run(script(call('SADD own.set a'), call('ZADD own.zset 1 a')))).toMatchObject(atLimit('quota'))
    expect(run('HSET own.job data x')).toMatchObject(atLimit('quota'))
    for (let i = 0; i < 1_000; i++) run(`SET own.lock${i} a PX 300000`)
    expect(machine.users.usage('ann')[quota]).toBeLessThan(1.1 * most)
  },
)

it('Bookkeeping beside a recorded task stays bounded, and does not stop pops', () => {
  const { machine, login } = residentScene(new World())
  const { run, send, push } = login('ann', { redisBytes: 10_000 })
  const pop = () => send(POP)
  push('own.jobs', 2)
  pop()
  expect(run('ZADD own.index 1 a', `HSET own.unacked a ${'x'.repeat(11_000)}`)).toEqual([1, 1])
  for (let i = 0; i < 400; i++) run(`SADD own.set ${i}${'x'.repeat(7_000)}`)
  expect(machine.users.usage('ann').redisBytes).toBeLessThan(25_000)
  expect(pop()).toBeUndefined()
})

it.for([
  ['redisBytes', MIB],
  ['redisKeys', 2],
] as const)('A worker can start after recorded tasks have overrun %s', ([limit, most]) => {
  const { login, setLimit } = residentScene(new World())
  const { run, send, push } = login('ann', {})
  run('SET own.a 1', 'SET own.b 1')
  push('own.jobs', 2)
  setLimit(limit, most)
  send(POP)
  expect(run('ZADD own.index 1 a', `HSET own.unacked a ${'x'.repeat(1_300_000)}`)).toEqual([1, 1])
  expect(run('SADD own.workers new', 'SET own.mutex a PX 300000')).toEqual([1, 'OK'])
  expect(run('HSET own.job data x')).toMatchObject(atLimit(limit))
  expect(login('bob', {}).run('SADD own.others new')).toEqual([1])
})

it('Releasing a lock does not shrink the reserve beside a recorded task', () => {
  const { run, send, push } = residentScene(new World()).login('ann', { redisBytes: 10_000 })
  push('own.jobs', 2)
  send(POP)
  run('ZADD own.index 1 a', `HSET own.unacked a ${'x'.repeat(11_000)}`)
  for (let i = 0; i < 100; i++) expect([run('SET own.mutex a PX 300000'), run('DEL own.mutex')]).toEqual([['OK'], [1]])
})

const LOCK = 'SET own.unacked_mutex token NX PX 300000'
const bind = (queue: string) =>
  script(call(`SADD own._kombu.binding.reply ${queue}`), call('ZADD own._kombu.binding_deadlines GT 1 reply'))

it.for(['quota', 'limit', 'lowered limit'])(
  'Workers can register after a cache has filled the reserve of a %s',
  (cause) => {
    const { login, setLimit } = residentScene(new World())
    const { run } = login('ann', cause === 'quota' ? { redisKeys: 100 } : {})
    setLimit('redisKeys', cause === 'limit' ? 100 : 1_000)
    for (let i = 0; i < 200; i++) run(`SET own.cache${i} x EX 600`)
    if (cause === 'lowered limit') setLimit('redisKeys', 10)
    expect(run('SET own.cache x NX EX 600')).toMatchObject(atLimit(cause === 'quota' ? 'quota' : 'redisKeys'))
    expect(run(LOCK, 'SET own.cache x')).toMatchObject(atLimit(cause === 'quota' ? 'quota' : 'redisKeys'))
    expect(run('HSET own.rq:worker:a birth 1', 'SADD own.rq:workers a')).toEqual([1, 1])
    expect(run(script(call('SET own.{rq}:scheduler-lock:q a NX EX 61')))).toEqual([null])
    expect(run('RPUSH own.rq:workers:jobs a')).toMatchObject({ code: 'LimitExceeded' })
    expect([run(LOCK), run(bind('a')), run(bind('b'))]).toEqual([['OK'], [null], [null]])
  },
)

it('The reserve for registrations is bounded for each user and for all, and expiry refills it', () => {
  const { world, login } = residentScene(new World())
  const users = ['a', 'b', 'c', 'd', 'e'].map((name) => login(name, { redisBytes: 1 }))
  const register = (user: number, key = `own.rq:worker:${user}`) =>
    users[user]!.run(grow(key, 2_000_000), `EXPIRE ${key} 1`)
  expect(register(0)).toEqual([2_000_000, 1])
  expect(register(0, 'own.rq:worker:other')).toMatchObject(atLimit('quota'))
  expect(users[0]!.run('RENAME own.rq:worker:0 own.data')).toMatchObject(atLimit('quota'))
  for (const user of [1, 2, 3]) expect(register(user)).toEqual([2_000_000, 1])
  expect(register(4)).toMatchObject(atLimit('quota'))
  world.advance(2_000)
  expect(register(4)).toEqual([2_000_000, 1])
})

it.for([
  ['Celery', (text: string) => [`SETEX own.celery-task-meta-1 86400 ${text}`]],
  ['a chord', (text: string) => [`ZADD own.celery-taskset-meta-1.j 0 ${text}`]],
  ['RQ', (text: string) => ['HSET own.app:worker:a last_heartbeat 1', `HSET own.app:job:1 result ${text}`]],
  ["Sidekiq's retry", (text: string) => [`ZADD own.retry 1 ${JOB}${text}`]],
  ["Sidekiq's dead set", (text: string) => [`ZADD own.dead 1 ${JOB}${text}`]],
  ['huey', (text: string) => [`HSET own.huey.results.app 1 ${text}`]],
  ['huey with expiry', (text: string) => [`SETEX own.huey.r.app.1 86400 ${text}`]],
  ["huey's schedule", (text: string) => [`ZADD own.huey.schedule.app 1 ${text}`]],
] as const)('Beyond a quota, %s can record the result of a long job, and then moves are refused', ([, record]) => {
  const { run, send, push } = residentScene(new World()).login('ann', { redisBytes: 1_000 })
  const move = () => send({ operations: [{ ...POP.operations[0], to: { name: 'own.active', end: 'right' } }] })
  push('own.jobs', 2)
  expect(run(...record('x'.repeat(3 * MIB)))).not.toHaveProperty('code')
  expect(move()).toMatchObject(atLimit('no room to record'))
  run(...record('').map((command) => `DEL ${command.split(' ')[1]}`))
  expect(move()).toBeUndefined()
})

it("Beyond a quota, producers' keys with similar names are refused", () => {
  const { run } = residentScene().login('ann', { redisBytes: 1 })
  for (const command of [`ZADD own.schedule 1 ${JOB}`, 'ZADD own.retry 1 a', 'HSET own.app:worker:a name b'])
    expect(run(command)).toMatchObject(atLimit('quota'))
  expect(run('SADD own.queues default')).toEqual([1])
})

const takeDue = (key: string) => script(`return ${call(`ZREM ${key} ${JOB}`)}`)
const staysScheduled = { message: expect.stringContaining('due jobs stay scheduled') }

it.for([
  ['own.retry', { queuedMessages: 20 }],
  ['own.huey.schedule.app', { diskBytes: 20_000 }],
  ['own.schedule', undefined],
] as const)('Due jobs stay in %s until their pushes fit', ([key, quotas]) => {
  const { login, setAlarm } = residentScene(new World())
  const { run, send, push, pipeline } = login('ann', quotas)
  run(`ZADD ${key} 1 ${JOB} 2 b`)
  for (let i = 0; i < 1_001; i++) push('own.jobs')
  if (quotas === undefined) setAlarm('critical')
  expect(run(takeDue(key))).toMatchObject(staysScheduled)
  expect(outcomeOf(pipeline(multi(takeDue(key)), multi(`ZADD ${key} 3 c`)))).toMatchObject(staysScheduled)
  expect(run(`ZREM ${key} b`)).toEqual([1])
  send({ operations: [{ ...POP.operations[0], max: 100 }] })
  expect([run(takeDue(key)), push('own.jobs')]).toEqual([[1], undefined])
})

it.for([{ queuedMessages: 2 }, { diskBytes: 1 }])(
  'Without a backlog, due jobs pass the quota %o on credit',
  (quotas) => {
    const { run, push } = residentScene(new World()).login('ann', quotas)
    run('ZADD own.huey.schedule.app 1 a 2 b 3 c')
    expect(run(script(call('ZREMRANGEBYSCORE own.huey.schedule.app 0 3')))).toEqual([null])
    for (let i = 0; i < 3; i++) expect(push('own.huey.redis.app')).toBeUndefined()
    expect(push('own.other')).toMatchObject(atLimit('quota'))
    for (let i = 0; i < 900; i++) push('own.huey.redis.app')
    expect(push('own.huey.redis.app')).toMatchObject(atLimit('quota'))
  },
)

it.for([{ queuedMessages: 1 }, { diskBytes: 1 }, undefined])(
  'Sidekiq can requeue a bounded number of jobs beyond the quota %o or the alarm',
  (quotas) => {
    const { login, setAlarm } = residentScene(new World())
    const { run, send, push } = login('ann', quotas)
    const refusal = quotas ? atLimit('quota') : lowOnMemory
    for (const prefix of ['', 'resque:']) run(`SADD own.${prefix}queues a`)
    if (quotas === undefined) setAlarm('critical')
    for (let i = 0; i < 14; i++) expect(push('own.queue:a', 1_000)).toBeUndefined()
    expect(send(lpush('own.queue:a'))).toMatchObject(refusal)
    for (const other of ['resque:queue:a', 'app:queue:a', 'queue:b'])
      expect(push(`own.${other}`)).toMatchObject(refusal)
    for (let i = 0; i < 2; i++) push('own.queue:a', 1_000)
    expect(push('own.queue:a', 1_000)).toMatchObject(refusal)
    expect(send({ operations: [{ type: 'pop', name: 'own.queue:a', end: 'left', max: 2_000 }] })).toBeUndefined()
    expect(push('own.queue:a', 1_000)).toBeUndefined()
  },
)

it('Beyond a quota, Sidekiq can requeue jobs to a queue in memory', () => {
  const { run } = residentScene().login('ann', { redisBytes: 1 })
  run('SADD own.queues a')
  expect([run('RPUSH own.queue:a 1'), run('RPUSH own.queue:a 2 3')]).toEqual([[1], [3]])
  for (const command of ['LPUSH own.queue:a 4', script(call('RPUSH own.queue:a 4'))])
    expect(run(command)).toMatchObject(atLimit('quota'))
})

it('A requeue may use the disk reserve without a recent pop', () => {
  const { run, machine, frameOf } = residentScene()
  run('SADD queues a')
  const usesReserve = (end: 'left' | 'right') =>
    machine.redis.hasRequeue(encodeFrame(frameOf({ operations: [{ type: 'push', name: 'queue:a', end, count: 1 }] })))
  expect([usesReserve('right'), usesReserve('left')]).toEqual([true, false])
})

it.for(['quota', 'limit'])('Due jobs may create 16 queues beyond the %s', (cause) => {
  const { login, setLimit, ready } = residentScene()
  const { run, send, push } = login('ann', cause === 'quota' ? { queues: 1 } : {})
  if (cause === 'limit') setLimit('queues', 1)
  push('own.jobs')
  expect(send(lpush('own.queue:0'))).toMatchObject(atLimit(cause))
  for (let i = 0; i < 17; i++) for (const command of [`ZADD own.retry 1 ${JOB}`, takeDue('own.retry')]) run(command)
  for (let i = 0; i < 16; i++) expect(send(lpush(`own.queue:${i}`, JOB))).toBeUndefined()
  expect(send(lpush('own.queue:last', JOB))).toMatchObject(atLimit(cause))
  expect(ready('own.queue:15')).toEqual([1])
  run('ZADD own.retry 1 {"queue":"0","jid":1}', `ZADD own.retry 2 {"queue":"last","jid":"${'x'.repeat(20_000)}"}`)
  const take = script(call('ZPOPMIN own.retry'))
  expect([run(take), run(take)]).toMatchObject([[null], staysScheduled])
})

const queueFull = { code: 'QueueFull' }

it.for([{ maxLength: 1 }, { maxBytes: 1 }])('Sidekiq can requeue a bounded number of jobs beyond %o', (limit) => {
  const { world, run, send, frameOf, configure, ready } = residentScene(new World())
  const requeue = () => {
    const frame = frameOf({ operations: [{ type: 'push', name: 'queue:a', end: 'right', count: 1_024 }] })
    return pipelineResultOf(world.apply({ ...frame, sizes: Array(1_024).fill(1_030) }))!.stop
  }
  configure('queue:a', { ...limit, overflow: 'reject' })
  expect(requeue()).toMatchObject(queueFull)
  run('SADD queues a')
  for (let i = 0; i < 14; i++) expect(requeue()).toBeUndefined()
  expect(ready('queue:a')).toEqual([14 * 1_024])
  expect(send(lpush('queue:a'))).toMatchObject(queueFull)
  expect([requeue(), requeue(), requeue()].at(-1)).toMatchObject(queueFull)
})

it.for([
  ['app:schedule', 'app:queue:%2A'],
  ['huey.schedule.app', 'huey.redis.app'],
] as const)('The due jobs of %s exceed a length limit by 1,000, and then stay scheduled', ([key, queue]) => {
  const { run, send, pipeline, client, ready } = residentScene(new World())
  const take = script(call(`ZPOPMIN ${key}`))
  client.control({ type: 'overrideSettings', queues: '#', settings: { maxLength: 0, overflow: 'reject' } })
  const job = (i: number) => `{"args":[{"queue":"b"}],"queue":"*","jid":${i}}`
  for (let i = 0; i <= 1_000; i++) run(`ZADD ${key} ${i} ${job(i)}`)
  expect(send(lpush(queue))).toMatchObject(queueFull)
  for (let i = 0; i < 1_000; i++) expect([run(take), send(lpush(queue, job(i)))]).toEqual([[null], undefined])
  expect(ready(queue)).toEqual([1_000])
  expect(run(take)).toMatchObject(staysScheduled)
  expect(outcomeOf(pipeline(multi(take), multi('SET a 1')))).toMatchObject(staysScheduled)
  send({ operations: [{ type: 'pop', name: queue, end: 'right', max: 1 }] })
  expect(run(take)).toEqual([null])
})

it('A job can return to the front of a queue that is far above its length limit', () => {
  const { run, send, push, configure } = residentScene(new World())
  run('SADD queues a')
  send(lpush('queue:a'))
  configure('queue:a', { maxLength: 10, overflow: 'reject' })
  for (let i = 0; i < 18; i++) expect(push('queue:a', 1_000)).toBeUndefined()
})

it.for([
  ['a margin for each job', 'x', 2],
  ['the size of the jobs', 'x'.repeat(30_000), 5],
] as const)('A shared credit has %s, and a second scheduler does not lower it', ([, body, megabytes]) => {
  const { world, run, frameOf, configure } = residentScene(new World())
  const push = () => pipelineResultOf(world.apply({ ...frameOf(lpush('huey.redis.a')), sizes: [1_000_000] }))!.stop
  configure('huey.redis.a', { maxLength: 0, overflow: 'reject' })
  for (let i = 1; i <= 129; i++) run(`ZADD huey.schedule.a ${i} ${i}${body}`)
  for (const until of [128, 129]) run(script(call(`ZREMRANGEBYSCORE huey.schedule.a 0 ${until}`)))
  for (let i = 0; i < megabytes; i++) expect(push()).toBeUndefined()
  expect([push(), push()][1]).toMatchObject(queueFull)
})

it('The scheduler does not wait for workers whose pops are refused', () => {
  const { run, send, push } = residentScene(new World()).login('ann', { diskBytes: 20_000 })
  push('own.jobs', 101)
  run(`ZADD own.retry 1 ${JOB}${'x'.repeat(3 * MIB)}`)
  expect(send(POP)).toMatchObject(atLimit('no room to record'))
  expect([run(script(call('ZPOPMIN own.retry'))), send(POP)]).toEqual([[null], undefined])
})

it("Beyond a quota, huey's priority queue takes due tasks, and its pops stop when results overrun", () => {
  const { run } = residentScene(new World()).login('ann', { redisBytes: 1 })
  const [queue, large] = ['own.huey.redis.app', 'x'.repeat(3 * MIB)]
  run(`ZADD own.huey.schedule.app 1 a 2 ${large}`)
  expect(run(`ZADD ${queue} 0 new`)).toMatchObject(atLimit('quota'))
  run(script(call('ZREMRANGEBYSCORE own.huey.schedule.app 0 2')))
  expect([run(`ZADD ${queue} 0 a`), run(`ZADD ${queue} 0 ${large}`)]).toEqual([[1], [1]])
  expect(run(`ZADD ${queue} 0 new${large}`)).toMatchObject(atLimit('quota'))
  expect(run(`ZPOPMIN ${queue}`)).not.toHaveProperty('code')
  run(`HSET own.huey.results.app a ${large}`)
  expect(run(`ZPOPMIN ${queue}`)).toMatchObject(atLimit('no room to record'))
})

it.for(['quota', 'redisKeys', 'alarm'])('A Celery result on disk counts as a record beyond the %s', (cause) => {
  const { world, login, setLimit, setAlarm } = residentScene()
  const { run, send, push, frameOf } = login('ann', cause === 'quota' ? { redisBytes: 1_000 } : {})
  const put = (name: string) =>
    pipelineResultOf(world.apply({ ...frameOf({ operations: [{ type: 'put', name, count: 1 }] }), sizes: [900_000] }))!
      .stop
  push('own.jobs')
  run('SET own.a 1')
  if (cause === 'redisKeys') setLimit('redisKeys', 1)
  if (cause === 'alarm') setAlarm('critical')
  const refusal = cause === 'alarm' ? lowOnMemory : atLimit(cause)
  expect(put('own.other')).toMatchObject(refusal)
  for (let i = 0; i < 19; i++) expect(put(`own.celery-task-meta-${i}`)).toBeUndefined()
  expect(put('own.celery-task-meta-last')).toMatchObject(refusal)
  expect(send(POP)).toMatchObject(atLimit('no room to record'))
})

it('A stalled conversion frees its memory without another Redis command', () => {
  const { world, machine, push, convert } = residentScene()
  push('jobs', 2)
  convert('jobs', 0, 'a')
  expect(machine.redis.conversionOf('jobs')?.size).toBe(1)
  world.advance(5_000)
  expect(machine.redis.conversionOf('jobs')).toBeUndefined()
})

it('While the disks are full, scripts that only add are refused, and those that drain pass', () => {
  const { world, run, read, frameOf } = residentScene()
  const runMarked = (command: Command) => {
    const frame = frameOf(multi(command))
    frame.pipeline![FLAGS_AT] = 1
    return outcomeOf(pipelineResultOf(world.apply(frame))!)
  }
  run(JOBS, 'XADD events 1 f 1', 'SET lock token', `ZADD retry 1 ${JOB}`)
  expect(runMarked(takeDue('retry'))).toMatchObject(staysScheduled)
  for (const command of ['SET k 1', script(call(JOBS), call('XTRIM events MAXLEN 0'))])
    expect(runMarked(command)).toMatchObject({ code: 'DiskFull' })
  const passing = [worker('SADD active a'), 'SET lock token EX 9', 'DEL active']
  expect(passing.map(runMarked)).toEqual([['job'], ['OK'], [1]])
  expect(read('LLEN jobs', 'XLEN events')).toEqual([19, 1])
})

it('Deleting a stream opens the reserve for workers, and trimming one does not', () => {
  const { run, setAlarm } = residentScene()
  run('XADD events * f v', 'XADD events * f v')
  setAlarm('high')
  const write = `SET result ${'x'.repeat(10_000)}`
  expect(run('XTRIM events MAXLEN 1', write)).toMatchObject({ code: 'DiskFull' })
  expect(run('DEL events', write)).toEqual([1, 'OK'])
})
