import { describe, expect, it } from 'vitest'
import { Meter } from '../../../node/redis-keyspace/base/meter.ts'
import { Engine } from '../../../node/redis-keyspace/lua/engine.ts'
import { interpreterFault } from '../../../node/redis-keyspace/lua/limits.ts'
import { findScriptHostProblem } from '../../../node/redis-keyspace/lua/self-test.ts'
import { evaluate, newKeyspace, orAbort } from './evaluate.ts'

const limit = (text: string) => ({ code: 'LimitExceeded', message: expect.stringContaining(text) })
const doubled = (times: number) => `local s = 'a' for i = 1, ${times} do s = s .. s end`
const tree = 'local t = {} for i = 1, 15 do t = {t, t} end'
const catchers = [
  'pcall(f)',
  'xpcall(f, function() end)',
  'xpcall(error, f)',
  'coroutine.resume(coroutine.create(f))',
  'load(f)',
]

describe('the meter', () => {
  // All of these are finite, so that a missing charge fails the test instead of hanging it.
  it.each([
    'for i = 1, 1e6 do end',
    "('a'):rep(22):find(('a*'):rep(6) .. 'b')",
    `${doubled(19)} for i = 1, 9 do local x = s .. i end`,
    `${doubled(19)} for i = 1, 30 do redis.sha1hex(s) end`,
    'for i = 1, 500 do pcall(error) end',
    `${tree} cjson.encode(t)`,
    `${tree} cmsgpack.pack(t)`,
    `${tree} return t`,
    "struct.size(('b'):rep(1e4))",
  ])('ends %s', (source) => {
    expect(evaluate(source, 500_000)).toEqual(limit('500000 work units'))
  })

  it('gives a script only what its commands have left', () => {
    const keyspace = newKeyspace()
    keyspace.call = () => {
      keyspace.meter.charge(400_000)
      return null
    }
    expect(evaluate("redis.call('x') for i = 1, 1e6 do end", 500_000, keyspace)).toEqual(limit('work units'))
    expect(keyspace.meter.used).toBe(500_001)
  })

  it('charges for compiling, even if that fails', () => {
    const long = `local x ${'x = 1 '.repeat(5000)}`
    expect(evaluate(long, 100_000)).toEqual(limit('100000 work units'))
    expect(evaluate(`${long} (`, 100_000)).toEqual(limit('100000 work units'))
    expect(evaluate(`do ${long} end `.repeat(60))).toEqual(limit('work units for compiling'))
  })

  it('lets a script make many long strings that differ only in a few bytes', () => {
    const source = "local t, s = {}, ('x'):rep(500) for i = 1000, 2999 do t[i] = s .. i .. s end return 1"
    expect(evaluate(source)).toBe(1)
  })
})

describe.each(catchers)('%s', (catcher) => {
  const caught = (body: string) => `local function f() ${body} end ${catcher} return 'caught'`

  it.each([
    ['for i = 1, 1e6 do end', 'work units', 100_000],
    [doubled(26), '64 MiB of memory', undefined],
    ["('a'):rep(2000):find(('a?'):rep(2000))", '600 nested calls', undefined],
    ["cmsgpack.unpack(('\\145'):rep(2000))", '1000 nested tables', undefined],
  ])('cannot catch the limit of %s', (body, text, units) => {
    expect(evaluate(caught(body), units)).toEqual(limit(text))
    expect(evaluate('return 1')).toBe(1)
  })

  it("cannot catch the keyspace's exceptions", () => {
    const signal = new RangeError('a signal')
    const keyspace = newKeyspace()
    keyspace.call = () => {
      throw signal
    }
    expect(() => evaluate(caught("redis.pcall('x')"), undefined, keyspace)).toThrow(signal)
    expect(evaluate('return 1')).toBe(1)
  })
})

describe("the host's stack", () => {
  /** Runs the work with hardly more free stack than the self-test demands. */
  function withLeastStack<Result>(work: () => Result): Result {
    const below = <T>(kib: number, run: () => T): T => Reflect.apply(run, undefined, new Array(kib * 128))
    let kib = 0
    while (below(kib, findScriptHostProblem) === undefined) kib += 16
    expect(kib).toBeGreaterThan(256)
    return below(kib, work)
  }

  it.each(['pcall(f)', 'xpcall(error, f)', "('a'):gsub('a', f)", 'coroutine.wrap(f)()', 'table.sort({1, 2}, f)'])(
    'suffices for the deepest values inside a recursion through %s',
    (recursion) => {
      const source = `local json, packed = ('['):rep(1000) .. (']'):rep(1000), ('\\145'):rep(1000) .. '1'
        local depth = 0
        local function f()
          depth = depth + 1
          if depth % 10 == 0 then cjson.encode(cjson.decode(json)) cmsgpack.unpack(packed) end
          do ${recursion} end
        end f()`
      expect(JSON.stringify(withLeastStack(() => evaluate(source)))).toMatch(/600 nested calls|C stack overflow/)
    },
  )

  it.each([
    ['local t = {} t[1] = t return t', '128 nested tables'],
    ['local t = {} t.map = t return t', '128 nested tables'],
    ['local t = {} t[1] = t cjson.encode_max_depth(1e9) cjson.encode(t)', '1000 nested tables'],
    ["cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e5))", '1000 nested tables'],
  ])('is protected from %s', (source, text) => {
    expect(withLeastStack(() => evaluate(source))).toEqual(limit(text))
  })
})

describe('the sandbox', () => {
  it('has no files, modules, finalizers or debug library', () => {
    const names = (table: string) =>
      evaluate(`local t = {} for k in pairs(${table}) do t[#t + 1] = k end table.sort(t) return t`)
    const expected = `ARGV KEYS _G _VERSION assert bit cjson cmsgpack collectgarbage coroutine error gcinfo getmetatable
      ipairs load loadstring math next os pairs pcall rawequal rawget rawset redis select setmetatable string struct table
      tonumber tostring type unpack xpcall`
    expect(names('_G')).toEqual(expected.split(/\s+/))
    expect(names('os')).toEqual(['clock'])
  })

  it('refuses bytecode', () => {
    const dump = 'string.dump(function() return 1 end)'
    expect(evaluate(evaluate(`return ${dump}`) as string)).toEqual({ text: expect.stringContaining('Error compiling') })
    expect(evaluate(`return {type(loadstring(${dump})), (type(load(${dump}:gmatch('.+'))))}`)).toEqual(['nil', 'nil'])
  })

  it('refuses a range for unpack whose length overflows', () => {
    expect(evaluate('return {pcall(unpack, {}, 0, 2^31 - 1)}')).toEqual([null, 'too many results to unpack'])
  })

  it('has room for the parameters of a function with varargs', () => {
    const parameters = Array.from({ length: 190 }, (_, i) => `p${i}`)
    const source = `local function f(${parameters}, ...) local t = {...} return #t end
      local sum = 0 for i = 1, 50 do sum = sum + coroutine.wrap(f)() end collectgarbage() return sum`
    expect(evaluate(source)).toBe(0)
  })

  it('turns a trap into an error, and goes on', () => {
    const engine = new Engine()
    const script = engine.compile('sha', 'return tostring({})', new Meter())
    const run = (image = script.image) => orAbort(() => engine.run({ ...script, image }, [], [], newKeyspace(), false))
    const before = run()
    expect(run({ ...script.image, heap: script.image.heap.map(() => 0x70) })).toEqual({ ...interpreterFault })
    expect(run()).toBe(before)
  })
})
