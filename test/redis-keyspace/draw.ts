/** Draws random commands for every row of `dataCommands`. Arguments are Latin-1 strings. */
import type { Random } from '../support/random.ts'

export interface DrawOptions {
  /** Each type prefers its own share of the keys, so that most commands succeed. Twelve keys give each type two. */
  readonly keys: readonly string[]
  /** The commands to draw from. By default all, and more often those that add elements. */
  readonly names?: readonly string[]
  /** The Unix time that absolute expiries are based on. */
  readonly nowMs?: number
  /** The TTLs to draw, besides those that expire at once. By default none ends during a test in real time. */
  readonly ttlSeconds?: readonly number[]
  /** Whether XADD may take its id from the clock. The default is true. */
  readonly hasAutoIds?: boolean
  /** The share of commands in which one argument is replaced, added or removed. These may name other keys. */
  readonly garbage?: number
}

const WHEN = '[NX|XX|GT|LT]'
const TTL = 'EX seconds|PX ms|EXAT time|PXAT timeMs'
const PAGE = '0 [MATCH pattern] [COUNT size]'
const SIDE = '(LEFT|RIGHT)'
const LIMIT = '[LIMIT count index]'
const RANGE = `(index index|bound bound BYSCORE ${LIMIT}|lex lex BYLEX ${LIMIT}) [REV]`
const WEIGHTED = '(keys|2 key anyKey [WEIGHTS score score]) [AGGREGATE (SUM|MIN|MAX)]'
const TRIM = '(MAXLEN [=] size|MINID id|MAXLEN ~ 1000 [LIMIT count])'
const CREATE = 'CREATE key group (0|0|id|$) [MKSTREAM]'

/**
 * The forms of commands, by the type of their keys. A word in lower case is drawn from `wordsOf`. `(a|b)` is a choice,
 * `[a]` is optional, and `{a}` appears one to three times.
 */
const formsByType: Record<string, Record<string, string>> = {
  string: {
    'GET GETDEL STRLEN INCR DECR': 'key',
    SET: `key value [NX|XX] [GET] [${TTL}|KEEPTTL]`,
    SETEX: 'key seconds value',
    PSETEX: 'key ms value',
    'SETNX GETSET APPEND': 'key value',
    GETEX: `key [${TTL}|PERSIST]`,
    MGET: '{key}',
    'MSET MSETNX': '{key value}',
    'GETRANGE SUBSTR': 'key index index',
    SETRANGE: 'key size value',
    'INCRBY DECRBY': 'key integer',
    INCRBYFLOAT: 'key float',
    SETBIT: 'key size (0|1)',
    GETBIT: 'key size',
    BITCOUNT: 'key [index index [BIT|BYTE]]',
    BITPOS: 'key (0|1) [index [index [BIT|BYTE]]]',
    BITFIELD: 'key {GET width size|[OVERFLOW (WRAP|SAT|FAIL)] (SET|INCRBY) width (size|#2) (index|300|-300)}',
    BITFIELD_RO: 'key {GET width (size|#1)}',
    BITOP: '((AND|OR|XOR) key {key}|NOT key key [key])',
    PFADD: 'sketch [{member}]',
    PFCOUNT: '{sketch}',
    PFMERGE: 'sketch [{sketch}]',
  },
  hash: {
    'HSET HMSET': 'key {member value}',
    HSETNX: 'key member value',
    'HGET HEXISTS HSTRLEN': 'key member',
    'HMGET HDEL': 'key {member}',
    'HLEN HGETALL HKEYS HVALS': 'key',
    HINCRBY: 'key member integer',
    HINCRBYFLOAT: 'key member float',
    HRANDFIELD: 'key [index [WITHVALUES]]',
    HSCAN: `key ${PAGE} [NOVALUES]`,
    HEXPIRE: `key seconds ${WHEN} FIELDS members`,
    HPEXPIRE: `key ms ${WHEN} FIELDS members`,
    HEXPIREAT: `key time ${WHEN} FIELDS members`,
    HPEXPIREAT: `key timeMs ${WHEN} FIELDS members`,
    HGETEX: `key ([${TTL}|PERSIST] FIELDS members|FIELDS members (${TTL}|PERSIST))`,
    HSETEX: `key ([FNX|FXX] [${TTL}|KEEPTTL] FIELDS fields|[KEEPTTL] FIELDS fields [${TTL}] [FNX|FXX])`,
    'HTTL HPTTL HEXPIRETIME HPEXPIRETIME HPERSIST HGETDEL': 'key FIELDS members',
  },
  set: {
    'SADD SREM SMISMEMBER': 'key {member}',
    'SCARD SMEMBERS': 'key',
    SISMEMBER: 'key member',
    SMOVE: 'key key member',
    SPOP: 'key [count]',
    SRANDMEMBER: 'key [index]',
    SSCAN: `key ${PAGE}`,
    'SUNION SINTER SDIFF': '{key}',
    'SUNIONSTORE SINTERSTORE SDIFFSTORE': 'key {key}',
    SINTERCARD: 'keys [LIMIT count]',
  },
  zset: {
    ZADD: `key ({score member}|{0 member}|${WHEN} [XX|CH] ({score member}|INCR score member))`,
    ZINCRBY: 'key score member',
    'ZREM ZMSCORE': 'key {member}',
    ZCARD: 'key',
    ZSCORE: 'key member',
    'ZRANK ZREVRANK': 'key member [WITHSCORE]',
    ZRANDMEMBER: 'key [index [WITHSCORES]]',
    'ZPOPMIN ZPOPMAX': 'key [count]',
    'BZPOPMIN BZPOPMAX': '{key} timeout',
    ZMPOP: 'keys (MIN|MAX) [COUNT count]',
    BZMPOP: 'timeout keys (MIN|MAX) [COUNT count]',
    ZRANGE: `key ${RANGE} [WITHSCORES]`,
    ZRANGESTORE: `key key ${RANGE}`,
    ZREVRANGE: 'key index index [WITHSCORES]',
    'ZRANGEBYSCORE ZREVRANGEBYSCORE': `key bound bound [WITHSCORES] ${LIMIT}`,
    'ZRANGEBYLEX ZREVRANGEBYLEX': `key lex lex ${LIMIT}`,
    'ZCOUNT ZREMRANGEBYSCORE': 'key bound bound',
    'ZLEXCOUNT ZREMRANGEBYLEX': 'key lex lex',
    ZREMRANGEBYRANK: 'key index index',
    ZSCAN: `key ${PAGE}`,
    'ZUNION ZINTER': `${WEIGHTED} [WITHSCORES]`,
    'ZUNIONSTORE ZINTERSTORE': `key ${WEIGHTED}`,
    ZDIFF: 'keys [WITHSCORES]',
    ZDIFFSTORE: 'key keys',
    ZINTERCARD: 'keys [LIMIT count]',
  },
  list: {
    'LPUSH RPUSH LPUSHX RPUSHX': 'key {member}',
    'LPOP RPOP': 'key [count]',
    'BLPOP BRPOP': '{key} timeout',
    LMPOP: `keys ${SIDE} [COUNT count]`,
    BLMPOP: `timeout keys ${SIDE} [COUNT count]`,
    LMOVE: `key key ${SIDE} ${SIDE}`,
    BLMOVE: `key key ${SIDE} ${SIDE} timeout`,
    RPOPLPUSH: 'key key',
    BRPOPLPUSH: 'key key timeout',
    LLEN: 'key',
    'LRANGE LTRIM': 'key index index',
    LINDEX: 'key index',
    LPOS: 'key member [RANK index] [COUNT count] [MAXLEN size]',
    'LREM LSET': 'key index member',
    LINSERT: 'key (BEFORE|AFTER) member value',
  },
  stream: {
    XADD: `key [[NOMKSTREAM] ${TRIM}] newId {member value}`,
    XTRIM: `key ${TRIM}`,
    XLEN: 'key',
    XDEL: 'key {id}',
    XSETID: 'key (id|7-9) [ENTRIESADDED size] [MAXDELETEDID id]',
    XRANGE: 'key (-|id|openId) (+|id|openId) [COUNT count]',
    XREVRANGE: 'key (+|id|openId) (-|id|openId) [COUNT count]',
    XREAD: '[COUNT count] STREAMS (key (0|id|$|+)|key key id id)',
    XINFO: '(STREAM key [FULL [COUNT count]]|GROUPS key|CONSUMERS key group)',
    XGROUP: `(${CREATE}|${CREATE}|${CREATE}|SETID key group (id|$)|DESTROY key group|(CREATECONSUMER|DELCONSUMER) key group consumer)`,
    XREADGROUP: 'GROUP group consumer [COUNT count] [[NOACK]] STREAMS (key >|key >|key (0|id)|key key > (>|0))',
    XACK: 'key group {id}',
    XPENDING: 'key group [[IDLE idleMs] (-|id|openId) (+|id|openId) size [consumer]]',
    XCLAIM: 'key group consumer idleMs {id} [IDLE 7200000] [RETRYCOUNT count] [FORCE] [JUSTID] [[LASTID id]]',
    XAUTOCLAIM: 'key group consumer idleMs (-|id|openId) [COUNT (1|2|9)] [JUSTID]',
  },
  any: {
    'DEL UNLINK EXISTS TOUCH': '{key}',
    'TYPE TTL PTTL EXPIRETIME PEXPIRETIME PERSIST': 'key',
    EXPIRE: `key seconds ${WHEN}`,
    PEXPIRE: `key ms ${WHEN}`,
    EXPIREAT: `key time ${WHEN} [XX]`,
    PEXPIREAT: `key timeMs ${WHEN}`,
    'RENAME RENAMENX': 'key key',
    MEMORY: 'USAGE key [SAMPLES 5]',
    COPY: 'key key [REPLACE]',
    KEYS: 'pattern',
    SCAN: `${PAGE} [TYPE (STRING|HASH|ZSET)]`,
    'DBSIZE RANDOMKEY TIME': '',
    PING: '[value]',
    ECHO: 'value',
    WAIT: '0 count',
    'PUBLISH SPUBLISH': 'CHANNEL value',
  },
}

const types = Object.keys(formsByType).filter((type) => type !== 'any')
const forms = new Map(
  Object.entries(formsByType).flatMap(([type, byNames]) =>
    Object.entries(byNames).flatMap(([names, form]) => names.split(' ').map((name) => [name, { type, form }] as const)),
  ),
)

export const drawnNames: readonly string[] = [...forms.keys()]

/** Other commands would soon overwrite a HyperLogLog, so most have a key of their own: that of a string, with this suffix. */
export const HYPERLOGLOG_SUFFIX = '-hll'

export const GROUP_COMMANDS: readonly string[] = [
  ...'XADD XADD XADD XGROUP XGROUP XREADGROUP XREADGROUP XREADGROUP'.split(' '),
  ...'XACK XPENDING XCLAIM XAUTOCLAIM XINFO XDEL XTRIM'.split(' '),
]
const ADDING = ['HSET', 'SADD', 'ZADD', 'ZADD', 'LPUSH', 'RPUSH', 'XADD', 'XGROUP', 'XREADGROUP']
const INTEGERS = '0 1 -1 7 -20 1000 9223372036854775807 -9223372036854775808'.split(' ')
const MEMBERS = ['a', 'b', 'c', 'ab', '1', '2', '10', '-3', '', '\0\xff\r\n', 'a member with a longer name']
const SCORES = '0 1 1 2 3 -1 1.5 0.1 -2.5e-7 1e30 7372800000004097 +inf -inf'.split(' ')
const GARBAGE = [
  ...INTEGERS,
  ...'4294967295 4294967296 -2147483649 9007199254740993 9223372036854775808 1e400 1e-400 0e999999999 1.5 01'.split(
    ' ',
  ),
  ...'nan inf - + ( [ * $ > ~ # 0-0 1-* 18446744073709551615-18446744073709551615 __proto__ constructor'.split(' '),
  ...'NX GET COUNT LIMIT FIELDS STREAMS WITHSCORES WEIGHTS REV MAXLEN'.split(' '),
  ...['', '\xff\xfe', '9'.repeat(6000)],
]

function wordsOf(random: Random, type: string, options: DrawOptions): Record<string, () => string | number | string[]> {
  const { keys, nowMs = 1_800_000_000_000, ttlSeconds = [10_000, 20_000, 30_000], hasAutoIds = true } = options
  const share = types.indexOf(type === 'any' ? random.pick(types) : type) % keys.length
  const key = () => random.pick(random.chance(0.03) ? keys : keys.filter((_, i) => i % types.length === share))
  const member = () => random.pick(MEMBERS)
  const seconds = () => (random.chance(0.1) ? 0 : random.pick(ttlSeconds))
  const time = () => (random.chance(0.1) ? 1 : Math.floor(nowMs / 1000) + random.pick(ttlSeconds))
  const id = () => `${random.below(8)}${random.pick(['', '-0', '-1', '-2'])}`
  const counted = (draw: () => string | string[]) => {
    const length = 1 + random.below(3)
    return [String(length), ...Array.from({ length }, draw).flat()]
  }
  return {
    key,
    anyKey: () => random.pick(keys),
    keys: () => counted(key),
    sketch: () => key() + (random.chance(0.8) ? HYPERLOGLOG_SUFFIX : ''),
    member,
    fields: () => counted(() => [member(), member()]),
    members: () => counted(member),
    // The long value is too large for a packed hash.
    value: () => (random.chance(0.03) ? 'long'.repeat(1100) : member()),
    integer: () => random.pick(INTEGERS),
    float: () => random.pick(['1', '-0.5', '2.25', '1e2']),
    index: () => random.pick([0, 0, 1, 2, 3, 9, 50, -1, -1, -2, -3, -50]),
    count: () => random.below(4),
    size: () => random.below(20),
    width: () => random.pick(['u1', 'u4', 'i5', 'u8', 'i16', 'u63', 'i64']),
    score: () => random.pick(SCORES),
    bound: () => random.pick(['', '(']) + random.pick(SCORES),
    lex: () => random.pick(['-', '+', `[${member()}`, `(${member()}`]),
    pattern: () => random.pick(['*', 'a*', '?', '*[0-5]', '[^a]*']),
    timeout: () => '0.001',
    seconds,
    ms: () => 1000 * seconds(),
    time,
    timeMs: () => 1000 * time(),
    id,
    group: () => random.pick(['g', 'g', 'g', '\xff 2']),
    consumer: () => random.pick(['ann', 'bob', '']),
    idleMs: () => random.pick([0, 0, 3_600_000]),
    openId: () => `(${id()}`,
    newId: () => (hasAutoIds && random.chance(0.3) ? '*' : random.pick([id(), `${random.below(8)}-*`, '7-*'])),
  }
}

/** Consumes the tokens up to a closing bracket, and returns the words of one of their alternatives. */
function expand(random: Random, tokens: string[]): string[] {
  const alternatives: string[][] = [[]]
  for (let token = tokens.shift(); token !== undefined && !')]}'.includes(token); token = tokens.shift()) {
    const words = alternatives.at(-1)!
    if (token === '|') alternatives.push([])
    else if (!'([{'.includes(token)) words.push(token)
    else {
      for (let more = token === '{' ? random.below(3) : 0; more > 0; more--) words.push(...expand(random, [...tokens]))
      const inner = expand(random, tokens)
      if (token !== '[' || random.chance(0.5)) words.push(...inner)
    }
  }
  return random.pick(alternatives)
}

export function drawCommand(random: Random, options: DrawOptions): string[] {
  const name = random.pick(options.names ?? (random.chance(0.3) ? ADDING : drawnNames))
  const { type, form } = forms.get(name)!
  const words = wordsOf(random, type, options)
  const args = expand(random, form.match(/[()[\]{}|]|[^()[\]{}| ]+/g) ?? [])
    .flatMap<string | number>((token) => (/^[a-z]/.test(token) ? words[token]!() : token))
    .map(String)
  if (random.chance(options.garbage ?? 0)) {
    const at = random.below(args.length + 1)
    if (random.chance(0.15)) args.splice(at, 1)
    else args.splice(at, random.chance(0.8) ? 1 : 0, random.pick(GARBAGE))
  }
  return [name, ...args]
}
