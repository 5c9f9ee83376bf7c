/** Tests the browser for Redis keys, in the SDK and the CLI, and the tasks that the CLI shows. */

import { expect, it, onTestFinished, vi } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { SegmentReader } from '../../../node/streams/segment-reader.ts'
import { limits } from '../../../wire/limits.ts'
import { runCli } from '../../cli/run-cli.ts'
import { eventually } from '../../support/eventually.ts'
import { redisAt, useCluster } from './cluster.ts'

const token = 'the-long-token-of-root'
const mesh = useCluster(1, { tokens: [token] })
const redisOf = (db = 0) => redisAt(mesh(), 'n1', { password: token, db })
const root = () => mesh().client('n1', { token })
const run = (line: string, terminal?: 'stdout') =>
  runCli(line.split(' '), {
    environment: { MESHMQ_SERVERS: mesh().url('n1'), MESHMQ_TOKEN: token },
    ...(terminal && { terminal }),
  })

async function allNames({ admin }: Client, prefix: string, limit = 2): Promise<string[]> {
  const names: string[] = []
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await admin.redisKeys({ prefix, after, limit })
    names.push(...page.keys.map(({ name }) => name))
    after = page.next
  }
  return names
}

it('Keys of all types and forms show their size, TTL and content', async () => {
  const [redis, client] = [redisOf(), await root()]
  await redis.set('t:string', Buffer.from('zo\xc3\xab\xff', 'latin1'), 'EX', 3_600)
  await redis.pipeline().set('t:disk', 'é'.repeat(1_000)).hset('t:hash', 'a', '1').sadd('t:set', 'm').exec()
  await redis.pipeline().zadd('t:zset', 2, 'b', 1.5, 'a').rpush('t:queue', 'x', 'y').xadd('t:log', '*', 'a', '1').exec()
  await redis.eval(`redis.call('RPUSH', 't:list', 'x') redis.call('XADD', 't:stream', '5-1', 'a', '1', 'b', '2')`, 0)
  await redis.eval(`redis.call('RPUSH', 't:emptied', 'x') redis.call('LPOP', 't:emptied')`, 0)
  await client.store('meshmq.keys').set('t:object', { a: [1] })
  const expected = [
    [{ name: 't:disk', type: 'string', form: 'disk', bytes: 2_000 }, [{ value: 'é'.repeat(1_000) }]],
    [{ name: 't:hash', type: 'hash', form: 'resident', length: 1, bytes: 2 }, [{ label: 'a', value: '1' }]],
    [{ name: 't:list', type: 'list', form: 'resident', length: 1 }, [{ label: '0', value: 'x' }]],
    [{ name: 't:log', type: 'stream', form: 'stream', length: 1 }, []],
    [{ name: 't:object', type: 'hash', form: 'disk', length: 1 }, [{ label: 'a', value: '[1]' }]],
    [{ name: 't:queue', type: 'list', form: 'queue', length: 2 }, []],
    [{ name: 't:set', type: 'set', length: 1 }, [{ value: 'm' }]],
    [{ name: 't:stream', type: 'stream', form: 'resident' }, [{ label: '5-1', value: 'a: 1\nb: 2' }]],
    [{ name: 't:string', type: 'string', bytes: 5 }, [{ value: 'zoë\\xff' }]],
    [{ name: 't:zset', type: 'zset', length: 2 }, [{ label: '1.5', value: 'a' }, { label: '2' }]],
  ] as const
  const { keys } = await client.admin.redisKeys({ prefix: 't:' })
  expect(keys).toMatchObject(expected.map(([key]) => key))
  expect(keys.flatMap(({ name, ttlMs }) => (ttlMs === undefined ? [] : [name, Math.round(ttlMs / 1e6)]))).toEqual([
    't:string',
    4,
  ])
  for (const [key, elements] of expected)
    expect(await client.admin.redisKey(key.name)).toMatchObject({ ...key, elements })
  expect(await allNames(client, 't:')).toEqual(expected.map(([{ name }]) => name))
  for (const name of ['t:emptied', 'meshmq.keys', '']) expect(await client.admin.redisKey(name)).toBeUndefined()
  await expect(client.admin.redisKeys({ limit: 0 })).rejects.toMatchObject({ code: 'Validation' })
})

it('A search covers all databases unless it names one, and finds keys whose names have escapes', async () => {
  const client = await root()
  for (const db of [0, 2, 10]) await redisOf(db).mset('my key', '1', 'my key*2', '1', 'mz', '1')
  const names = ['', 'db2.', 'db10.'].flatMap((db) => [`${db}my%20key`, `${db}my%20key%2A2`])
  for (const limit of [1, 3, 50]) expect(await allNames(client, 'my k', limit)).toEqual(names)
  expect(await allNames(client, 'db2.my%20key*')).toEqual(['db2.my%20key%2A2'])
})

it('The pages of a key have each element once, and large elements make them shorter', async () => {
  const [redis, { admin }] = [redisOf(), await root()]
  const pagesOf = async (name: string, limit: number) => {
    const pages: string[][] = []
    for (let offset: number | undefined = 0; offset !== undefined;) {
      const page = await admin.redisKey(name, { offset, limit })
      pages.push(page!.elements.map(({ value, isTruncated }) => (isTruncated ? 'cut' : value)))
      offset = page!.next
    }
    return pages
  }
  const members = Array.from({ length: 300 }, (_, i) => String(i))
  await redis
    .pipeline()
    .sadd('p:set', members)
    .hset('p:hash', ...members.flatMap((each) => [each, each]))
    .exec()
  for (const name of ['p:set', 'p:hash']) expect((await pagesOf(name, 70)).flat().sort()).toEqual(members.toSorted())
  await redis.eval(`for i = 1, 6 do redis.call('RPUSH', 'p:large', string.rep('\\255', 600000)) end`, 0)
  expect(await pagesOf('p:large', 500)).toEqual([new Array(4).fill('cut'), ['cut', 'cut']])
  const text = '€'.repeat(50_000)
  await redis.set('p:text', text)
  expect((await pagesOf('p:text', 1)).map(([piece]) => piece!.length)).toEqual([21_845, 21_845, 6_310])
  expect(await admin.redisKey('p:set', { offset: 1e9 })).toMatchObject({ elements: [] })
})

it('A user sees only the keys that it may read, however many others there are', async () => {
  const { admin } = await root()
  await redisOf().eval(`for i = 1, 10001 do redis.call('SET', 'u:hr:' .. i, 'secret') end`, 0)
  await redisOf().pipeline().set('u:shop:1', 'a').rpush('u:shop:2', 'b').set('u:shop:3', 'c').exec()
  await redisOf(5).set('u:any', 'd')
  const login = async (user: string, permissions: object) => {
    await admin.setUser(user, { tokens: { main: `${token}-${user}` }, ...permissions })
    return await mesh().client('n1', { token: `${token}-${user}` })
  }
  const rights = { queues: ['u:shop:*'], read: ['db5.#', 'u:shop:1'], write: ['u:hr:*'] }
  const shop = await login('shop', { rights, denied: { read: ['u:shop:3'] } })
  expect(await allNames(shop, '')).toEqual(['u:shop:1', 'u:shop:2', 'db5.u:any'])
  for (const name of ['u:hr:1', 'u:hr:none', 'u:shop:3'])
    await expect(shop.admin.redisKey(name)).rejects.toMatchObject({ code: 'Forbidden' })
  const most = await login('most', { rights: { read: ['#'] }, denied: { read: ['u:hr:*'] } })
  expect(await most.admin.redisKeys({ prefix: 'u:' })).toEqual({ keys: [], isIncomplete: true })
  expect(await allNames(most, 'u:s')).toHaveLength(3)
  const observer = await login('observer', { rights: { observe: true } })
  expect(await observer.admin.redisKeys()).toEqual({ keys: [] })
})

it('The CLI shows keys and tasks, and escapes control characters also in a pipe', async () => {
  const redis = redisOf()
  const job = JSON.stringify({ class: 'Mail\x1b[2J', jid: '5f', args: ['ann'] })
  await redis.pipeline().lpush('queue:default', job).zadd('retry', 7, job, 8, 'plain\x1b]0;x\x07').exec()
  await redis.pipeline().hset('rq:job:ab-1', 'description', 'mail.send(7)').rpush('rq:queue:low', 'ab-1').exec()
  expect((await run('redis keys retry')).stdout).toMatch(/^retry +zset +resident +2 /m)
  expect((await run('redis show retry')).stdout).toContain('\n7  Mail\\u001b[2J("ann")\n8  plain\\u001b]0;x\\u0007\n')
  expect((await run('redis show retry --max 1')).stderr).toContain('--offset 1')
  expect(await run('redis show none')).toMatchObject({ code: 1, stderr: expect.stringContaining('no key') })
  expect((await run('message ls queue:default')).stdout).toContain('Mail\\u001b[2J("ann")')
  expect((await run('queue peek queue:default', 'stdout')).stdout).toContain('\n  task Mail\\u001b[2J("ann")\n')
  expect((await run('queue peek queue:default')).stdout).toBe(`queue:default ${job}\n`)
  const [message] = JSON.parse((await run('message ls rq:queue:low --json')).stdout).messages
  expect(message).toMatchObject({ body: 'ab-1', task: { framework: 'RQ', name: 'mail.send', arguments: '7' } })
  expect((await run(`message show rq:queue:low ${message.id}`)).stdout).toMatch(/^task +mail\.send\(7\)$/m)
})

it('The ids and offsets of entries are found in segments too, for users who may read the stream', async () => {
  const [redis, client] = [redisOf(), await root()]
  await client.stream('sealed').declare({ retention: 'forever', segmentBytes: limits.segmentBytesMin })
  await redis.xgroup('CREATE', 'sealed', 'g', '0')
  await redis
    .pipeline(Array.from({ length: 3_000 }, (_, n) => ['xadd', 'sealed', `${2 * n + 2}-1`, 'f', 'v'.repeat(100)]))
    .exec()
  const raw = RawClient.of(client)
  const reads = vi.spyOn(SegmentReader.prototype, 'read')
  onTestFinished(() => reads.mockRestore())
  await eventually(
    async () => (await raw.query('entryIds', { name: 'sealed', offsets: [77] })) && reads.mock.calls.length > 0,
  )
  expect(await raw.query('entryIds', { name: 'sealed', offsets: [0, 77, 2_999, 3_000] })).toEqual([
    '2-1',
    '156-1',
    '6000-1',
    '',
  ])
  expect(await raw.query('entryOffset', { name: 'sealed', entryId: '156-1' })).toBe(77)
  for (const entryId of ['0-0', '156-2', '9000-0'])
    await expect(raw.query('entryOffset', { name: 'sealed', entryId })).rejects.toMatchObject({ code: 'NotFound' })
  await client.admin.setUser('outsider', { password: token, rights: { observe: true, read: ['other'] } })
  const outsider = RawClient.of(await mesh().client('n1', { user: 'outsider', password: token }))
  for (const what of ['entryIds', 'entryOffset', 'bullmqFailedJobs'] as const)
    await expect(outsider.query(what, { name: 'sealed' })).rejects.toMatchObject({ code: 'Forbidden' })
})

it('The ids of entries are refused for bad offsets, since they are matched by position', async () => {
  await redisOf().xadd('few', '1-0', 'f', 'v')
  const raw = RawClient.of(await root())
  for (const offsets of [[-1, 0], new Array(101).fill(0)])
    await expect(raw.query('entryIds', { name: 'few', offsets })).rejects.toMatchObject({ code: 'Validation' })
})

it('A user who may read only streams finds no entry in a key in memory', async () => {
  await redisOf().eval("redis.call('XADD', 'inMemory', '1-0', 'f', 'v')", 0)
  await (await root()).admin.setUser('streams', { password: token, rights: { read: ['#stream:#'] } })
  const raw = RawClient.of(await mesh().client('n1', { user: 'streams', password: token }))
  for (const what of ['redisKey', 'entryOffset'] as const)
    await expect(raw.query(what, { name: 'inMemory', entryId: '1-0' })).rejects.toMatchObject({ code: 'Forbidden' })
})

it('A full page of failed jobs may have very long ids', async () => {
  await redisOf().zadd(
    'bull:long:failed',
    ...Array.from({ length: 500 }, (_, n) => [n, `${n}`.padEnd(8_000, 'x')]).flat(),
  )
  const { jobs } = await RawClient.of(await root()).query('bullmqFailedJobs', { name: 'bull:long', max: 500 })
  expect(jobs).toHaveLength(500)
})

it.each([0, 3])(
  'A key of database %i is found by each of its beginnings, and by its name in the cluster',
  async (db) => {
    const [redis, client] = [redisOf(db), await root()]
    const key = `url${db}:a%20b c..d%4F.`
    await redis.set(key, 1)
    const [name] = await allNames(client, `url${db}:`)
    for (let length = 5; length <= key.length; length++)
      expect([length, await allNames(client, key.slice(0, length))]).toEqual([length, [name]])
    expect([await allNames(client, name!), await allNames(client, `url${db}:a%21`)]).toEqual([[name], []])
  },
)
