/** The features of Redis's protocol, with ioredis. */
import { deepEqual, equal } from 'node:assert/strict'
import { Redis } from 'ioredis'
import { inGroups } from '../in-groups.ts'
import { startPeer } from '../protocols/servers.ts'
import {
  BODY,
  beside,
  type Feature,
  forEach,
  type Interface,
  listOf,
  rowsWith,
  scattered,
  TEXT,
  textOf,
} from './feature.ts'
import { calls } from './scope.ts'

type Command = (string | number)[]

const PIPELINE = 500
const KEYS = beside(1_000, 100_000, 'keys')
const MEMBERS = beside(1_000, 100_000, 'members')

const on = rowsWith(async ({ address, defer }) => {
  const open = () => {
    // A command reports a lost connection.
    const connection = new Redis(`redis://${address}`, { retryStrategy: () => null }).on('error', () => {})
    defer(() => connection.disconnect())
    return connection
  }
  const client = open()
  defer(() => client.flushall())
  const send = async (commands: Command[]) =>
    (await client.pipeline(commands).exec())!.map(([error, reply]) => {
      if (error) throw error
      return reply
    })
  return {
    client,
    open,
    send,
    async load(count: number, commandOf: (i: number) => Command) {
      for (let at = 0; at < count; at += PIPELINE)
        await send(listOf(Math.min(PIPELINE, count - at), (i) => commandOf(at + i)))
    },
  }
})

/** A row that loads its input with `loadOf`, and then sends pipelines. `callOf` returns a command with its reply. */
function pipelined(
  name: string,
  input: Feature[1],
  loadOf: (i: number) => Command,
  callOf: (i: number, size: number) => [Command, unknown],
): Feature {
  return [
    `pipelined ${name}`,
    input,
    on(async ({ send, load, size }) => {
      await load(size, loadOf)
      let next = 0
      return async () => {
        const batch = listOf(PIPELINE, () => callOf(next++, size))
        deepEqual(
          await send(batch.map(([command]) => command)),
          batch.map(([, reply]) => reply),
        )
        return PIPELINE
      }
    }),
  ]
}

/** A row that finds ten keys by their prefix. */
function findKeys(name: string, find: (client: Redis, pattern: string) => Promise<string[]>): Feature {
  return [
    `${name} with a prefix`,
    KEYS,
    on(async ({ client, load, size }) => {
      await load(size, setKey)
      await load(10, (i) => ['set', `user:${i}`, TEXT])
      return calls(1, async () => equal(new Set(await find(client, 'user:*')).size, 10))
    }),
  ]
}

/** A row in which workers wait for what one client adds, one at a time. */
function blocked(
  name: string,
  setup: Command[],
  add: (client: Redis) => Promise<unknown>,
  take: (worker: Redis, i: number) => Promise<unknown>,
): Feature {
  return [
    name,
    beside(2, 200, 'waiting workers'),
    on(async ({ client, open, send, size, background, arrived, delivered }) => {
      await send(setup)
      for (const [i, worker] of listOf(size, open).entries()) {
        await worker.ping()
        background(async () => {
          for (;;) arrived(await take(worker, i), TEXT)
        })
      }
      return delivered(1, () => add(client))
    }),
  ]
}

const setKey = (i: number): Command => ['set', `key:${i}`, TEXT]
const addMember = (i: number): Command => ['zadd', 'sorted', i, i]
const FIELDS = Object.fromEntries(listOf(20, (i) => [`field${i}`, `value${i}`]))
const SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])"

const features: Feature[] = [
  pipelined('SET', KEYS, setKey, (i, size) => [setKey(scattered(i, size)), 'OK']),
  pipelined('GET', KEYS, setKey, (i, size) => [['get', `key:${scattered(i, size)}`], TEXT]),
  pipelined('INCR', KEYS, setKey, (i) => [['incr', `counter:${i % PIPELINE}`], Math.floor(i / PIPELINE) + 1]),
  pipelined('EXPIRE', KEYS, setKey, (i, size) => [['expire', `key:${scattered(i, size)}`, 3_600], 1]),
  pipelined(
    'HGETALL',
    beside(200, 20_000, 'hashes'),
    (i) => ['hset', `hash:${i}`, ...Object.entries(FIELDS).flat()],
    (i, size) => [['hgetall', `hash:${scattered(i, size)}`], FIELDS],
  ),
  pipelined(
    'HSET',
    MEMBERS,
    (i) => ['hset', 'hash', i, TEXT],
    (i, size) => [['hset', 'hash', scattered(i, size), TEXT], 0],
  ),
  pipelined(
    'SADD',
    MEMBERS,
    (i) => ['sadd', 'set', `old${i}`],
    (i) => [['sadd', 'set', `new${i}`], 1],
  ),
  pipelined('ZADD', MEMBERS, addMember, (i, size) => [['zadd', 'sorted', -i, scattered(i, size)], 0]),
  pipelined('ZRANGE', MEMBERS, addMember, (i, size) => [
    ['zrange', 'sorted', scattered(i, size), scattered(i, size)],
    [`${scattered(i, size)}`],
  ]),
  pipelined(
    'LPUSH',
    MEMBERS,
    () => ['lpush', 'list', TEXT],
    (i, size) => [['lpush', 'list', TEXT], size + i + 1],
  ),
  pipelined(
    'LRANGE',
    MEMBERS,
    () => ['lpush', 'list', TEXT],
    () => [
      ['lrange', 'list', 0, 1],
      [TEXT, TEXT],
    ],
  ),
  pipelined(
    'XADD',
    MEMBERS,
    (i) => ['xadd', 'stream', `1-${i}`, 'data', TEXT],
    (i) => [['xadd', 'stream', `2-${i}`, 'data', TEXT], `2-${i}`],
  ),
  pipelined('EVAL', KEYS, setKey, (i, size) => [['eval', SCRIPT, 1, `key:${scattered(i, size)}`, i], `${i}`]),
  [
    'SET and GET',
    BODY,
    on(({ send, size }) => {
      const text = textOf(size)
      return calls(10, async (i) =>
        deepEqual(
          await send([
            ['set', i % 100, text],
            ['get', i % 100],
          ]),
          ['OK', text],
        ),
      )
    }),
  ],
  [
    'MULTI',
    forEach(2, 200, 'commands'),
    on(({ client, size }) => {
      const commands = listOf(size, (i) => ['incr', `counter:${i}`])
      return calls(1, async (i) => deepEqual((await client.multi(commands).exec())!.at(-1), [null, i + 1]))
    }),
  ],
  findKeys('KEYS', (client, pattern) => client.keys(pattern)),
  findKeys('a whole SCAN', async (client, match) =>
    (await client.scanStream({ match, count: 1_000 }).toArray()).flat(),
  ),
  [
    'PUBLISH',
    forEach(2, 200, 'subscribers'),
    on(async ({ client, open, size, arrived, delivered }) => {
      await inGroups(size, () =>
        open()
          .on('message', (_, text) => arrived(text, TEXT))
          .subscribe('channel'),
      )
      return delivered(20, () => client.publish('channel', TEXT), size)
    }),
  ],
  [
    'PUBLISH',
    beside(10, 1_000, 'patterns'),
    on(async ({ client, open, size, arrived, delivered }) => {
      const subscribers = listOf(10, () => open().on('pmessage', (_, __, text) => arrived(text, TEXT)))
      await inGroups(size, (i) => subscribers[i % 10]!.psubscribe(`room:${i}:*`))
      return delivered(100, (i) => client.publish(`room:${i % size}:${i}`, TEXT))
    }),
  ],
  blocked(
    'LPUSH and BRPOP',
    [],
    (client) => client.lpush('list', TEXT),
    async (worker) => (await worker.brpop('urgent', 'list', 0))?.[1],
  ),
  blocked(
    'XADD, XREADGROUP and XACK',
    [['xgroup', 'CREATE', 'stream', 'group', '$', 'MKSTREAM']],
    (client) => client.xadd('stream', '*', 'data', TEXT),
    async (worker, i) => {
      const reply = await worker.xreadgroup('GROUP', 'group', `${i}`, 'COUNT', 1, 'BLOCK', 0, 'STREAMS', 'stream', '>')
      const [id, fields] = (reply as [string, [string, string[]][]][])[0]![1][0]!
      equal(await worker.xack('stream', 'group', id), 1)
      return fields[1]
    },
  ),
  [
    'a list for each reply',
    KEYS,
    on(async ({ client, load, size }) => {
      await load(size, setKey)
      return calls(1, async (i) => {
        await client.lpush(`reply:${i}`, TEXT)
        await client.expire(`reply:${i}`, 60)
        equal((await client.brpop(`reply:${i}`, 1))?.[1], TEXT)
      })
    }),
  ],
]

export const redis: Interface = {
  name: 'Redis',
  kind: 'redis',
  features,
  peer: { name: 'redis', start: startPeer, prepareOf: ([, , prepare]) => prepare },
}
