/**
 * Logs for the record of a machine version, with Redis's resident keys: random traffic, the exceptions that the workers
 * of job frameworks get at limits, scripts at the limits of each kind of attempt, groups in memory, HyperLogLogs, and
 * what trust rules and protected names change for clients.
 */
import { gzipSync } from 'node:zlib'
import { HASHES } from '../machine/model/users.ts'
import { Chooser } from '../machine/random/draws.ts'
import { call, lpush, piece, script } from '../machine/redis/resident/commands.ts'
import { residentScene } from '../machine/redis/resident/scene.ts'
import { randomTraffic } from '../machine/redis/resident/traffic.ts'
import { World } from '../machine/support/world.ts'

type Scene = ReturnType<typeof residentScene>

const MIB = 1024 * 1024
const POP = { operations: [{ type: 'pop', name: 'own.jobs', end: 'left', max: 1 }] } as const
const JOB = '{"queue":"a","jid":"1"}'
const UUID = '00000000-0000-4000-8000-00000000abcd'

const grow = (key: string, bytes: number) => `SETRANGE ${key} ${bytes - 1} x`
const passes = (outcome: unknown) => outcome === undefined || Array.isArray(outcome)
const loop = (count: number | string, body: string) => script(`for i = 1, ${count} do ${body} end`)
const ENDLESS = script('while true do end')
const FILLS_KEYS = loop('math.huge', `redis.call('SETRANGE', i, 1000000, 'x')`)
const FILLS_LUA = script(
  `local all, text = {}, string.rep('x', 1000000)`,
  `for i = 1, math.huge do all[i] = text .. i ${call('GET missing')} end`,
)

export function randomResidentLog(seed: number): Uint8Array[] {
  const [random, scene] = [new Chooser(seed), residentScene(new World())]
  const { senders, disturb, draw } = randomTraffic(random, scene)
  for (let step = 0; step < 100; step++) {
    disturb(step)
    random.pick(senders).pipeline(...Array.from({ length: random.oneOf(1, 1, 3) }, draw))
  }
  return scene.world.entries
}

/** Searches for the largest number that is accepted. So the log has an attempt on each side of a limit. */
function bisect(accepted: number, refused: number, isAccepted: (number: number) => boolean): void {
  if (!isAccepted(accepted) || isAccepted(refused)) throw new Error(`no limit between ${accepted} and ${refused}`)
  for (let [low, high] = [accepted, refused]; high - low > 1;) {
    const middle = Math.floor((low + high) / 2)
    if (isAccepted(middle)) low = middle
    else high = middle
  }
}

/** Whether the commands pass. The key `own.probe` that they write is deleted again. */
function probe({ run }: Pick<Scene, 'run'>, ...commands: Parameters<Scene['run']>): boolean {
  const hasPassed = passes(run(...commands))
  if (hasPassed) run('DEL own.probe')
  return hasPassed
}

const draining = (bytes: number) => script(call(grow('own.probe', bytes)), call('LPOP own.list'))
const fillList = loop(200, call('RPUSH own.list a'))

const scenarios: Record<string, (scene: Scene) => void> = {
  reserves(scene) {
    const { world, run, setLimit } = scene
    run(fillList, grow('full', MIB))
    setLimit('redisMemory', MIB)
    bisect(1, MIB, (bytes) => probe(scene, draining(bytes)))
    bisect(1, MIB, (bytes) => probe(scene, grow('own.probe', bytes)))
    world.advance(60_000)
    bisect(1, MIB, (bytes) => probe(scene, grow('own.probe', bytes), 'EXPIRE own.probe 1'))
    bisect(1, 86_400, (seconds) => probe(scene, `SET own.probe a EX ${seconds}`))
    for (let i = 0; i < 100; i++) run(grow(`lock${i}`, 1_000), `EXPIRE lock${i} 60`)
  },
  criticalReserve(scene) {
    scene.run(fillList)
    scene.setAlarm('critical')
    for (let i = 0; i < 8; i++) scene.run(script(call(grow(`k${i}`, MIB - 1_000)), call('LPOP own.list')))
    bisect(1, 20_000, (bytes) => probe(scene, draining(bytes)))
  },
  scriptQuota({ login }) {
    const ann = login('ann', { redisBytes: 10_000 })
    bisect(1, 20_000, (bytes) => probe(ann, script(call(grow('own.probe', bytes)))))
  },
  registrations({ login }) {
    const users = ['a', 'b', 'c', 'd', 'e'].map((name) => login(name, { redisBytes: 1 }))
    const register = (user: number, bytes: number) => {
      const hasPassed = passes(users[user]!.run(grow('own.rq:workers', bytes)))
      users[user]!.run('DEL own.rq:workers')
      return hasPassed
    }
    bisect(1, 3 * MIB, (bytes) => register(0, bytes))
    for (const user of [0, 1, 2, 3]) users[user]!.run(grow(`own.rq:worker:${user}`, 2_000_000))
    bisect(1, 2_000_000, (bytes) => register(4, bytes))
  },
  keyNames({ login }) {
    const { run } = login('ann', { redisBytes: 1 })
    const names = [
      '_kombu.binding.a unacked_mutex rq:workers rq:worker:a {rq}:scheduler:a a:intermediate:first_seen:b queues',
      'a:scheduler-lock:b a:clean_registries a:clean_started_registry a:clean_groups celery-task-meta-1 huey.r.a',
      'celery-taskset-meta-1.j huey.results.a huey.schedule.a a:worker:b a:scheduler:b retry dead schedule other',
    ]
    for (const name of names.join(' ').split(' ')) {
      for (const write of ['SET K a', 'HSET K last_heartbeat 1', 'HSET K a b', `ZADD K 1 ${JOB}`, 'ZADD K 1 a'])
        if (passes(run(write.replace('K', `own.${name}`)))) run(`DEL own.${name}`)
    }
  },
  refusedPops({ login }) {
    const { run, send, push } = login('ann', { redisBytes: 1 })
    push('own.jobs', 100)
    bisect(1, 3 * MIB, (bytes) => {
      run(grow('own.celery-task-meta-1', bytes))
      const hasPopped = passes(send(POP))
      run('ZADD own.huey.redis.a 0 a', 'HSET own.huey.results.a a b')
      run('ZPOPMIN own.huey.redis.a')
      run('DEL own.celery-task-meta-1 own.huey.redis.a own.huey.results.a')
      return hasPopped
    })
  },
  overruns({ world, login }) {
    for (const user of ['a', 'b', 'c']) {
      const { run, frameOf } = login(user, { redisBytes: 1 })
      world.apply({
        ...frameOf({ operations: [{ type: 'put', name: `own.celery-task-meta-${user}`, count: 1 }] }),
        sizes: [20_000],
      })
      for (let i = 0; i < (user === 'a' ? 17 : 9); i++) run(grow(`own.celery-task-meta-${user}${i}`, MIB))
    }
  },
  credits({ world, run, send, configure }) {
    const pickled = `\x80\x05Message\x94\x93\x94(${UUID}\x94`
    const tasks = [pickled, `{"__huey__": "message", "value": {"id": "1", `, `task ${UUID}`, 'without an id']
    const jobs = [...tasks, gzipSync(pickled).toString('latin1'), UUID.padStart(20_000)]
    for (const queue of ['huey.redis.a', 'queue:a']) configure(queue, { maxLength: 0, overflow: 'reject' })
    run(['ZADD', 'huey.schedule.a', ...jobs.flatMap((job) => ['1', job])])
    run(script(call('ZPOPMIN huey.schedule.a 9')))
    for (const job of jobs) send(lpush('huey.redis.a', job))
    run(loop(200, `redis.call('ZADD', 'schedule', i, '{"queue":"a","jid":"' .. i .. '"}')`))
    run(script(call('ZPOPMIN schedule 200')))
    for (const id of [1, 1, 201]) send(lpush('queue:a', `{"jid":"${id}"}`))
    world.advance(15 * 60_000)
    send(lpush('queue:a', '{"jid":"2"}'))
    // These jobs weigh more than a script may identify.
    run(loop(600, `redis.call('ZADD', 'retry', i, '{"queue":"a","jid":"' .. i .. '"}' .. string.rep(' ', 9000))`))
    run(script(call('ZPOPMIN retry 600')))
  },
  backlog({ login }) {
    const { run, send, push } = login('ann', { queuedMessages: 1_000 })
    run(loop(2_000, `redis.call('ZADD', 'own.retry', i, '{"queue":"a","jid":"' .. i .. '"}')`))
    push('own.jobs', 104)
    while (!passes(run(script(call('ZPOPMIN own.retry 950'))))) send(POP)
  },
  lengthMargin({ run, send, push, configure }) {
    for (const count of [500, 503]) push('queue:a', count)
    configure('queue:a', { maxLength: 0, overflow: 'reject' })
    run(`ZADD retry 1 ${JOB}`)
    while (!passes(run(script(call('ZPOPMIN retry')))))
      send({ operations: [{ ...POP.operations[0], name: 'queue:a' }] })
  },
  queueReserve({ run, send, push, setLimit }) {
    setLimit('queues', 1)
    push('jobs')
    for (let i = 0; i < 18; i++) {
      const job = `{"queue":"${i}","jid":"${i}"}`
      run(`ZADD retry 1 ${job}`)
      run(script(call('ZPOPMIN retry')))
      send(lpush(`queue:${i}`, job))
    }
  },
  requeues({ login }) {
    const { run, send, push } = login('ann', { queuedMessages: 1 })
    run('SADD own.queues a b')
    for (let i = 0; i < 17; i++) push('own.queue:a', 1_000)
    for (let count = 512; count >= 1; count /= 2) push('own.queue:a', count)
    send({ operations: [{ ...POP.operations[0], name: 'own.queue:a', max: 10 }] })
    const bob = login('bob', { redisBytes: 1 })
    for (const command of ['RPUSH own.queue:b 1', 'LPUSH own.queue:b 2']) bob.run(command)
  },
  scripts({ run, attempt, pipeline }) {
    run(loop(20_000, `redis.call('HSET', 'hash', i, i)`))
    run(script(call('DEL missing'), call('DEL hash')))
    attempt('reduced', loop(12_000_000, ''))
    attempt('reduced', ENDLESS)
    attempt('reduced', loop('math.huge', `redis.call('SET', 'key', 1) for j = 1, 10000000 do end`))
    for (const command of [FILLS_KEYS, FILLS_LUA]) attempt('reduced', command)
    for (const command of ['MEMORY USAGE key', 'CONFIG GET save', 'INFO']) run(script(call(command)))
    pipeline({ operations: [], commands: [{ database: 0, isResp3: false, args: ['MEMORY', 'USAGE', 'key'] }] })
  },
  workOfAttempts({ attempt, setLimit, machine }) {
    bisect(4_900_000, 5_100_000, (count) => passes(attempt('short', loop(count, ''))))
    // Copying bytes costs many units and little time, so this reaches the default limit.
    attempt('long', loop('math.huge', `${call(grow('key', MIB))} ${call('DEL key')}`))
    bisect(2 ** 30, 2 ** 34, (value) => {
      setLimit('redisScriptUnits', value)
      return machine.limits().some(({ name, limit }) => name === 'redisScriptUnits' && limit === value)
    })
    setLimit('redisScriptUnits', 200_000)
    const writes = `for i = 1, 50 do redis.call('SET', i, 1) end`
    for (const kind of ['short', 'reduced', 'long'] as const)
      bisect(1, 200_000, (count) => passes(attempt(kind, script(writes, `for i = 1, ${count} do end`, call('GET 1')))))
  },
  // An error names the budget that it has exceeded, so one failure for each budget is enough.
  memoryOfLongAttempts({ world, attempt, setAlarm }) {
    const exceedAll = () => {
      for (const command of [ENDLESS, FILLS_KEYS, FILLS_LUA]) attempt('long', command)
    }
    const report = (node: string, heapBytes: number) => {
      world.node({ type: 'nodeStarted', node, bootId: 1 })
      world.node({ type: 'memoryMeasured', node, bootId: 1, level: 'none', heapBytes })
    }
    exceedAll()
    report('n1', 8_000 * MIB)
    for (const command of [ENDLESS, FILLS_KEYS]) attempt('long', command)
    report('n2', 503 * MIB)
    exceedAll()
    setAlarm('high')
    attempt('long', ENDLESS)
  },
  lookAhead({ attempt, send, push }) {
    push('list')
    send({ operations: [{ type: 'put', name: 'value', count: 1 }] })
    const namesBoth = (before: number, between: number) => {
      const [wait, pause] = [before, between].map((count) => `for i = 1, ${count} do end`)
      return 'others' in (attempt('long', script(wait!, call('GET value'), pause!, call('LPOP list'))) as object)
    }
    for (const before of [0, 100_000]) bisect(1, 400_000, (between) => namesBoth(before, between))
  },
  hyperLogLogs({ run }) {
    const add = (key: string, count: number) => loop(count, `redis.call('PFADD', '${key}', i)`)
    bisect(1, 4_000, (count) => (run('DEL a', add('a', count), 'STRLEN a') as number[])[2]! < 12_000)
    run(add('dense', 4_000), add('sparse', 50))
    for (const keys of ['a sparse', 'b sparse', 'c dense sparse']) run(`PFMERGE ${keys}`, `PFCOUNT ${keys}`)
    run('PFCOUNT sparse', 'GET sparse', 'APPEND sparse x', 'PFADD sparse x', 'SET text a', 'PFCOUNT text')
  },
  groupsInMemory({ world, login }) {
    const { run } = login('ann', { redisGroups: 2 })
    const commands = [
      ...['g', 'h', 'i'].map((group) => `XGROUP CREATE own.s ${group} 0 MKSTREAM`),
      ...[1, 2, 3, 4].map((id) => `XADD own.s 1-${id} f v`),
      ...['>', '0', '>'].map((id) => `XREADGROUP GROUP g a COUNT 2 STREAMS own.s ${id}`),
      ...['XDEL own.s 1-2', 'XCLAIM own.s g b 0 1-1', 'XAUTOCLAIM own.s g c 0 0', 'XACK own.s g 1-3'],
      ...['XGROUP SETID own.s h $', 'XGROUP DELCONSUMER own.s g c', 'XGROUP DESTROY own.s h'],
    ]
    for (const command of commands) {
      world.advance(100)
      run(script(call(command)), 'XINFO GROUPS own.s', 'XPENDING own.s g - + 9', 'XINFO STREAM own.s FULL')
    }
  },
  conversionOfGroups({ machine, send, run }) {
    const fill = (name: string, length: number) => {
      send({ operations: [{ type: 'createGroup', name, group: 'g', creates: true }] })
      for (let done = 0; done < length; done += 4_000) {
        const count = Math.min(4_000, length - done)
        send({ operations: [{ type: 'append', name, count, creates: true, id: `1-${done + 1}` }] })
        send({ operations: [{ type: 'take', name, group: 'g', consumer: 'a', max: count, holds: true }] })
      }
    }
    const convert = (name: string, ...items: string[]) =>
      send(piece(name, { version: machine.redis.describe(name).version, type: 'stream', items }))
    fill('short', 2)
    convert('short', ...['1-1', '1-2'].flatMap((id) => [id, '2', 'f', 'v']))
    run('XPENDING short g - + 9', 'XINFO GROUPS short')
    fill('long', 10_001)
    convert('long')
    send({ operations: [{ type: 'acknowledge', name: 'long', group: 'g', ids: ['1-1'] }] })
    convert('long')
  },
  protectedNames({ world, client, configure, send, push, convert }) {
    for (const queue of ['p.idle', 'idle']) configure(queue, { expiresMs: 100 })
    push('p.list', 3)
    send({ operations: [{ type: 'createGroup', name: 'p.stream', group: 'g', creates: true }] })
    for (const type of ['protect', 'unprotect'] as const) {
      client.control({ type, pattern: 'p.#' })
      world.advance(200)
      convert('p.list', 0)
      for (const name of ['p.list', 'p.stream']) send({ operations: [{ type: 'delete', name }] })
      for (const type of ['purgeQueue', 'deleteQueue'] as const) client.control({ type, queue: 'p.idle' })
    }
  },
  trustRules({ world, client, configure, push }) {
    const rights = { queues: ['#'], publish: [], subscribe: [], respond: [], manage: false }
    for (const rule of ['corp:groups=ops&sub=ann', 'k8s:sub=ann', 'corp:no rule'])
      client.control({ type: 'setUser', user: 'ann', rights, trust: { [rule]: true } })
    configure('jobs', {})
    push('jobs', 2)
    const ann = world.open({ user: 'ann', trusted: true })
    ann.control({ type: 'setUser', user: 'ann', password: HASHES[0]! })
    ann.control({ type: 'receive', queue: 'jobs', max: 1, waitMs: 0, visibilityTimeoutMs: 60_000 })
    client.control({ type: 'setUser', user: 'ann', trust: { 'k8s:sub=ann': null } })
    world.node({ type: 'detach', session: ann.session, epoch: ann.epoch, isRevoked: true })
  },
}

export function logsAtLimits(): Uint8Array[][] {
  return Object.values(scenarios).map((play) => {
    const scene = residentScene(new World())
    play(scene)
    return scene.world.entries
  })
}
