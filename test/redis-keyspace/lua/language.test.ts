import { describe, expect, it } from 'vitest'
import { Aggregate, ErrorReply, Numeral, OK, Status, Verbatim } from '../../../node/redis-keyspace/base/replies.ts'
import { evaluate } from './evaluate.ts'

const DATA = "redis.call('hset', 'h', 'f', 'v') redis.call('zadd', 'z', 1.5, 'm') redis.call('sadd', 's', 'm')"
const READS = `return cjson.encode{redis.call('hgetall', 'h'), redis.call('zscore', 'z', 'm'),
  redis.call('smembers', 's'), tostring(redis.call('get', 'none'))}`

describe('a script', () => {
  it.each<[string, unknown]>([
    ["{1.9, -0.5, 2^62, true, false, 'a', nil, 1}", [1, 0, 2n ** 62n, 1, null, 'a']],
    ['redis.setresp(3) or {true, false}', [true, false]],
    ["{{ok = 'a\\r\\nb'}, redis.error_reply('\\195\\169')}", [new Status('a  b'), new ErrorReply('ERR é')]],
    ["{{double = 0.5}, {big_number = '12'}}", [new Numeral('double', '0.5'), new Numeral('big', '12')]],
    ['{map = {a = {set = {b = 1}}}}', new Aggregate('map', ['a', new Aggregate('set', ['b'])])],
    ["{verbatim_string = {format = 'txt', string = 'a'}}", new Verbatim('a')],
    ['setmetatable({}, {__index = error})', []],
    ["{redis.call('mset', 1, 1e17, 2, 0.1), redis.call('mget', 1, 2)}", [OK, ['100000000000000000', '0.1']]],
    ["{pcall(redis.call, 'incrby', 'k', 'x')}", [null, 'ERR value is not an integer or out of range']],
    ["coroutine.wrap(function() return redis.call('incr', 'k') end)() + redis.call('incr', 'k')", 3],
    ["load(('return 7'):gmatch('.'))()", 7],
    ["string.format('%d %x %5i', 1798700000123, -1, -2)", '1798700000123 ffffffffffffffff    -2'],
    ["{tonumber('0x1ffffffffff', 16), ('abc'):sub(2, 2^40), tostring(0/0)}", [2 ** 41 - 1, 'bc', '-nan']],
    ['math.randomseed(1) or {tostring(math.random()), math.random(1000)}', ['0.041630344484761', 455]],
    ['cjson.encode{123456789012345, 0.1, {}, "/\\0", cjson.null}', '[1.2345678901234e+14,0.1,{},"\\/\\u0000",null]'],
    ['cjson.decode([[ {"a": [1e2, "\\ud83d\\ude00\\n"]} ]]).a', [100, '\xf0\x9f\x98\x80\n']],
    ['{cjson.new().encode_number_precision(3), cjson.encode(1234.5)}', [3, '1234.5']],
    ['cjson.encode_sparse_array(true) and cjson.encode{[20] = 1}', '{"20":1}'],
    ['cmsgpack.pack({-129, 2^32, 0.5}, {a = true})', '\x93\xd1\xff\x7f\xcf\0\0\0\x01\0\0\0\0\xca?\0\0\0\x81\xa1a\xc3'],
    ["{cmsgpack.unpack_limit(cmsgpack.pack('a', {-2^40}, 3), 2)}", [12, 'a', [-(2 ** 40)]]],
    ["{struct.unpack('>Bc0l', struct.pack('>Bc0l', 2, 'ab', -5))}", ['ab', -5, 12]],
    ['{bit.tobit(2^32 + 2.5), bit.ror(1, 1), bit.tohex(255, -4)}', [2, -(2 ** 31), '00FF']],
  ])('returns %s', (expression, expected) => {
    expect(evaluate(`return ${expression}`)).toStrictEqual(expected)
  })

  it('passes the right strings if their hashes are equal, or if the collector has reused their memory', () => {
    expect(evaluate("return {'key:ahF', 'key:ah7', 'key:ahF'}")).toEqual(['key:ahF', 'key:ah7', 'key:ahF'])
    const push = "redis.call('rpush', 'l', ('x'):rep(i % 70) .. i) collectgarbage()"
    expect(evaluate(`for i = 1, 200 do ${push} end return redis.call('lrange', 'l', 0, -1)`)).toEqual(
      Array.from({ length: 200 }, (_, i) => 'x'.repeat((i + 1) % 70) + (i + 1)),
    )
  })

  it('gets replies in the protocol that it has chosen', () => {
    expect(evaluate(`${DATA} ${READS}`)).toBe('[["f","v"],"1.5",["m"],"false"]')
    expect(evaluate(`${DATA} redis.setresp(3) ${READS}`)).toBe(
      '[{"map":{"f":"v"}},{"double":1.5},{"set":{"m":true}},"nil"]',
    )
  })

  it.each([
    ['x = 1', 'ERR user_script:1: Attempt to modify a readonly table'],
    ['redis.call = nil', 'ERR user_script:1: Attempt to modify a readonly table'],
    ['table.insert(cjson, 1)', 'ERR Attempt to modify a readonly table'],
    ['setmetatable(_G, nil)', 'ERR Attempt to modify a readonly table'],
    ['return x', "ERR user_script:1: Script attempted to access nonexistent global variable 'x'"],
    ['error({})', 'ERR unknown error'],
    ['cjson.decode("[1,]")', 'ERR user_script:1: Expected value but found T_ARR_END at character 4'],
    ['cjson.encode()', "ERR user_script:1: bad argument #1 to 'encode' (expected 1 argument)"],
    ['cmsgpack.unpack("\\221\\255\\255\\255\\255")', 'ERR user_script:1: Missing bytes in input.'],
    ['local function f() f() end f()', 'ERR user_script:1: stack overflow'],
  ])('fails at %s', (source, text) => {
    expect((evaluate(source) as ErrorReply).text.split(' script: ')[0]).toBe(text)
  })
})
