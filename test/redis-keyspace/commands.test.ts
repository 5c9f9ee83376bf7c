import { deepStrictEqual, ok } from 'node:assert'
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { Abort, Meter } from '../../node/redis-keyspace/base/meter.ts'
import { Aggregate, ErrorReply, type Reply } from '../../node/redis-keyspace/base/replies.ts'
import { dataCommands, keysOf } from '../../node/redis-keyspace/commands/data.ts'
import { findCommand, keyspaceCommands } from '../../node/redis-keyspace/table.ts'
import { releasesFrom } from '../releases/releases.ts'
import { runs, SEED_OFFSET } from '../support/property.ts'
import { Random } from '../support/random.ts'
import { drawCommand, drawnNames, GROUP_COMMANDS } from './draw.ts'
import { MemoryKeyspace } from './memory-keyspace.ts'
import { roundTrip, stateOf } from './round-trip.ts'

const keys = Array.from({ length: 12 }, (_, i) => `k${i}`)
const numbered = (length: number) => Array.from({ length }, (_, i) => `m${i}`)

function attempt(keyspace: MemoryKeyspace, args: readonly string[], isResp3 = false, units = 200_000): Reply | Abort {
  try {
    return keyspace.run(args, isResp3, new Meter(units))
  } catch (problem) {
    if (problem instanceof Abort) return problem
    throw new Error(`${args.join(' ')} has thrown`, { cause: problem })
  }
}

function textOf(reply: Reply): string {
  if (Array.isArray(reply)) return `[${reply.map(textOf).join(' ')}]`
  if (reply instanceof Aggregate) return reply.kind + textOf(reply.items)
  return reply instanceof Object && 'text' in reply ? reply.text : String(reply)
}

/** Runs commands that are separated by semicolons, and returns the text of the last reply. */
function runAll(keyspace: MemoryKeyspace, commands: string, isResp3 = false): string {
  return commands
    .split('; ')
    .map((command) => textOf(keyspace.run(command.split(' '), isResp3)))
    .at(-1)!
}

it.each(releasesFrom('0.5.0'))(
  'keeps the commands of machine version $machineVersion, so that a new command needs a later version',
  ({ release, machineVersion }) => {
    const recorded = readFileSync(new URL(`../releases/${release}/keyspace-commands.txt`, import.meta.url), 'utf8')
    const names = [...keyspaceCommands.keys()].filter((name) => findCommand(name, machineVersion) !== undefined)
    expect(names.sort()).toEqual(recorded.trim().split(/\s+/))
    expect(findCommand('GET', 6)).toBeUndefined()
  },
)

describe('random commands', () => {
  it('are drawn for every row of the table', () => {
    expect(drawnNames.toSorted()).toEqual(Object.keys(dataCommands).sort())
  })

  it('throw nothing foreign, touch only their keys, and change nothing if they fail or are read-only', () => {
    const [random, keyspace, succeeded] = [new Random(SEED_OFFSET + 1), new MemoryKeyspace(), new Set<string>()]
    for (let i = runs(100_000); i > 0; i--) {
      if (i % 500 === 0) keyspace.rows.clear()
      const args = drawCommand(random, { keys, garbage: 0.4, ...(i % 2000 < 300 && { names: GROUP_COMMANDS }) })
      const [command, text] = [dataCommands[args[0]!]!, args.join(' ')]
      const declared = keysOf(command, args)
      ok(
        declared.every((_, number) => command.needs(number, args).length > 0),
        text,
      )
      const values = declared.flatMap((key) => keyspace.rows.get(key)?.value ?? [])
      const before = values.map(stateOf)
      const reply = attempt(keyspace, args, i % 2 === 0)
      deepStrictEqual(values.map(stateOf), before, `${text} has changed a committed value`)
      // SCAN with TYPE looks at the keys that the keyspace has listed.
      ok(args[0] === 'SCAN' || [...keyspace.touched].every((key) => declared.includes(key)), text)
      if (reply instanceof ErrorReply || !command.writes) ok(keyspace.changed.size === 0, text)
      if (!(reply instanceof ErrorReply || reply instanceof Abort)) succeeded.add(args[0]!)
    }
    expect(drawnNames.filter((name) => !succeeded.has(name))).toEqual([])
  })

  it('have the same replies, costs and results on a node that has started from a checkpoint', () => {
    const [random, original, restored] = [new Random(SEED_OFFSET + 2), new MemoryKeyspace(), new MemoryKeyspace()]
    const statesOf = ({ rows }: MemoryKeyspace) => [...rows].map(([key, { value }]) => [key, stateOf(value)])
    for (let round = runs(200); round > 0; round--) {
      const names = random.shuffled(numbered(200)).map((name) => random.pick(['', '1', 'a', 'b']) + name.slice(1))
      const pairs = names.map((name) => `${random.below(4)} ${name}`).join(' ')
      runAll(original, `DEL k2 k3 k4; SADD k2 ${pairs}; ZADD k3 ${pairs}; LPUSH k4 ${pairs}`)
      restored.rows = new Map([...original.rows].map(([key, row]) => [key, { ...row, value: roundTrip(row.value) }]))
      for (let i = 0; i < 250; i++) {
        const args = drawCommand(random, {
          keys,
          nowMs: original.nowMs,
          ttlSeconds: [1, 5],
          ...(i % 4 === 0 && { names: GROUP_COMMANDS }),
        })
        const [first, second] = [original, restored].map((keyspace) => {
          keyspace.nowMs += 10
          return [args, attempt(keyspace, args), keyspace.meter.used]
        })
        deepStrictEqual(second, first)
      }
      deepStrictEqual(statesOf(restored), statesOf(original))
    }
  })
})

it.each([
  ['SET k a EX 9; SET k b KEEPTTL; APPEND k c; TTL k', '9'],
  ['SET k a PXAT 1; EXISTS k', '0'],
  ['SET k a EX 3153600000; RENAME k n; TTL n', '3153600000'],
  ['SET k a; EXPIRE k 9223372036854775807', "ERR invalid expire time in 'expire' command"],
  ['SET k 9223372036854775806; INCR k', '9223372036854775807'],
  ['INCRBYFLOAT k 0.1; INCRBYFLOAT k 2e-1', '0.3'],
  ['BITFIELD k SET i5 3 -2 OVERFLOW SAT INCRBY i5 3 99 OVERFLOW FAIL INCRBY i5 3 1 GET u8 0', '[0 15 null 15]'],
  ['HSET k b 1 a 2 b 3; HGETALL k', 'map[b 3 a 2]'],
  ['HSET k a 1 b 1; HEXPIRE k 9 FIELDS 2 a b; HINCRBY k a 1; HSET k b 2; HTTL k FIELDS 3 a b c', '[9 -1 -2]'],
  [
    'HSETEX k EX 9 FIELDS 2 a 1 b 1; HSETEX k KEEPTTL FIELDS 1 a 2; HGETEX k PERSIST FIELDS 1 b; HTTL k FIELDS 2 a b',
    '[9 -1]',
  ],
  ['HSETEX k FIELDS 1 a 1; HSETEX k FNX FIELDS 2 a 2 b 2; HGETDEL k FIELDS 3 a a b', '[1 null null]'],
  ['SET a ab; SET b c; SET k x EX 9; BITOP XOR k a b; BITOP NOT k k; BITFIELD k GET u16 0', '[64925]'],
  ['PFADD k a b c; GET k', 'HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80`\xf3\x80P\xb1\x84K\xfb\x80BZ'],
  ['PFADD k a b; PFADD n b c; PFMERGE k n; PFCOUNT k', '3'],
  ['PFADD k a; APPEND k x; PFADD k b', 'INVALIDOBJ Corrupted HLL object detected'],
  ['SADD k 10 -3 2 1; SMEMBERS k', 'set[-3 1 2 10]'],
  [
    'ZADD k 1e18 a 1e30 b 0.00001234 c -inf d .1 e; ZMSCORE k a b c d e',
    '[1000000000000000000 1e+30 1.234e-5 -inf 0.1]',
  ],
  ['ZADD k 1 a 2 b 3 c 4 d; ZRANGE k (4 -1e400 BYSCORE REV LIMIT 1 5', '[b a]'],
  ['ZADD k 2 a 3 b; SADD s a; ZUNION 2 k s WEIGHTS 1 5 WITHSCORES', '[b 3 a 7]'],
  ['RPUSH k a b a c a; LREM k -2 a; LINSERT k AFTER a x; RPOPLPUSH k k; LRANGE k 0 -1', '[c a x b]'],
  ['XADD k * a 1; XADD k MAXLEN ~ 1 * a 2; XRANGE k - +', '[[1800000000000-1 [a 2]]]'],
  [
    'XREAD COUNT 1 STREAMS k',
    "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.",
  ],
])('%s replies %s', (commands, reply) => {
  expect(runAll(new MemoryKeyspace(), commands)).toBe(reply)
})

it.each([
  ['SET k GET', 'k: write'],
  ['SET k v get', 'k: read,write'],
  ['ZADD k XX INCR 1 a', 'k: read,write'],
  ['MSET a 1 b 2', 'a: write; b: write'],
  ['RENAME a b', 'a: read,write; b: write'],
  ['BRPOPLPUSH a b 0', 'a: read; b: write'],
  ['ZUNIONSTORE a 1 b WEIGHTS 2', 'a: write; b: read'],
  ['BITOP OR a b c', 'a: write; b: read; c: read'],
  ['XADD k * MAXLEN 1', 'k: write'],
  ['XADD k NOMKSTREAM MAXLEN 1 * a 1', 'k: write,configure'],
  ['XREADGROUP GROUP STREAMS c STREAMS k >', 'k: read'],
])('%s needs %s', (text, needs) => {
  const args = text.split(' ')
  const command = dataCommands[args[0]!]!
  expect(
    keysOf(command, args)
      .map((key, i) => `${key}: ${command.needs(i, args)}`)
      .join('; '),
  ).toBe(needs)
})

describe('with a key of each type', () => {
  const filled = new MemoryKeyspace()
  const names = numbered(2000)
  const pairs = names.map((name) => `1 ${name}`).join(' ')
  runAll(
    filled,
    `SET v ${'a'.repeat(50_000)}; HSET h ${names.join(' 1 ')} 1; SADD s ${names.join(' ')}; ZADD z ${pairs}`,
  )
  runAll(filled, `RPUSH l ${pairs}; SADD long ${'a'.repeat(9000)}`)
  runAll(filled, `PFADD sparse a; PFADD dense ${names.join(' ')}`)
  for (let i = 0; i < 10_010; i++) filled.call(['XADD', 'x', '*', 'a', '1'], false, false)
  const copy = () => Object.assign(new MemoryKeyspace(), { rows: new Map(filled.rows) })
  const each = (commands: string) => it.each(commands.split(/;\s+/))

  each(`SADD s m1; SREM s no; HDEL h no; HSETNX h m1 2; ZADD z 1 m1; ZADD none XX 1 a; ZREMRANGEBYSCORE z 5 6; SPOP s 0;
    LREM l 0 no; LTRIM l 0 -1; LPOP none; XTRIM x MINID 0; XDEL x 1; PERSIST v; SETBIT v 0 0; HEXPIRE h 9 XX FIELDS 1 m1;
    PFADD sparse a; PFADD dense m1; PFCOUNT dense; HGETEX h PERSIST FIELDS 1 m1; HGETDEL h FIELDS 1 no; HSETEX h FNX FIELDS 1 m1 2`)(
    '%s does not count as a change for WATCH',
    (command) => {
      const keyspace = copy()
      expect(runAll(keyspace, command)).not.toMatch(/^ERR/)
      expect(keyspace.changed.size).toBe(0)
    },
  )

  each('SET v 1; SET v 1 NX; LLEN l; XLEN x; TYPE l; EXISTS l; TTL l; EXPIRE l 9; DEL l; MGET l; LTRIM l 0 -1')(
    '%s needs no content, and so converts no key',
    (command) => {
      const keyspace = copy()
      expect(runAll(keyspace, command)).not.toMatch(/^ERR/)
      expect(keyspace.loaded.size).toBe(0)
    },
  )

  each(`SRANDMEMBER s -9223372036854775807; SSCAN long 0 MATCH *aaaaaaaab; SINTERCARD 2 s s; ZUNIONSTORE n 1 z; HKEYS h;
    SMEMBERS s; ZRANGE z 0 -1; ZPOPMIN z 999; LPOS l no; LTRIM l 0 0; XRANGE x - +; XTRIM x MAXLEN 0; BITCOUNT v; APPEND v a;
    BITOP NOT n v; PFADD sparse b; PFCOUNT dense; PFMERGE n dense`)('%s is charged for its work', (command) => {
    expect(attempt(copy(), command.split(' '), false, 10_000)).toBeInstanceOf(Abort)
  })

  each('HSET h a 1; LREM l -1 m1998; LPOP l; ZCOUNT z 0 9; ZRANGEBYSCORE z 0 9 LIMIT 1500 1; XREVRANGE x + - COUNT 1')(
    '%s is not charged for the size of its key',
    (command) => {
      const keyspace = copy()
      expect(runAll(keyspace, command)).not.toMatch(/^ERR/)
      expect(keyspace.meter.used).toBeLessThan(1000)
    },
  )

  each('SETRANGE v 16760832 a; SETRANGE v 9223372036854775807 a; SETBIT v 4294967295 1')(
    '%s names the limit of a string',
    (command) => {
      expect(attempt(copy(), command.split(' '))).toMatchObject({ message: expect.stringContaining('16760832 bytes') })
    },
  )

  it('trimming with ~ removes a bounded number of entries', () => {
    const counts = ['~ 0', '~ 0 LIMIT 3', '~ 0 LIMIT 0', '0'].map((rest) => runAll(copy(), `XTRIM x MAXLEN ${rest}`))
    expect(counts).toEqual(['10000', '3', '10010', '10010'])
  })

  it('one command can count or merge the small HyperLogLogs of every minute of a week', () => {
    const [keyspace, minutes] = [copy(), numbered(7 * 24 * 60)]
    for (const key of minutes.slice(60)) keyspace.rows.set(key, filled.rows.get('sparse')!)
    const sources = minutes.join(' ')
    expect(runAll(keyspace, `PFCOUNT ${sources}`)).toBe('1')
    expect(runAll(keyspace, `PFMERGE week ${sources}; PFCOUNT week`)).toBe('1')
  })

  it('a dense HyperLogLog has the count that Redis gives', () => {
    expect([runAll(copy(), 'STRLEN dense'), runAll(copy(), 'PFCOUNT dense')]).toEqual(['12304', '2008'])
  })

  it('a random pick with a positive count has no duplicates', () => {
    expect(new Set(copy().run(['SRANDMEMBER', 's', '1999']) as string[]).size).toBe(1999)
  })

  it.each([
    ['HSCAN', 'HDEL', 'h'],
    ['SSCAN', 'SREM', 's'],
    ['ZSCAN', 'ZREM', 'z'],
  ])('%s returns each member once, while %s removes some that it has returned', (scan, remove, key) => {
    const [keyspace, found] = [copy(), [] as string[]]
    for (let cursor = '0', pages = 0; (pages === 0 || cursor !== '0') && pages < 999; pages++) {
      const [next, items] = keyspace.run([scan, key, cursor, 'COUNT', '30']) as [string, string[]]
      expect(items.length).toBeLessThanOrEqual(60)
      found.push(...items.filter((item) => item !== '1'))
      keyspace.run([remove, key, items[0]!])
      cursor = next
    }
    expect(found.sort()).toEqual(names.toSorted())
  })
})

it.each([
  ['HSCAN', (name: string) => `HSET k ${name} 1`],
  ['SSCAN', (name: string) => `SADD k ${name}`],
  ['ZSCAN', (name: string) => `ZADD k 1 ${name}`],
])('%s ignores COUNT for a small collection only while all of its strings are short', (scan, add) => {
  const keyspace = new MemoryKeyspace()
  for (const name of numbered(100)) runAll(keyspace, add(name.padEnd(64, 'x')))
  expect(runAll(keyspace, `${scan} k 0 COUNT 5`)).toMatch(/^\[0 /)
  runAll(keyspace, add('x'.repeat(65)))
  expect(runAll(keyspace, `${scan} k 0 COUNT 5`)).toMatch(/^\[[1-9]/)
})

it('ZADD does not search its repeated options for each member', () => {
  const members = numbered(500)
  const args = ['ZADD', 'z', ...Array(500).fill('CH'), ...members.flatMap((member) => ['1', member])]
  const { includes } = Array.prototype
  let searched = 0
  Array.prototype.includes = function (value) {
    searched += this.length
    return includes.call(this, value)
  }
  try {
    expect(attempt(new MemoryKeyspace(), args)).toBe(members.length)
  } finally {
    Array.prototype.includes = includes
  }
  expect(searched).toBeGreaterThan(0)
  expect(searched).toBeLessThan(20 * args.length)
})
