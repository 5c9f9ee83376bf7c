/** `meshmq migrate` between two clusters. test/differential/redis/migrate.test.ts has the tests with a real Redis. */
import { beforeEach, expect, it } from 'vitest'
import { REDIS_PORT, redisAt, useCluster } from '../adapters/redis/cluster.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { fewRuns } from '../support/property.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { checkRoundTrips, dump, migrate, numbered, send, urlOf } from './migration.ts'

const [source, destination] = [useCluster(), useCluster()]
const clients = () => [redisAt(source()), redisAt(destination())] as const

beforeEach(async () => void (await Promise.all(clients().map((each) => each.flushall()))))

it('random keys of all types survive the round trip', () => checkRoundTrips(...clients(), fewRuns(30)))

it('gives each list the form that its framework needs', async () => {
  const [from, to] = clients()
  const jobs = (field: string, count: number) => numbered(count).map((id) => `{"${field}":"${id}"}`)
  const queues = {
    celery: ['LPUSH', jobs('delivery_tag', 300)],
    'queue:mail': ['LPUSH', jobs('jid', 3)],
    'huey.redis.app': ['LPUSH', numbered(3)],
    'rq:queue:default': ['RPUSH', numbered(300)],
    'orders:wait': ['RPUSH', numbered(3)],
  } as const
  for (const [name, [push, elements]] of Object.entries(queues)) await send(from, [push, name, ...elements])
  await send(from, ['RPUSH', 'app_queues:default', ...jobs('displayName', 3)])
  const resident = ['asynq:{default}:pending', 'app:q:wait', 'app:q:7:logs', 'dramatiq:default', 'reply']
  for (const name of resident) await send(from, ['LPUSH', name, ...numbered(1200)])
  await send(from, 'SET app:q:id 7', 'HSET app:q:7 a 1', 'HSET dramatiq:default.msgs a 1', 'EXPIRE reply 3600')
  await send(from, 'XADD app:q:events * event added')
  const { code, report } = await migrate(from, to, '--json')
  expect([code, report.check.frameworks]).toEqual([
    0,
    ['Asynq', 'BullMQ or Bull', 'Celery', 'Dramatiq', 'Laravel', 'RQ', 'Sidekiq', 'huey'],
  ])
  const client = closeAfterTest(await destination().client('n1'))
  for (const [name, [, [oldest]]] of Object.entries(queues))
    expect((await client.queue(name).peek({ max: 1 }))[0]!.body, name).toBe(oldest)
  for (const name of ['app_queues:default', ...resident.slice(1)])
    await expect(client.queue(name).stats()).rejects.toMatchObject({ code: 'NotFound' })
  await expect(client.stream('app:q:events').stats()).rejects.toMatchObject({ code: 'NotFound' })
  // Reading has not converted the source's lists.
  expect(
    await closeAfterTest(await source().client('n1'))
      .queue('app:q:wait')
      .stats(),
  ).toMatchObject({ ready: 1200 })
})

it('copies only the selected keys, into another database', async () => {
  const [from, to] = clients()
  await send(from, 'SET a:0 1', 'SELECT 3', 'SET a:1 1', 'SET b:1 1')
  await send(to, 'SELECT 15', 'SET b:1 mine', 'SET a:2 stale')
  expect(await migrate(`${urlOf(from)}/3`, `${urlOf(to)}/15`, '--match', 'a:*', '--replace')).toMatchObject({ code: 0 })
  expect(await dump(to)).toEqual({ '15 a:1': ['string', -1, '1'], '15 b:1': ['string', -1, 'mine'] })
})

it('refuses a destination with selected keys, and a dry run writes nothing', async () => {
  const [from, to] = clients()
  await to.set('theirs', 1)
  expect((await migrate(from, to, '--replace')).stderr).toContain('the source has no selected keys')
  await from.set('ours', 1)
  for (const flags of [[], ['--dry-run']]) {
    const { code, stderr } = await migrate(from, to, ...flags)
    expect([code, stderr]).toEqual([
      1,
      expect.stringMatching(/already has 1 selected key, such as "theirs".*--replace/),
    ])
  }
  expect(await migrate(from, to, '--dry-run', '--replace')).toMatchObject({ code: 0 })
  expect(await to.keys('*')).toEqual(['theirs'])
})

it('--replace spares the queues of other protocols', async () => {
  const [from, to] = clients()
  const queue = closeAfterTest(await destination().client('n1')).queue('invoices')
  closeAfterTest({ close: async () => void (await queue.delete()) })
  await queue.declare()
  await queue.send('important')
  await from.set('ours', 1)
  const warnings = async (...flags: string[]) => (await migrate(from, to, '--dry-run', ...flags)).stdout
  expect(await warnings()).toContain('--replace keeps 1 queue or stream of another protocol')
  expect(await warnings('--replace', '--match', '*s')).toMatch(/keeps 1 queue .* another protocol, such as "invoices"/)
  expect(await warnings('--replace', '--match', 'o*')).not.toContain('other protocols')
  await migrate(from, to, '--replace', '--match', '*s')
  const { stdout, stderr } = await migrate(from, to, '--replace')
  expect(stdout).toContain('"invoices": it is missing at the source')
  expect(stderr).toMatch(/1 key differs: .* other protocols/)
  expect(stderr).not.toContain('--replace')
  await from.rpush('invoices', 'a', 'b')
  for (const flags of [['--dry-run'], []])
    expect((await migrate(from, to, '--replace', ...flags)).stderr).toContain('"invoices" would replace a queue')
  expect([await to.llen('invoices'), await to.get('ours')]).toEqual([1, '1'])
})

it('refuses the opposite direction of an unfinished copy, and a verification of no keys', async () => {
  const [from, to] = clients()
  const queue = closeAfterTest(await destination().client('n1')).queue('obstacle')
  closeAfterTest({ close: async () => void (await queue.delete()) })
  await queue.declare()
  await queue.send('leaves the migration unfinished')
  await from.set('ours', 1)
  expect(await migrate(from, to, '--replace')).toMatchObject({ code: 1 })
  expect((await migrate(to, from, '--replace')).stderr).toContain('FROM is an unfinished copy of TO')
  expect((await migrate(from, to, '--verify', '--match', 'mistyped*')).stderr).toContain('neither side has')
})

it.for([
  ['restarted', { cursorScope: 'earlier' }],
  ['another server', { address: 'other:6379', dataId: 'other' }],
] as const)('does not resume at the marker of a source that was %s', async ([, fields]) => {
  const [from, to] = clients()
  const queue = closeAfterTest(await destination().client('n1')).queue('obstacle')
  await queue.declare()
  await queue.send('leaves the migration unfinished')
  await from.set('key', 'old')
  expect(await migrate(from, to, '--replace')).toMatchObject({ code: 1 })
  await queue.delete()
  const [name] = await to.keys('meshmq:migration:*')
  const marker = { ...JSON.parse((await to.get(name!))!), next: { database: 0, cursor: '0' }, ...fields }
  await to.mset(name!, JSON.stringify(marker), 'key', 'in use')
  expect(await migrate(from, to)).toMatchObject({ code: 1, stderr: expect.stringContaining('already has 1 selected') })
  expect(await to.get('key')).toBe('in use')
})

it('reports writes to the source during the verification, even if it finds no difference', async () => {
  const [from, to] = clients()
  await from.mset(numbered(2_000).flatMap((key) => [key, 1]))
  const migrateWhileWriting = async (...flags: string[]) => {
    let isRunning = true
    const running = migrate(from, to, ...flags).finally(() => (isRunning = false))
    while (isRunning) await from.set('0', 1)
    return running
  }
  const writes = expect.stringMatching(/writes during the verification \(\d+ SET\)/)
  expect(await migrateWhileWriting()).toMatchObject({ code: 1, stderr: writes })
  // With a selection, the writes may have been to other keys.
  expect(await migrateWhileWriting('--verify', '--match', '*')).toMatchObject({ code: 0, stdout: writes })
})

it('estimates the use of each limit, and prints the commands that make the keys fit', async () => {
  const [from, to] = clients()
  const { admin } = closeAfterTest(await destination().client('n1'))
  const members = numbered(2000, 'member')
  await send(from, ...numbered(500).map((id) => `HSET job:${id} name resize data {} attempts 3`), 'SET job:id 1')
  await send(from, ['ZADD', 'z', ...members.flatMap((each) => [1, each])], ['SADD', 's', ...members])
  await send(from, ['RPUSH', 'job:wait', ...members], ...numbered(500).map((id) => `XADD job:events * id ${id}`))
  await send(from, ['SET', 'large', 'x'.repeat(50_000)], 'RPUSH list 1', 'XADD log * a 1', 'XGROUP CREATE log g 0')
  await send(from, 'XREADGROUP GROUP g c STREAMS log >')
  await admin.setLimit('redisMemory', 100_000)
  const refused = await migrate(from, to, '--json')
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("'meshmq limit set redisMemory 2MiB'") })
  expect(await to.dbsize()).toBe(0)
  await admin.setLimit('redisMemory', null)
  expect((await migrate(from, to)).stdout).toContain('--max-old-space-size=256')
  const used = Object.fromEntries((await admin.limits()).map(({ name, used }) => [name, used]))
  expect(refused.report.check.limits).toHaveLength(7)
  for (const { name, needed } of refused.report.check.limits) {
    // Emptied queues of other tests linger for a moment.
    if (name !== 'queues') expect(Math.abs(needed - used[name]!), name).toBeLessThanOrEqual(0.03 * needed)
  }
})

it('--verify finds every kind of difference, and ignores keys and fields that are about to expire', async () => {
  const [from, to] = clients()
  const streams = ['lastId', 'position', 'owner', 'deliveries'].flatMap((key) => [
    `XADD ${key} 1-1 a 1`,
    `XGROUP CREATE ${key} g 0`,
    `XGROUP CREATECONSUMER ${key} g other`,
    `XREADGROUP GROUP g c STREAMS ${key} >`,
  ])
  await send(from, ...streams, 'MSET gone 1 type 1 text 1 ttl 1 lock 1', 'RPUSH order a b', 'SADD length a')
  await send(
    from,
    'ZADD score 1 a',
    'HSET border ab c',
    'HSET fieldTtl a 1',
    'HSET fieldValue a 1',
    'HSET session a 1 b 1',
  )
  await send(from, ...['fieldTtl', 'fieldValue', 'session'].map((key) => `HEXPIRE ${key} 3600 FIELDS 1 a`))
  expect(await migrate(from, to)).toMatchObject({ code: 0 })
  await send(to, 'DEL gone type lock', 'SADD type 1', 'SET text 2', 'EXPIRE ttl 3600', 'LMOVE order order LEFT RIGHT')
  await send(to, 'SADD length b', 'ZADD score 2 a', 'DEL border', 'HSET border a bc', 'SET extra 1', 'HDEL session a')
  await send(to, 'HSET fieldValue a 2', 'HEXPIRE fieldValue 3600 FIELDS 1 a', 'HEXPIRE fieldTtl 7200 FIELDS 1 a')
  await send(to, 'XADD lastId 2-1 a 1', 'XDEL lastId 2-1', 'XGROUP SETID position g 0')
  await send(to, 'XCLAIM owner g other 0 1-1 JUSTID', 'XCLAIM deliveries g c 0 1-1')
  await send(from, 'EXPIRE lock 9', 'HEXPIRE session 9 FIELDS 1 a')
  const { code, report } = await migrate(from, to, '--verify', '--json')
  const found = Object.fromEntries(
    report.verification.examples.map((each: Record<string, string>) => [JSON.parse(each.key!), each.difference]),
  )
  const [content, groups, fields] = [
    'its content differs',
    'its entries or groups differ',
    'its fields with a TTL differ',
  ]
  expect(code).toBe(1)
  expect(found).toEqual({
    gone: 'it is missing at the destination',
    extra: 'it is missing at the source',
    type: 'its type is string at the source, and set at the destination',
    length: 'its length is 1 at the source, and 2 at the destination',
    ttl: expect.stringMatching(/^its TTL is unset at the source, and 3\d{3} s at the destination$/),
    ...{ text: content, order: content, score: content, border: content, fieldTtl: fields, fieldValue: fields },
    ...{ lastId: groups, position: groups, owner: groups, deliveries: groups },
  })
})

it('accepts the TTLs that an outage during the migration has prolonged, and no longer ones', async () => {
  const [from, to] = clients()
  const queue = closeAfterTest(await destination().client('n1')).queue('obstacle')
  await queue.declare()
  await queue.send('leaves the migration unfinished')
  await send(from, 'SET key 1 EX 86400', 'HSET hash a 1', 'HEXPIRE hash 86400 FIELDS 1 a')
  expect(await migrate(from, to, '--replace')).toMatchObject({ code: 1 })
  await queue.delete()
  const [name] = await to.keys('meshmq:migration:*')
  const marker = JSON.parse((await to.get(name!))!)
  await to.set(name!, JSON.stringify({ ...marker, startedMs: marker.startedMs - 3_600_000 }))
  for (const [seconds, differences] of [
    [7200, 3],
    [3000, 0],
  ] as const) {
    await send(to, `EXPIRE key ${86400 + seconds}`, `HEXPIRE hash ${86400 + seconds} FIELDS 1 a`)
    await send(to, `SET expired-at-source 1 EX ${seconds}`)
    if (differences === 0) await from.set('never-copied', 1, 'EX', 1_800)
    const { verification } = (await migrate(from, to, '--json')).report
    expect(verification).toMatchObject({ differences: differences || 1 })
  }
  await from.del('never-copied')
  expect(await migrate(from, to)).toMatchObject({ code: 0 })
})

it('counts the lists with a resident prefix as keys in memory', async () => {
  const [from, to] = clients()
  const { admin } = closeAfterTest(await destination().client('n1'))
  await send(from, 'RPUSH events:1 a', 'RPUSH events:2 a')
  const needs = async () => {
    const { limits } = (await migrate(from, to, '--dry-run', '--json')).report.check
    return limits.find(({ name }: { name: string }) => name === 'redisKeys').needed
  }
  const before = await needs()
  await admin.setResidentPrefixes(['events:'])
  expect((await needs()) - before).toBe(2)
  await admin.setResidentPrefixes(null)
})

it('refuses --replace before it deletes anything, if a selected key of the destination is protected', async () => {
  const [from, to] = clients()
  const { admin } = closeAfterTest(await destination().client('n1'))
  await send(from, 'SET a new')
  await send(to, 'SET a old', 'SADD ledger:1 x')
  await admin.protect('ledger*')
  closeAfterTest({ close: () => admin.unprotect('ledger*') })
  const { code, stderr } = await migrate(from, to, '--replace', '--match', '*')
  expect([code, await to.get('a'), await to.scard('ledger:1')]).toEqual([1, 'old', 1])
  expect(stderr).toContain('is protected')
})

it("refuses to copy all keys for a user who cannot see some of the source's", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, tokens: ['a'.repeat(32)] }, 1))
  const [from, to] = [redisAt(mesh, 'n1', { password: 'a'.repeat(32) }), redisAt(destination())]
  const { admin } = closeAfterTest(await mesh.client('n1', { token: 'a'.repeat(32) }))
  await admin.setUser('ann', { tokens: { main: 'b'.repeat(32) }, rights: { read: ['own.*'] } })
  await send(from, 'SET own.a 1', 'RPUSH celery job')
  await closeAfterTest(await mesh.client('n1', { token: 'a'.repeat(32) }))
    .queue('celery')
    .send('job', { delayMs: 3_600_000 })
  await to.rpush('celery', 'older job')
  const url = urlOf(from).replace('//', `//ann:${'b'.repeat(32)}@`)
  const refused = await migrate(url, to, '--replace')
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('1 more key') })
  expect(refused.stdout).not.toContain('left behind')
  expect(await migrate(url, to, '--match', 'own.*')).toMatchObject({ code: 0 })
  expect((await to.keys('*')).sort()).toEqual(['celery', 'own.a'])
})

it('--verify finds a TTL of a field that only one side has', async () => {
  const [from, to] = clients()
  await send(from, 'HSET hash a 1 b 1')
  await send(to, 'HSET hash a 1 b 1', 'HEXPIRE hash 3600 FIELDS 1 a')
  for (const [a, b] of [
    [from, to],
    [to, from],
  ] as const)
    expect(await migrate(a, b, '--verify')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('"hash": its fields with a TTL differ'),
    })
})

it('warns of the selected messages that other protocols hold or have delayed', async () => {
  const [from, to] = clients()
  const client = closeAfterTest(await source().client('n1'))
  for (const name of ['held', 'db3.later']) {
    await client.queue(name).declare()
    closeAfterTest({ close: async () => void (await client.queue(name).delete()) })
  }
  await send(from, 'RPUSH held 1 2 3', 'SET other 1')
  await client.queue('held').receive({ max: 2 })
  await client.queue('db3.later').send('job', { delayMs: 3_600_000 })
  const { code, stdout } = await migrate(from, to)
  expect([code, stdout]).toEqual([
    0,
    expect.stringMatching(/3 messages are left behind.*"held", "later" in database 3/),
  ])
  expect((await migrate(from, to, '--verify', '--match', 'h*')).stderr).toContain('2 messages are left behind')
  expect((await migrate(`${urlOf(from)}/0`, to, '--verify')).stderr).toContain('2 messages are left behind')
  expect(await migrate(from, to, '--verify', '--match', 'other')).toMatchObject({ code: 0, stderr: '' })
})

it("a dry run names each quota of the destination's user that is too low, and the named sizes suffice", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, tokens: ['a'.repeat(32)] }, 1))
  const { admin } = closeAfterTest(await mesh.client('n1', { token: 'a'.repeat(32) }))
  const [from] = clients()
  const to = urlOf(redisAt(mesh)).replace('//', `//ann:${'b'.repeat(32)}@`)
  await send(from, ...numbered(50).map((id) => `SET ${id} 1`), ['RPUSH', 'list', ...numbered(300)], 'RPUSH asynq:{a} a')
  await send(from, 'XADD s 1-1 a 1', 'XGROUP CREATE s g 0', 'XREADGROUP GROUP g c STREAMS s >')
  const counts = {
    redisKeys: 58,
    queues: 2,
    queuedMessages: 300,
    partitions: 1,
    redisGroups: 1,
    redisConsumers: 1,
    redisPendingEntries: 1,
  }
  const quotas = Object.fromEntries([...Object.keys(counts), 'redisBytes', 'diskBytes'].map((name) => [name, 0]))
  await admin.setUser('ann', {
    tokens: { main: 'b'.repeat(32) },
    rights: { read: ['#'], write: ['#'], configure: ['#'] },
    quotas,
  })
  const { code, stderr } = await migrate(from, to, '--dry-run')
  const needs = Array.from(stderr.matchAll(/the quota (\w+) .*? but ([\d.]+)(KiB)?/g), ([, name, amount, unit]) => [
    name,
    unit ? Math.ceil(1024 * (Number(amount) + 0.5)) : Number(amount),
  ])
  expect([code, needs.length, Object.fromEntries(needs)]).toMatchObject([1, 9, counts])
  await admin.setUser('ann', { quotas: Object.fromEntries(needs) })
  expect(await migrate(from, to)).toMatchObject({ code: 0, stderr: '' })
})

it('a dry run refuses a key whose escaped name grows too long', async () => {
  const [from, to] = clients()
  await send(from, ['SET', Buffer.alloc(2730, 255), 1])
  const { code, stderr } = await migrate(`${urlOf(from)}/0`, `${urlOf(to)}/3`, '--dry-run')
  expect([code, stderr]).toEqual([1, expect.stringContaining('a name of more than 8 KiB')])
})

it('warns of a stream on disk that has too many pending entries for a script', async () => {
  const [from, to] = clients()
  const add = "for i = 1, 10001 do redis.call('XADD', KEYS[1], '1-' .. i, 'f', 'v') end"
  for (const key of ['large', 'fits', 'rq:results:large']) {
    await from.eval(add, 1, key)
    const read = `XREADGROUP GROUP g c STREAMS ${key} >`
    await send(from, `XGROUP CREATE ${key} g 0`, read, read)
  }
  await from.xack('fits', 'g', '1-1')
  const { code, report } = await migrate(from, to, '--dry-run', '--json')
  expect([code, report.check.warnings]).toEqual([
    0,
    [expect.stringMatching(/^scripts cannot use 1 stream, such as "large", .* 10000 pending entries/)],
  ])
})

it('reports pending entries whose messages were deleted, and copies the others', async () => {
  const [from, to] = clients()
  await send(from, 'XADD s 1-1 a 1', 'XADD s 1-2 a 2', 'XGROUP CREATE s g 0', 'XREADGROUP GROUP g c STREAMS s >')
  await from.xdel('s', '1-1')
  expect(await migrate(from, to)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('1 pending entry is not'),
  })
  expect(await to.xpending('s', 'g')).toEqual([1, '1-2', '1-2', [['c', '1']]])
})

it('copies large elements that follow small ones', async () => {
  const [from, to] = clients()
  await from.rpush('mixed', ...numbered(500))
  for (const fill of numbered(12)) await from.rpush('mixed', Buffer.alloc(1024 * 1024, fill))
  expect(await migrate(from, to)).toMatchObject({ code: 0, stderr: '' })
  expect(await to.llen('mixed')).toBe(512)
  expect((await to.lindexBuffer('mixed', -1))!.equals(Buffer.alloc(1024 * 1024, '11'))).toBe(true)
})

it('repeats a push whose reply was lost, without duplicating elements', async () => {
  const [from, to] = clients()
  await from.rpush('jobs', ...numbered(1000, 'x'.repeat(100)))
  const proxy = closeAfterTest(await TcpProxy.to(urlOf(to)))
  const dropped = proxy.dropRepliesAfter(5_000)
  const running = migrate(from, proxy.url.replace('ws', 'redis'))
  await dropped
  await eventually(async () => (await to.llen('jobs')) > 50)
  proxy.break()
  proxy.restore()
  expect(await running).toMatchObject({ code: 0, stderr: expect.stringContaining('trying again') })
  expect(await dump(to)).toEqual(await dump(from))
})

it('refuses wrong URLs without printing their passwords, and two addresses of one cluster', async () => {
  const [from, to] = clients()
  await from.set('kept', 1)
  for (const [a, b, code, error] of [
    ['http://u:secret@127.0.0.1', to, 2, 'FROM must be a URL'],
    [from, 'redis://u:secret/x@127.0.0.1', 2, 'TO must be a URL'],
    [from, `${urlOf(to)}/db?password=secret`, 2, 'TO must be a URL'],
    [from, `${urlOf(to)}/1`, 2, 'FROM must name one too'],
    [`${urlOf(from)}/0`, `${urlOf(to)}/16`, 1, 'refused SELECT'],
    [from, destination().url('n1').replace('ws', 'redis'), 1, 'does not speak the protocol of Redis'],
    [from, urlOf(from).replace('127.0.0.1', 'localhost'), 2, 'the same server or cluster'],
  ] as const) {
    const result = await migrate(a, b, '--replace')
    expect(result).toMatchObject({ code, stderr: expect.stringContaining(error) })
    expect(result.stderr).not.toContain('secret')
  }
  expect(await from.get('kept')).toBe('1')
})

it('copies the groups of a stream in memory, which stays there if its name demands it', async () => {
  const [from, to] = clients()
  for (const key of ['converted', 'rq:results:1']) {
    await send(from, ...numbered(3).map((i) => `XADD ${key} 2-${i} a 1`), `XGROUP CREATE ${key} g 0`)
    await from.eval("redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 2, 'STREAMS', KEYS[1], '>')", 1, key)
  }
  expect(await migrate(from, to)).toMatchObject({ code: 0 })
  expect(await dump(to)).toEqual(await dump(from))
  const { groups } = await closeAfterTest(await destination().client('n1')).admin.groups()
  expect(groups.map(({ stream, lag, inFlight, inMemory }) => [stream, lag, inFlight, inMemory])).toEqual([
    ['converted', 1, 2, undefined],
    ['rq:results:1', 1, 2, true],
  ])
})
