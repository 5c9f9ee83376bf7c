/** For the tests of `meshmq migrate`: random keys of all types, and a dump that shares no code with the command. */
import { Redis, type RedisOptions } from 'ioredis'
import { expect } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { fc } from '../support/property.ts'
import { runCli } from './run-cli.ts'

type Request = [string, ...(string | number | Buffer)[]]

export const urlOf = ({ options }: Redis) => `redis://127.0.0.1:${options.port}`
export const numbered = (count: number, prefix = '') => Array.from({ length: count }, (_, i) => `${prefix}${i}`)

export function clientAt(port: number, options: RedisOptions = {}): Redis {
  const redis = new Redis({ host: '127.0.0.1', port, protocol: 2, ...options } as never).on('error', () => {})
  closeAfterTest({ close: async () => redis.disconnect() })
  return redis
}

export async function migrate(from: Redis | string, to: Redis | string, ...flags: string[]) {
  const urls = [from, to].map((side) => (typeof side === 'string' ? side : urlOf(side)))
  const result = await runCli(['migrate', ...urls, ...flags])
  return { ...result, report: flags.includes('--json') && result.stdout !== '' ? JSON.parse(result.stdout) : undefined }
}

/** Sends the commands in one pipeline. A command that is a string is split at its spaces. */
export async function send(redis: Redis, ...requests: (Request | string)[]): Promise<void> {
  const split = requests.map((each) => (typeof each === 'string' ? (each.split(' ') as Request) : each))
  await Promise.all(split.map(([command, ...args]) => redis.call(command, args)))
}

/** Expects both the dry run and the copy with `--replace` to refuse, and to leave the keys of `destination` as they are. */
export async function expectRefusal(
  destination: Redis,
  error: RegExp,
  ...[from, to, ...flags]: Parameters<typeof migrate>
): Promise<void> {
  const before = await dump(destination, false)
  expect(before).not.toEqual({})
  for (const more of [['--dry-run'], []]) {
    const result = await migrate(from, to, '--replace', ...flags, ...more)
    expect(result, more.join()).toMatchObject({ code: 1, stderr: expect.stringMatching(error) })
    expect(await dump(destination, false)).toEqual(before)
  }
}

const HOUR_MS = 3_600_000
const hours = (ms: number) => (ms < 0 ? ms : Math.round(ms / HOUR_MS))
/** Any reply. Each use knows its shape. */
// biome-ignore lint/suspicious/noExplicitAny: the shape depends on the command
type Reply = any
const text = (reply: Reply): Reply =>
  Array.isArray(reply) ? reply.map(text) : Buffer.isBuffer(reply) ? reply.toString('latin1') : reply
const pairs = (list: Reply[]) => list.flatMap((name, i) => (i % 2 === 0 ? [[name, list[i + 1]]] : []))

/** Everything that a migration must keep, by database and key. Times are rounded to hours. */
export async function dump(redis: Redis, hasFieldTtls = true): Promise<Record<string, unknown>> {
  const call = async (...[command, ...args]: Request) => text(await redis.callBuffer(command, args))
  const bytes = (name: string) => Buffer.from(name, 'latin1')
  const groupOf = async (key: Buffer, { name, 'last-delivered-id': lastId }: Reply) => ({
    name,
    lastId,
    consumers: (await call('XINFO', 'CONSUMERS', key, bytes(name))).map((each: Reply) => each[1]),
    pending: (await call('XPENDING', key, bytes(name), '-', '+', 1e6)).map((each: Reply) =>
      each.with(2, hours(each[2])),
    ),
  })
  const readers: Record<string, (key: Buffer) => Promise<unknown>> = {
    string: (key) => call('GET', key),
    list: (key) => call('LRANGE', key, 0, -1),
    set: async (key) => (await call('SMEMBERS', key)).sort(),
    zset: async (key) =>
      pairs(await call('ZRANGE', key, 0, -1, 'WITHSCORES')).map(([name, score]) => [name, Number(score) || score]),
    async hash(key) {
      const fields = pairs(text(await redis.callBuffer('HGETALL', key))).sort()
      const names = fields.map(([name]) => bytes(name))
      return [fields, hasFieldTtls && (await call('HPTTL', key, 'FIELDS', names.length, ...names)).map(hours)]
    },
    stream: async (key) => ({
      entries: await call('XRANGE', key, '-', '+'),
      lastId: Object.fromEntries(pairs(await call('XINFO', 'STREAM', key)))['last-generated-id'],
      groups: await Promise.all(
        (await call('XINFO', 'GROUPS', key)).map((group: Reply) => groupOf(key, Object.fromEntries(pairs(group)))),
      ),
    }),
  }
  const keys: Record<string, unknown> = {}
  for (const database of [15, 3, 0]) {
    await redis.select(database)
    await Promise.all(
      (await redis.keysBuffer('*')).map(async (key) => {
        const type = await call('TYPE', key)
        keys[`${database} ${text(key)}`] = [type, hours(await call('PTTL', key)), await readers[type]!(key)]
      }),
    )
  }
  return keys
}

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 12 }).map((each) => Buffer.from(each)),
  fc.constantFrom('', '1', '0', 'a.b', '*', '__proto__', '%41', 'ü').map((each) => Buffer.from(each)),
)
const value = fc.oneof({ weight: 9, arbitrary: bytes }, { weight: 1, arbitrary: fc.constant(Buffer.alloc(3000, 255)) })
/** A few random items, and sometimes enough numbered ones for several pages. */
const items = fc
  .tuple(fc.array(value, { minLength: 1, maxLength: 6 }), fc.constantFrom(0, 0, 3, 99, 250))
  .map(([random, more]) => [...random, ...numbered(more).map((each) => Buffer.from(each))])
const score = fc.oneof(fc.double({ noNaN: true, min: 1e-300, max: 1e300 }), fc.constantFrom('inf', '-inf', -0.1, 0, 7))
const group = fc.record({
  name: bytes,
  consumer: bytes,
  read: fc.nat(260),
  deliveries: fc.nat(9),
  idleHours: fc.nat(3),
})

function contents(hasFieldTtls: boolean): fc.Arbitrary<(key: Buffer) => Request[]> {
  const of = <Drawn>(arbitrary: fc.Arbitrary<Drawn>, write: (key: Buffer, drawn: Drawn) => Request[]) =>
    arbitrary.map((drawn) => (key: Buffer) => write(key, drawn))
  const groups = fc.uniqueArray(group, { maxLength: 2, selector: ({ name }) => text(name) })
  return fc.oneof(
    of(value, (key, each) => [['SET', key, each]]),
    of(fc.tuple(fc.constantFrom('LPUSH', 'RPUSH'), items), (key, [push, each]) => [[push, key, ...each]]),
    of(items, (key, each) => [['LPUSH', key, ...each.map((item) => `{"delivery_tag":"${item.toString('hex')}"}`)]]),
    of(items, (key, each) => [['SADD', key, ...each]]),
    of(fc.tuple(items, score, score), (key, [each, ...scores]) => [
      ['ZADD', key, ...each.flatMap((member, i) => [scores[i % 2]!, member])],
    ]),
    of(fc.tuple(items, value, fc.nat(3)), (key, [fields, content, expiring]) => [
      ['HSET', key, ...fields.flatMap((field) => [field, content])],
      ...fields
        .slice(0, hasFieldTtls ? expiring : 0)
        .map((field, i): Request => ['HPEXPIRE', key, (i + 1) * HOUR_MS, 'FIELDS', 1, field]),
    ]),
    of(fc.constant(0), (key) => [['XGROUP', 'CREATE', key, 'early', 0, 'MKSTREAM']]),
    of(fc.tuple(items, bytes, fc.constantFrom('none', 'first', 'last', 'all'), groups), (key, drawn) => {
      const [each, field, deleted, groups] = drawn
      const ids = each.map((_, i) => `${1 + (i >> 1)}-${i}`)
      const gone = { none: [], first: ids.slice(0, 1), last: ids.slice(-1), all: ids }[deleted]
      return [
        ...each.map((item, i): Request => ['XADD', key, ids[i]!, field, item, '0', i]),
        ...gone.map((id): Request => ['XDEL', key, id]),
        ...groups.flatMap(({ name, consumer, read, deliveries, idleHours }): Request[] => [
          ['XGROUP', 'CREATE', key, name, 0],
          ['XGROUP', 'CREATECONSUMER', key, name, 'idle'],
          ['XREADGROUP', 'GROUP', name, 'reader', 'COUNT', read, 'STREAMS', key, '>'],
          ['XCLAIM', key, name, consumer, 0, '1-1', 'IDLE', idleHours * HOUR_MS, 'RETRYCOUNT', deliveries],
        ]),
      ]
    }),
  )
}

/**
 * Fills `home` with random keys, copies them to `away`, and then back over other keys. All three states must be equal.
 */
export async function checkRoundTrips(home: Redis, away: Redis, numRuns: number, hasFieldTtls = true): Promise<void> {
  const name = fc.oneof(
    bytes,
    fc
      .constantFrom('b:q:id', 'b:q:wait', 'b:q:events', 'rq:results:1', 'n'.repeat(300), 'huey.redis.x', 'db3.a')
      .map(Buffer.from),
  )
  const key = fc.record({
    database: fc.constantFrom(0, 3, 15),
    name,
    ttlHours: fc.nat(2),
    write: contents(hasFieldTtls),
  })
  const keys = fc.uniqueArray(key, {
    minLength: 20,
    maxLength: 40,
    selector: (each) => each.database + text(each.name),
  })
  const property = fc.property(keys, async (drawn) => {
    await Promise.all([home.flushall(), away.flushall()])
    for (const { database, name, ttlHours, write } of drawn) {
      await home.select(database)
      await send(home, ...write(name))
      if (ttlHours > 0) await home.pexpire(name, ttlHours * HOUR_MS)
    }
    const original = await dump(home, hasFieldTtls)
    expect(Object.keys(original)).toHaveLength(drawn.length)
    expect(await migrate(home, away)).toMatchObject({ code: 0, stderr: '' })
    expect(await dump(home, hasFieldTtls)).toEqual(original)
    expect(await dump(away, hasFieldTtls)).toEqual(original)
    await home.set('stale', 1)
    expect(await migrate(away, home, '--replace')).toMatchObject({ code: 0, stderr: '' })
    expect(await dump(home, hasFieldTtls)).toEqual(original)
  })
  await fc.assert(property, { numRuns, endOnFailure: true })
}
