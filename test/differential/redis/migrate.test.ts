/** `meshmq migrate` between a real Redis and meshmq. */
import { FlowProducer, Queue, Worker } from 'bullmq'
import type { Redis } from 'ioredis'
import { expect, it } from 'vitest'
import { REDIS_PORT, redisAt } from '../../adapters/redis/cluster.ts'
import { checkRoundTrips, clientAt, dump, migrate, numbered, send, urlOf } from '../../cli/migration.ts'
import { CliProcess, program, runCli } from '../../cli/run-cli.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { HANG_MS, startCluster } from '../../proof/for-test.ts'
import { TestAuthority } from '../../support/certificates.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/place.ts'
import { runs } from '../../support/property.ts'
import { startRedis } from './server.ts'

const authority = new TestAuthority()

async function realRedis(...flags: string[]): Promise<Redis> {
  const [port] = await freePorts(1)
  closeAfterTest({ close: await startRedis(port!, flags) })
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
  await eventually(async () => (await to.dbsize()) >= keys, { withinMs: HANG_MS })
  return copier
}

async function addPadding(redis: Redis, count: number): Promise<void> {
  await send(redis, ...numbered(count).map((id) => `HSET padding:${id} a ${id}`))
}

it('random keys of all types survive the round trip', async () => {
  const redis = await realRedis()
  await checkRoundTrips(redis, await meshmq(), runs(60), await hasFieldTtls(redis))
})

it('every job runs once after the copier was killed twice, and the leader once', { timeout: HANG_MS }, async () => {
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
  await old.lpush('celery', ...numbered(3000).map((id) => `{"properties":{"delivery_tag":"${id}"}}`))
  await old.lpush('queue:default', ...numbered(3000).map((id) => `{"jid":"${id}"}`))
  await send(old, 'ZADD retry 1800000000.123456 {"jid":"r"}', 'ZADD schedule 1900000000.5 {"jid":"s"}')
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
  expect([code, stderr]).toEqual([0, expect.stringContaining('trying again')])
  expect(JSON.parse(stdout).copy).toMatchObject({ resumed: true })
  expect(JSON.parse(stdout).copy.keys).toBeLessThan(17_000)
  expect(await changesOf(old)).toBe(changes)
  expect(await dump(mesh, false)).toEqual(await dump(old, false))

  const [moved, ran] = [closeAfterTest(new Queue('jobs', at(mesh))), [] as string[]]
  expect(await moved.getJobSchedulersCount()).toBe(1)
  await moved.promoteJobs()
  closeAfterTest(new Worker('jobs', async ({ name }) => void ran.push(name), { ...at(mesh), concurrency: 10 }))
  const expected = [...numbered(300, 'job'), ...numbered(20, 'delayed'), ...numbered(2, 'child'), 'parent', 'scheduled']
  await eventually(async () => (await moved.getCompletedCount()) === expected.length)
  expect(ran.sort()).toEqual(expected.sort())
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

it('names the writes of a source that changes during the copy, and copies again with --replace', async () => {
  const [old, mesh] = [await realRedis(), await meshmq()]
  await addPadding(old, 8_000)
  const copier = await copierAt(100, old, mesh)
  const [copied] = await mesh.keys('padding:*')
  await old.hincrby(copied!, 'a', 1)
  const { code, stdout, stderr } = await copier.ended()
  expect([code, stdout]).toEqual([1, expect.stringContaining(`"${copied}": its content differs`)])
  expect(stderr).toMatch(/1 keys differ, and the source has served writes meanwhile \(1 HINCRBY\).*--replace/)
  expect(await mesh.keys('meshmq:*')).toHaveLength(1)
  expect(await migrate(old, mesh, '--replace')).toMatchObject({ code: 0 })
  expect(await mesh.keys('meshmq:*')).toEqual([])
})

it('a dry run reports missing commands, eviction, and what cannot be copied', async () => {
  const old = await realRedis('--maxmemory', '1gb', '--maxmemory-policy', 'allkeys-lru', '--databases', '32')
  const mesh = await meshmq()
  await send(old, 'PFADD visitors a', 'GEOADD places 1 1 a', 'SLOWLOG GET', 'SET a 1')
  const { code, report } = await migrate(old, mesh, '--dry-run', '--json')
  expect([code, report.check.missingCommands]).toEqual([0, ['GEOADD', 'PFADD']])
  expect(report.check.warnings).toContainEqual(expect.stringContaining('eviction (allkeys-lru'))
  await send(old, 'SETRANGE huge 20000000 x')
  expect((await migrate(old, mesh)).stderr).toContain('"huge" has a value of more than')
  await send(old, 'DEL huge', 'SELECT 20', 'SET a 1')
  expect((await migrate(old, mesh)).stderr).toContain('meshmq has the databases 0 to 15, and not 20')
  expect(await mesh.dbsize()).toBe(0)
})

it('stops at a full destination, and resumes when it has room', async () => {
  const [mesh, old] = [await meshmq(), await realRedis('--maxmemory', '4mb')]
  await send(mesh, ...numbered(300).map((id) => `SET ${id} ${'x'.repeat(20_000)}`))
  const { code, stderr } = await migrate(mesh, old)
  expect([code, stderr]).toEqual([1, expect.stringMatching(/LimitExceeded: the destination .* has refused SET.*: OOM/)])
  await send(old, 'CONFIG SET maxmemory 0')
  expect(await migrate(mesh, old)).toMatchObject({ code: 0, stdout: expect.stringContaining('verified 300 keys') })
})

it('works with TLS and a user who may only read, and explains failed logins', async () => {
  const [{ cert, key, ca }, [port, unused]] = [await authority.sign(), await freePorts(2)]
  const tls = ['--tls-port', `${port}`, '--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', ca]
  const old = await realRedis(...tls)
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
