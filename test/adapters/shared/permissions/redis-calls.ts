/** The Redis commands in the table of permissions. */
import { type Calls, listed, type Names, queue, type Run, type Setup, stream, target } from './scene.ts'

const value: Setup = ({ redis }, { object }) => redis.set(object, 1)
const hash: Setup = ({ redis }, { object }) => redis.hset(object, 'f', 1)
const list: Setup = ({ redis }, { object }) => redis.rpush(object, 'x')
const FUTURE_S = Math.floor(Date.now() / 1000) + 3600

function argumentsOf(line: string, names: Names): [string, ...string[]] {
  const given: Record<string, string> = { KEY: names.object, TARGET: names.target, CHANNEL: names.topic }
  return line.split(' ').map((word) => given[word] ?? word) as [string]
}

/** For each call in the table: what exists, and the command. The call is the command's name unless it is given. */
const lines: readonly (readonly [setups: readonly Setup[], line: string, call?: string])[] = [
  ...['GET KEY', 'MGET KEY', 'TTL KEY', 'PTTL KEY', 'EXPIRETIME KEY', 'PEXPIRETIME KEY', 'EXISTS KEY', 'TYPE KEY'].map(
    (line) => [[value], line] as const,
  ),
  ...[
    'SET KEY 2',
    'SETEX KEY 99 2',
    'PSETEX KEY 99000 2',
    'SETNX KEY 2',
    'GETDEL KEY',
    'INCR KEY',
    'INCRBY KEY 2',
    'DECR KEY',
    'DECRBY KEY 2',
  ].map((line) => [[value], line] as const),
  ...[
    'DEL KEY',
    'UNLINK KEY',
    'EXPIRE KEY 99',
    'PEXPIRE KEY 99000',
    `EXPIREAT KEY ${FUTURE_S}`,
    `PEXPIREAT KEY ${FUTURE_S}000`,
    'PERSIST KEY',
  ].map((line) => [[value], line] as const),
  ...[
    'HGET KEY f',
    'HMGET KEY f',
    'HEXISTS KEY f',
    'HGETALL KEY',
    'HSET KEY f 2',
    'HMSET KEY f 2',
    'HDEL KEY other',
    'HINCRBY KEY f 1',
  ].map((line) => [[hash], line] as const),
  ...[
    'LLEN KEY',
    'LRANGE KEY 0 -1',
    'LINDEX KEY 0',
    'LPOP KEY',
    'RPOP KEY',
    'BLPOP KEY 1',
    'BRPOP KEY 1',
    'LREM KEY 0 x',
    'RPUSH KEY y',
  ].map((line) => [[list], line] as const),
  ...[
    'LMOVE KEY TARGET LEFT RIGHT',
    'BLMOVE KEY TARGET LEFT RIGHT 1',
    'RPOPLPUSH KEY TARGET',
    'BRPOPLPUSH KEY TARGET 1',
  ].map((line) => [[list, target], line] as const),
  ...[
    'XLEN KEY',
    'XRANGE KEY - +',
    'XREVRANGE KEY + -',
    'XREAD STREAMS KEY 0',
    'XINFO STREAM KEY',
    'XPENDING KEY g',
    'XREADGROUP GROUP g c STREAMS KEY >',
    'XACK KEY g 1-1',
    'XCLAIM KEY g d 0 1-1',
    'XAUTOCLAIM KEY g d 0 0',
    'XADD KEY * f v',
    'XTRIM KEY MAXLEN 0',
    'XDEL KEY 1-1',
  ].map((line) => [[stream], line] as const),
  [[], 'LPUSH KEY y'],
  [[], 'PUBLISH CHANNEL x'],
  [[], 'SPUBLISH CHANNEL x'],
  [[value], 'SET KEY 2 GET', 'SET with GET'],
  [[queue], 'DEL KEY', 'DEL of a list'],
  [[stream], 'DEL KEY', 'DEL of a stream'],
  [[list], 'EXPIRE KEY 99', 'EXPIRE of a list'],
  [[stream], 'EXPIRE KEY 99', 'EXPIRE of a stream'],
  [[stream], 'XADD KEY MAXLEN 0 * f v', 'XADD with MAXLEN'],
  [[], 'XADD KEY * f v', 'XADD that creates the stream'],
  [[stream], 'XGROUP CREATE KEY new 0', 'XGROUP CREATE'],
  [[], 'XGROUP CREATE KEY new 0 MKSTREAM', 'XGROUP CREATE that creates the stream'],
  [[stream], 'XGROUP CREATECONSUMER KEY g d', 'XGROUP CREATECONSUMER'],
  [[stream], 'XGROUP DELCONSUMER KEY g c', 'XGROUP DELCONSUMER'],
  [[stream], 'XGROUP SETID KEY g 0', "XGROUP SETID of another user's group"],
  [[stream], 'XGROUP DESTROY KEY g', "XGROUP DESTROY of another user's group"],
  [[stream], 'XCLAIM KEY g d 0 1-1 LASTID 5-0', "XCLAIM with LASTID in another user's group"],
]

/** A subscriber and a watcher need a connection of their own. */
function alone(line: string): Run {
  return async ({ newRedis }, names) => {
    const redis = newRedis()
    const [command, ...args] = argumentsOf(line, names)
    await redis.call(command.toLowerCase(), ...args).finally(() => redis.disconnect())
  }
}

function ownGroup(line: string): Run {
  return async ({ redis }, names) => {
    await redis.xgroup('CREATE', names.object, 'own', 0)
    await redis.call(...argumentsOf(line, names))
  }
}

export const redisCalls: Calls = {
  ...Object.fromEntries(
    lines.map(([setups, line, call = line.split(' ')[0]!]): [string, Calls[string]] => [
      call,
      [setups, ({ redis }, names) => redis.call(...argumentsOf(line, names))],
    ]),
  ),
  'XGROUP SETID': [[stream], ownGroup('XGROUP SETID KEY own $')],
  'XGROUP DESTROY': [[stream], ownGroup('XGROUP DESTROY KEY own')],
  WATCH: [[value], alone('WATCH KEY')],
  SUBSCRIBE: [[], alone('SUBSCRIBE CHANNEL')],
  SSUBSCRIBE: [[], alone('SSUBSCRIBE CHANNEL')],
  SCAN: [
    [value],
    async ({ redis }, { object }) => listed(await redis.scan(0, 'MATCH', object, 'COUNT', 10_000), object),
  ],
}

/** The same commands after MULTI. Such a call rejects with the error of the queued command, or else with that of EXEC. */
export const queuedRedisCalls: Calls = Object.fromEntries(
  lines.map(([setups, line, call = line.split(' ')[0]!]): [string, Calls[string]] => [
    call,
    [
      setups,
      async ({ redis }, names) => {
        const replies = await redis
          .multi()
          .call(...argumentsOf(line, names))
          .exec()
          .catch((error) => {
            // Only EXEC can decide what depends on the key's type, or on options.
            if (!error.previousErrors?.length && !/ |^(DEL|UNLINK|P?EXPIRE(AT)?|PERSIST)$/.test(call))
              throw new Error('the command was queued')
            throw error.previousErrors?.[0] ?? error
          })
        if (replies![0]![0] !== null) throw replies![0]![0]
      },
    ],
  ]),
)
