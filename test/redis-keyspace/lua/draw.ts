/**
 * Draws random Lua scripts that give the same reply in meshmq and in Redis on x86-64. So they use no addresses, no sizes
 * of memory, no unseeded random numbers and no settings of cjson, which Redis keeps. Some of them fail on purpose.
 */
import type { Random } from '../../support/random.ts'

type Grammar = Readonly<Record<string, readonly string[]>>

const choices = (text: string) => text.trim().split(/\s*[|\n]\s*/)
const DEPTH_MAX = 4

/** `$n` is a number, `$i` a small integer, `$s` a string, `$t` a table, `$v` any of them, and `$r` a script's result. */
const leaves: Grammar = {
  i: choices('0 | 1 | 2 | 3 | 7 | (-1) | (-3) | 31 | 33'),
  n: choices(`$i | 127 | 128 | 256 | (-33) | (-129) | 65536 | (-32769) | 2147483648 | (-2147483649) | 4294967296
    1798700000123 | 123456789012345 | 0.5 | 2.5 | (-0.1) | 1e-7 | 1e15 | #ARGV | #KEYS`),
  s: choices(String.raw`'' | 'a' | 'job:17' | 'Hello, World' | '12' | '-3.5' | '\255\1\127' | 'a/"b"\\\n' | '\195\169'
    (ARGV[1] or 'none') | ('xy'):rep(150)`),
  t: choices('{} | {1, 2, 3} | {a = 1} | {1, nil, 3} | {[20] = 1} | {unpack(ARGV)}'),
  v: choices('$n | $s | $t | true | false | nil'),
  f: choices('b | B | >h | <H | i3 | >I4 | l | >L | d | >f | !4 xi | >i7'),
  j: choices(
    String.raw`null | true | 1 | -0.5e3 | 0x1f | 01 | "a" | "\u00e9\ud83d\ude00\n" | "\ud83d" | "\q" | tru | - | {}`,
  ),
}

const branches: Grammar = {
  n: choices(`($n + $n) | ($n - $n) | ($n * $i) | ($n / 8) | ($n % 7) | math.floor($n) | math.max($n, $n) | #($s)
    (tonumber($s) or 0) | tonumber(string.format('%x', math.abs($n)), 16) | struct.size('$f$f')
    bit.band($n, $n) | bit.bor($n, $n, $n) | bit.bxor($n, $n) | bit.bnot($n) | bit.bswap($n) | bit.tobit($n)
    bit.lshift($n, $i) | bit.rshift($n, $i) | bit.arshift($n, $i) | bit.rol($n, $i) | bit.ror($n, $i)
    (math.randomseed($i) or math.random(1000))`),
  s: choices(`($s .. $s) | ($s .. $n) | tostring($n) | ($s):sub($n, $n) | ($s):reverse() | ($s):rep(2) | type($v)
    (($s):gsub('[a-z]+', '<%0>')) | (($s):match('%d+') or '') | string.format('%d %5.2f %X %g', $n, $n, $n, $n)
    string.format('%q', $s) | table.concat({$s, $n}, ',') | bit.tohex($n, $i) | redis.sha1hex($s)
    cjson.encode($v) | cmsgpack.pack($v, $v) | struct.pack('$f$f', $n, $n) | struct.pack('sc0', $s, $s)`),
  t: choices(`{$v, $v} | {$v, $v, $v} | {name = $v} | {[$s] = $v} | {($s):byte(1, 3)} | {($s):find($s, 1, true)}
    {cjson.decode(cjson.encode($v))} | {pcall(cjson.decode, [=[ $j ]=])} | {cmsgpack.unpack(cmsgpack.pack($v))}
    {cmsgpack.unpack_one(cmsgpack.pack($v, $v))} | {pcall(cmsgpack.unpack, cmsgpack.pack($v):sub(1, -2))}
    {struct.unpack('$f', struct.pack('d', $n))} | {pcall(function() error($s) end)}
    {coroutine.wrap(function() coroutine.yield($v) end)()}
    (function(t) table.sort(t) return t end)({$n, $n, $n})`),
  v: choices('$n | $s | $t'),
  j: choices('[$j, $j] | {"k": $j} | [$j] | [$j,] | {"k" $j} | $j $j'),
  r: choices(`$v | $v | $t | $s | tostring($n) | {ok = 'fine'} | {err = 'MY error'} | redis.error_reply('failed')
    redis.status_reply('DONE') | {double = $i / 4} | {map = {k = $v}} | {set = {k = true}} | {big_number = '123'}`),
  // A statement that fails.
  e: choices(`error('stop') | error({err = 'MY stop'}) | undefined = 1 | local x = undefined | redis.call = nil
    local x = {} + 1 | redis.call() | redis.call('get', {}) | bit.band('x')`),
}

function expand(random: Random, template: string, depth = 0): string {
  return template.replace(/\$(\w)/g, (_, kind: string) => {
    const preferred = random.below(DEPTH_MAX) >= depth ? branches : leaves
    return expand(random, random.pick(preferred[kind] ?? leaves[kind] ?? branches[kind]!), depth + 1)
  })
}

/** Quotes Latin-1 bytes for Lua. */
function literal(text: string): string {
  return `'${text.replace(/[^\w :.+-]/g, (char) => `\\${String(char.charCodeAt(0)).padStart(3, '0')}`)}'`
}

/**
 * Returns the source of a script, in ASCII. It works with any keys and arguments. With `drawCommand`, whose arguments
 * are Latin-1, it also calls commands, and returns their replies.
 */
export function drawScript(random: Random, drawCommand?: () => readonly string[]): string {
  const lines = ['local results = {}']
  if (random.chance(0.2)) lines.push('redis.setresp(3)')
  for (let count = 1 + random.below(4); count > 0; count--) {
    const value =
      drawCommand !== undefined && random.chance(0.6)
        ? `redis.${random.pick(['call', 'pcall'])}(${drawCommand().map(literal).join(', ')})`
        : expand(random, '$r')
    lines.push(`results[#results + 1] = ${value}`)
    if (random.chance(0.03)) lines.push(expand(random, '$e'))
  }
  return [...lines, random.chance(0.8) ? 'return results' : 'return results[1]'].join('\n')
}
