/** `meshmq migrate` between a real Redis and meshmq. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { FlowProducer, Queue, Worker } from 'bullmq'
import type { Redis } from 'ioredis'
import { expect, it } from 'vitest'
import { REDIS_PORT, redisAt } from '../../adapters/redis/cluster.ts'
import { checkRoundTrips, clientAt, dump, expectRefusal, migrate, numbered, send, urlOf } from '../../cli/migration.ts'
import { CliProcess, program, runCli } from '../../cli/run-cli.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { HANG_MS, startCluster } from '../../proof/for-test.ts'
import { TestAuthority } from '../../support/certificates.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/place.ts'
import { runs } from '../../support/property.ts'
import { RELEASES, type Release, startRedis } from './server.ts'

const authority = new TestAuthority()
/** `node scripts/install-programs.js` installs them, with `celery` and `job-frameworks`. */
const FRAMEWORKS = [
  [path.resolve(import.meta.dirname, '../../../node_modules/.cache/celery-5.7.0/bin/python'), 'celery-move.py'],
  ['ruby', 'sidekiq-move.rb'],
] as const

async function realRedis(flags: string[] = [], release?: Release): Promise<Redis> {
  const [port] = await freePorts(1)
  closeAfterTest({ close: await startRedis(port!, flags, release) })
  return clientAt(port!)
}

async function meshmq(): Promise<Redis> {
  return redisAt(closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1)))
}

const hasFieldTtls = async (redis: Redis) => ((await redis.call('COMMAND', 'INFO', 'HPTTL')) as unknown[])[0] !== null
/** How often Redis's data has changed. */
const changesOf = async (redis: Redis) => /rdb_changes_since_last_save:\d+/.exec(await redis.info('persistence'))![0]

/** Starts the command, and resolves when it has copied at least `keys` keys into the database of `to`. */
async function copierAt(keys: number, from: Redis, to: Redis, ...flags: string[]): Promise<CliProcess> {
  const copier = new CliProcess(['migrate', urlOf(from), urlOf(to), ...flags])
  closeAfterTest({ close: async () => void copier.child.kill('SIGKILL') })
  await eventually(async () => (await to.dbsize()) >= keys, { withinMs: HANG_MS, pollMs: 50 })
  return copier
}

/** Runs the programs for Celery and Sidekiq, which add their jobs before the move, and run them after it. */
async function runFrameworks(step: 'before' | 'after', redis: Redis, signal: AbortSignal): Promise<void> {
  const env = { ...process.env, REDIS: urlOf(redis), PYTHONDONTWRITEBYTECODE: '1' }
  for (const [interpreter, name] of FRAMEWORKS) {
    const args = [path.join(import.meta.dirname, 'programs', name), step]
    const { stdout } = await promisify(execFile)(interpreter, args, { env, signal, killSignal: 'SIGINT' })
    expect(stdout).toMatch(/passed\n$/)
  }
}

async function addPadding(redis: Redis, count: number): Promise<void> {
  await send(redis, ...numbered(count).map((id) => `HSET padding:${id} a ${id}`))
}

it.for(RELEASES)('random keys of all types survive the round trip from %s', async (release) => {
  const redis = await realRedis([], release)
  await checkRoundTrips(redis, await meshmq(), runs(30), await hasFieldTtls(redis))
})

it.for(RELEASES)('HyperLogLogs of both encodings keep counting after a move from %s, and back', async (release) => {
  const [old, mesh, reference] = [await realRedis([], release), await meshmq(), await realRedis()]
  // `growing` becomes dense in meshmq.
  const sizes = { sparse: 10, growing: 1_000, dense: 20_000 }
  const add = (redis: Redis, prefix: string, keyPrefix = '') =>
    Promise.all(
      Object.entries(sizes).map(([key, size]) => redis.pfadd(keyPrefix + key, ...numbered(size, prefix + key))),
    )
  const counts = async (redis: Redis) => Promise.all((await redis.keys('*')).sort().map((key) => redis.pfcount(key)))
  for (const redis of [old, reference]) await add(redis, 'before')
  expect(await migrate(old, mesh)).toMatchObject({ code: 0 })
  expect(await counts(mesh)).toEqual(await counts(reference))
  for (const redis of [mesh, reference]) {
    await add(redis, 'meanwhile')
    await add(redis, 'meanwhile', 'new-')
    await redis.pfmerge('union', 'sparse', 'dense')
  }
  expect(await migrate(mesh, old, '--replace')).toMatchObject({ code: 0 })
  expect(await counts(old)).toEqual(await counts(reference))
  for (const redis of [old, reference]) await add(redis, 'after')
  expect(await counts(old)).toEqual(await counts(reference))
})

it('every job runs once after the copier was killed twice, and the leader once', { timeout: HANG_MS }, async (test) => {
  const [old, ports] = [await realRedis(), await freePorts(3)]
  const cluster = await startCluster(
    ports.map((port) => ({ redis: { listen: `127.0.0.1:${port}` } })),
    3,
    program,
  )
  const leader = await cluster.leader()
  const mesh = clientAt(ports[cluster.nodes.indexOf(leader)]!)
  const at = ({ options }: Redis) => ({ connection: { host: '127.0.0.1', port: options.port! } })

  const [queue, flows] = [new Queue('jobs', at(old)), new FlowProducer(at(old))]
  await queue.addBulk(numbered(300, 'job').map((name, i) => ({ name, data: {}, opts: { priority: i % 3 } })))
  await queue.addBulk(numbered(20, 'delayed').map((name) => ({ name, data: {}, opts: { delay: 3_600_000 } })))
  await queue.upsertJobScheduler('daily', { every: 86_400_000, limit: 1 }, { name: 'scheduled' })
  const children = numbered(2, 'child').map((name) => ({ name, queueName: 'jobs' }))
  await flows.add({ name: 'parent', queueName: 'jobs', children })
  await Promise.all([queue.close(), flows.close()])
  await runFrameworks('before', old, test.signal)
  await send(old, ...numbered(500).map((id) => `XADD orders * id ${id}`), 'XGROUP CREATE orders billing 0')
  await send(old, 'XREADGROUP GROUP billing worker COUNT 200 STREAMS orders >')
  await addPadding(old, 20_000)
  const changes = await changesOf(old)

  for (const keys of [2_000, 6_000]) {
    const copier = await copierAt(keys, old, mesh)
    copier.child.kill('SIGKILL')
    expect(await copier.ended()).toMatchObject({ code: null })
  }
  const copier = await copierAt(10_000, old, mesh, '--json')
  await leader.kill()
  leader.start()
  const { code, stdout, stderr } = await copier.ended()
  expect([code, stderr], stdout).toEqual([0, expect.stringContaining('trying again')])
  const { check, copy } = JSON.parse(stdout)
  expect([check.frameworks, copy.resumed]).toEqual([['BullMQ or Bull', 'Celery', 'Sidekiq'], true])
  expect(copy.keys).toBeLessThan(17_000)
  expect(await changesOf(old)).toBe(changes)
  expect(await dump(mesh, false)).toEqual(await dump(old, false))

  const [moved, ran] = [closeAfterTest(new Queue('jobs', at(mesh))), [] as string[]]
  expect(await moved.getJobSchedulersCount()).toBe(1)
  await moved.promoteJobs()
  closeAfterTest(new Worker('jobs', async ({ name }) => void ran.push(name), { ...at(mesh), concurrency: 10 }))
  const expected = [...numbered(300, 'job'), ...numbered(20, 'delayed'), ...numbered(2, 'child'), 'parent', 'scheduled']
  await eventually(async () => (await moved.getCompletedCount()) === expected.length, {
    withinMs: HANG_MS,
    pollMs: 500,
  })
  expect(ran.sort()).toEqual(expected.sort())
  await runFrameworks('after', mesh, test.signal)
  for (const [from, ids] of [
    ['0', numbered(200)],
    ['>', numbered(500).slice(200)],
  ] as const) {
    const reply = await mesh.xreadgroup('GROUP', 'billing', 'worker', 'STREAMS', 'orders', from)
    const [[, entries]] = reply as [[string, [string, string[]][]]]
    expect(entries.map(([, fields]) => fields[1])).toEqual(ids)
  }
})

it('the way back keeps a queue of 150,000 elements, in both places', async () => {
  const [mesh, old] = [await meshmq(), await realRedis()]
  const jobs = numbered(150_000).map((id) => `{"jid":"${id}"}`)
  for (let first = 0; first < jobs.length; first += 10_000)
    await mesh.lpush('queue:a', jobs.slice(first, first + 10_000) as never)
  expect(await migrate(mesh, old)).toMatchObject({ code: 0 })
  expect((await old.lrange('queue:a', 0, -1)).join()).toBe(jobs.reverse().join())
  expect([await mesh.llen('queue:a'), await mesh.lindex('queue:a', 0)]).toEqual([150_000, jobs[0]])
})

it.for(['Redis', 'meshmq'])(
  'names the writes to %s during the copy, and copies again with --replace',
  async (source) => {
    const sides = [await realRedis(), await meshmq()]
    const [from, to] = (source === 'Redis' ? sides : sides.reverse()) as [Redis, Redis]
    await addPadding(from, 12_000)
    const copier = await copierAt(100, from, to)
    copier.child.kill('SIGSTOP')
    const [copied] = await to.keys('padding:*')
    await from.hincrby(copied!, 'a', 1)
    copier.child.kill('SIGCONT')
    const { code, stdout, stderr } = await copier.ended()
    expect([code, stdout]).toEqual([1, expect.stringContaining(`"${copied}": its content differs`)])
    expect(stderr).toMatch(/1 key differs, and the source has served writes meanwhile \(1 HINCRBY\).*--replace/)
    expect(await to.keys('meshmq:*')).toHaveLength(1)
    expect(await migrate(from, to, '--replace')).toMatchObject({ code: 0 })
    expect(await to.keys('meshmq:*')).toEqual([])
  },
)

it.for(RELEASES)('a dry run at %s reports missing commands, eviction, and what cannot be copied', async (release) => {
  const old = await realRedis(['--maxmemory', '1gb', '--maxmemory-policy', 'allkeys-lru', '--databases', '32'], release)
  const mesh = await meshmq()
  await send(old, 'PFADD visitors a', 'GEOADD places 1 1 a', 'SLOWLOG GET', 'SET a 1')
  await send(old, 'CLIENT ID', 'CLIENT TRACKING OFF', 'CLIENT KILL ID 999999', 'OBJECT ENCODING a', 'SCRIPT FLUSH')
  // Redis 6 does not count subcommands.
  const subcommands = (await old.info('commandstats')).includes('|') ? ['CLIENT TRACKING'] : []
  const { code, report } = await migrate(old, mesh, '--dry-run', '--json')
  expect([code, report.check.missingCommands]).toEqual([0, [...subcommands, 'GEOADD', 'OBJECT']])
  expect(report.check.warnings).toContainEqual(expect.stringContaining('eviction (allkeys-lru'))
  await send(old, 'SETRANGE huge 20000000 x')
  expect((await migrate(old, mesh)).stderr).toContain('"huge" has a value of more than')
  await send(old, 'DEL huge', 'XGROUP CREATE s g 0 MKSTREAM', [
    'XGROUP',
    'CREATECONSUMER',
    's',
    'g',
    Buffer.alloc(100, 255),
  ])
  expect((await migrate(old, mesh)).stderr).toContain('"s" has a group or a consumer whose name exceeds')
  await send(old, 'SELECT 20', 'SET a 1')
  expect((await migrate(old, mesh)).stderr).toContain('meshmq has the databases 0 to 15, and not 20')
  expect(await mesh.dbsize()).toBe(0)
})

it('stops at a full destination, and resumes when it has room', async () => {
  const [mesh, old] = [await meshmq(), await realRedis(['--maxmemory', '4mb'])]
  await send(mesh, ...numbered(300).map((id) => `SET ${id} ${'x'.repeat(20_000)}`))
  const { code, stderr } = await migrate(mesh, old)
  expect([code, stderr]).toEqual([1, expect.stringMatching(/LimitExceeded: the destination .* has refused SET.*: OOM/)])
  await send(old, 'CONFIG SET maxmemory 0')
  expect(await migrate(mesh, old)).toMatchObject({ code: 0, stdout: expect.stringContaining('verified 300 keys') })
})

it.for(RELEASES)('--replace deletes nothing at %s if a later command would be refused', async (release) => {
  const [mesh, old] = [await meshmq(), await realRedis([], release)]
  await send(mesh, 'RPUSH list a', 'SADD set a', 'ZADD zset 1 a', 'HSET hash a 1', 'XGROUP CREATE stream g 0 MKSTREAM')
  await old.set('old', 1)
  const url = urlOf(old).replace('//', '//copier:secret@')
  for (const command of ['RPUSH', 'SADD', 'ZADD', 'HSET', 'XADD', 'XGROUP', 'PEXPIRE', 'DEL']) {
    await send(old, `ACL SETUSER copier reset on >secret ~* +@all -${command}`)
    await expectRefusal(old, new RegExp(`refused ${command} .*NOPERM`), mesh, url)
  }
  await send(old, 'ACL SETUSER copier reset on >secret ~meshmq:* ~old ~zset ~list ~set ~stream +@read +@write +info')
  await expectRefusal(old, /"hash": NOPERM/, mesh, url)
  await send(old, 'CONFIG SET min-replicas-to-write 1')
  await expectRefusal(old, /NOREPLICAS/, mesh, old)
  await send(old, 'CONFIG SET min-replicas-to-write 0', 'CONFIG SET maxmemory 4mb')
  await send(mesh, ...numbered(300).map((id) => `SET ${id} ${'x'.repeat(20_000)}`))
  await expectRefusal(old, /maxmemory of 4/, mesh, old)
})

it.for(RELEASES)('--replace deletes nothing at %s if a user without MULTI lacks RPUSH or SADD', async (release) => {
  const [mesh, old] = [await meshmq(), await realRedis([], release)]
  await send(mesh, 'RPUSH list a', 'SADD set a')
  await old.set('old', 1)
  const url = urlOf(old).replace('//', '//copier:secret@')
  for (const command of ['RPUSH', 'SADD']) {
    await send(old, `ACL SETUSER copier reset on >secret ~* +@read +@write +info +select -${command}`)
    const changes = await changesOf(old)
    expect((await migrate(mesh, url, '--replace', '--dry-run')).stdout).toContain('permission for RPUSH and SADD')
    expect(await changesOf(old)).toBe(changes)
    expect((await migrate(mesh, url, '--replace')).stderr).toMatch(new RegExp(`refused ${command} .*NOPERM`))
    expect(await old.keys('*')).toEqual(['old'])
  }
  await send(old, 'ACL SETUSER copier +sadd')
  expect(await migrate(mesh, url, '--replace')).toMatchObject({ code: 0 })
  expect((await old.keys('*')).sort()).toEqual(['list', 'set'])
})

it.for(RELEASES)('--replace deletes nothing at %s if a value is too long for a request', async (release) => {
  const [mesh, old] = [await meshmq(), await realRedis([], release)]
  await mesh.rpush('big', 'x'.repeat(3e6))
  await send(old, 'SET old 1', 'ACL SETUSER copier on >secret ~* +@read +@write +info +select')
  for (const setting of ['proto-max-bulk-len', 'client-query-buffer-limit']) {
    await send(old, `CONFIG SET ${setting} 1mb`)
    await expectRefusal(old, new RegExp(`3000000 bytes, but the destination's ${setting} is 1048576`), mesh, old)
    await send(old, `CONFIG SET ${setting} 4mb`)
  }
  const { code, stdout } = await migrate(mesh, urlOf(old).replace('//', '//copier:secret@'), '--replace')
  expect([code, stdout]).toEqual([0, expect.stringContaining('does not answer CONFIG GET')])
})

it('--replace deletes nothing if a stream exceeds a fixed limit of meshmq', async () => {
  const [old, mesh] = [await realRedis(), await meshmq()]
  await mesh.set('old', 1)
  await old.call('XADD', ['wide', '1-1', ...numbered(2 ** 17)])
  await expectRefusal(mesh, /"wide" has an entry with more than 65534 fields/, old, mesh)
  await send(old, 'DEL wide', 'XGROUP CREATE s g 0 MKSTREAM')
  await old.eval("for i = 0, 100000 do redis.call('XGROUP', 'CREATECONSUMER', 's', 'g', i) end", 0)
  await expectRefusal(mesh, /100001 consumers of groups/, old, mesh)
})

it.for(RELEASES)('the way back to %s keeps entries-read and the lag of groups, if it has them', async (release) => {
  const [mesh, old] = [await meshmq(), await realRedis([], release)]
  for (const key of ['whole', 'trimmed', 'emptied', 'rq:results:memory']) {
    await send(mesh, ...numbered(10).map((i) => `XADD ${key} 1-${i} a 1`), `XGROUP CREATE ${key} g 0`)
    await send(mesh, `XREADGROUP GROUP g c COUNT ${key === 'emptied' ? 10 : 7} NOACK STREAMS ${key} >`)
  }
  await send(mesh, 'XTRIM trimmed MAXLEN 5', 'XTRIM emptied MAXLEN 0')
  expect(await migrate(mesh, old)).toMatchObject({ code: 0 })
  if ((await old.info('server')).includes('redis_version:6')) return
  const progressOf = async (key: string) => ((await old.xinfo('GROUPS', key)) as unknown[][])[0]!.slice(8, 12)
  for (const key of ['whole', 'trimmed', 'rq:results:memory'])
    expect(await progressOf(key), key).toEqual(['entries-read', 7, 'lag', 3])
  await send(old, 'XADD emptied 2-0 a 1')
  expect(await progressOf('emptied')).toEqual(['entries-read', 10, 'lag', 1])
})

it('says so if the source has restarted during the copy, or is still loading its data', async () => {
  const [mesh, [port]] = [await meshmq(), await freePorts(1)]
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-restarts-'))
  let stop = await startRedis(port!, ['--dir', folder])
  closeAfterTest({ close: () => stop().then(() => rmSync(folder, { recursive: true })) })
  const restart = async (...flags: string[]) => {
    await stop()
    stop = await startRedis(port!, ['--dir', folder, ...flags])
  }
  const old = clientAt(port!)
  await addPadding(old, 40_000)
  await old.save()
  const copier = await copierAt(1, old, mesh)
  copier.child.kill('SIGSTOP')
  await restart()
  copier.child.kill('SIGCONT')
  expect(await copier.ended()).toMatchObject({ code: 1, stderr: expect.stringContaining('has restarted meanwhile') })
  await restart('--key-load-delay', '20000', '--loading-process-events-interval-bytes', '1024')
  const { code, stderr } = await runCli(['migrate', urlOf(old), urlOf(mesh), '--verify'])
  expect([code === 0, stderr]).toEqual([false, expect.stringContaining('is still loading its data')])
})

it('refuses a replica that has lost its master as the source', async () => {
  const [old, mesh, [unused]] = [await realRedis(), await meshmq(), await freePorts(1)]
  await send(old, 'SET outdated 1', `REPLICAOF 127.0.0.1 ${unused}`)
  expect(await migrate(old, mesh)).toMatchObject({ code: 1, stderr: expect.stringContaining('has lost its master') })
})

it('works with TLS and a user who may only read, and explains failed logins', async () => {
  const [{ cert, key, ca }, [port, unused]] = [await authority.sign(), await freePorts(2)]
  const tls = ['--tls-port', `${port}`, '--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', ca]
  const old = await realRedis(tls)
  await send(old, 'SET a 1', 'XADD s 1-1 a 1', 'XGROUP CREATE s g 0', 'XREADGROUP GROUP g c STREAMS s >')
  await send(old, 'ACL SETUSER copier on >p@ss/secret ~* +@read +info +select', 'ACL SETUSER blind on >secret ~* +info')
  await send(old, 'CONFIG SET requirepass another-secret')
  const token = 'secret-token-0123456789'
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, tokens: [token] }, 1))
  const to = urlOf(redisAt(mesh))
  const files = ['--tls-ca', ca, '--tls-cert', cert, '--tls-key', key]
  const run = (from: string, flags: readonly string[]) =>
    runCli(['migrate', from, to, ...flags], { environment: { MESHMQ_TO_PASSWORD: token } })
  for (const [from, flags, error] of [
    [urlOf(old), [], /Unauthorized: the source .*NOAUTH.*MESHMQ_FROM_PASSWORD/],
    [`rediss://copier:wrong-secret@127.0.0.1:${port}`, files, /Unauthorized: the source .*WRONGPASS/],
    [`rediss://blind:secret@127.0.0.1:${port}`, files, /Forbidden: the source .* refused SCAN: NOPERM/],
    [`rediss://copier:secret@127.0.0.1:${port}`, [], /Connection: .*certificate/],
    [`redis://:secret@127.0.0.1:${unused}`, [], /Connection: no connection to the source .*ECONNREFUSED/],
  ] as const) {
    const { code, stderr } = await run(from, flags)
    expect([code, stderr]).toEqual([1, expect.stringMatching(error)])
    expect(stderr).not.toContain('secret')
  }
  const { code, stdout } = await run(`rediss://copier:p%40ss%2Fsecret@127.0.0.1:${port}`, files)
  expect([code, stdout]).toEqual([0, expect.stringContaining('verified 2 keys')])
  expect(stdout).not.toContain('secret')
})

it.for(RELEASES)('needs only the documented permissions at %s and at meshmq, which uses TLS', async (release) => {
  const [old, token] = [await realRedis([], release), 'secret-token-0123456789']
  const mesh = closeAfterTest(
    await LoopbackMesh.start({ ...REDIS_PORT, tls: await authority.sign(), tokens: [token] }, 1),
  )
  const tls = { ca: readFileSync(authority.ca) }
  const { admin } = await mesh.clientOf([mesh.url('n1').replace('ws:', 'wss:')], { token, tls })
  const keys = ['shop:*', 'meshmq:migration:*']
  await admin.setUser('writer', { password: 'secret-of-writer', rights: { read: keys, write: keys, configure: keys } })
  await admin.setUser('reader', { password: 'secret-of-reader', rights: { read: ['shop:*'] } })
  await send(old, 'ACL SETUSER reader on >secret ~* +@read +info +select')
  await send(old, 'ACL SETUSER writer on >secret ~* +@read +@write +info +select')
  await send(
    old,
    'SET shop:q:id 1',
    'RPUSH shop:q:wait 1',
    'LPUSH shop:list a b',
    'EXPIRE shop:list 7200',
    'RPUSH shop:queue a',
  )
  await send(
    old,
    'HSET shop:hash a 1',
    'SADD shop:set a',
    'ZADD shop:zset 1 a',
    'XADD shop:s 1-1 a 1',
    'XADD shop:s 2-1 a 1',
  )
  await send(old, 'XDEL shop:s 2-1', 'XGROUP CREATE shop:s g 0', 'XREADGROUP GROUP g c STREAMS shop:s >')
  const original = await dump(old, false)
  const atOld = (user: string) => urlOf(old).replace('//', `//${user}:secret@`)
  const atMesh = (user: string) => `rediss://${user}:secret-of-${user}@127.0.0.1:${mesh.node('n1').adapterPorts.redis}`
  for (const [from, to, ...flags] of [
    [atOld('reader'), atMesh('writer')],
    [atOld('reader'), atMesh('writer'), '--replace', '--match', 'shop:*'],
    [atOld('reader'), atMesh('writer'), '--replace'],
    [atMesh('reader'), atOld('writer'), '--replace'],
  ] as const) {
    const { stdout, stderr } = await migrate(from, to, '--tls-ca', authority.ca, ...flags)
    expect([stderr, stdout], flags.join(' ')).toEqual(['', expect.stringContaining('verified 8 keys')])
  }
  expect(await dump(old, false)).toEqual(original)
})
