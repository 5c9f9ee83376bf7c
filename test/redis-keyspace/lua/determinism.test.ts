import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { describe, expect, it } from 'vitest'
import { Meter } from '../../../node/redis-keyspace/base/meter.ts'
import { Engine } from '../../../node/redis-keyspace/lua/engine.ts'
import { MEMORY_BYTES } from '../../../node/redis-keyspace/lua/limits.ts'
import { buildSandbox } from '../../../node/redis-keyspace/lua/sandbox.ts'
import { Vm } from '../../../node/redis-keyspace/lua/vm.ts'
import { Random } from '../../support/random.ts'
import { drawScript } from './draw.ts'
import { evaluate, newKeyspace, orAbort } from './evaluate.ts'

/** Each line has a script, its result and its units. `MESHMQ_LUA_REPLAY=save` records them again (ADR 65). */
const REPLAY_FILE = path.join(import.meta.dirname, 'replay.jsonl')

function play(engine: Engine, source: string): string {
  const host = { meter: new Meter(300_000), random: () => 0.25, call: (args: readonly string[]) => args }
  const script = engine.compile(source, source, host.meter)
  const result = orAbort(() => engine.run({ ...script, sha: 'sha' }, ['key'], ['arg'], host, false))
  const record = { source, result, units: host.meter.used, compileUnits: script.compileUnits }
  return JSON.stringify(record, (_, value) => (typeof value === 'bigint' ? `${value}n` : value))
}

describe('a script', () => {
  it('has its recorded result and cost, with a cold and with a warm cache', () => {
    const read = () => readFileSync(REPLAY_FILE, 'utf8').trim().split('\n')
    const replay = (engine: Engine, lines: string[]) => lines.map((line) => play(engine, JSON.parse(line).source))
    const engine = new Engine()
    const cold = replay(engine, read())
    if (process.env.MESHMQ_LUA_REPLAY === 'save') writeFileSync(REPLAY_FILE, `${cold.join('\n')}\n`)
    expect(cold).toEqual(read())
    expect(replay(engine, read().reverse()).reverse()).toEqual(cold)
  })

  it('does not depend on the scripts before it, while the cache evicts', () => {
    const random = new Random(1)
    const sources = Array.from(
      { length: 550 },
      () => `${drawScript(random, () => ['echo', '\0\xff'])} --${random.uint32()}`,
    )
    const engine = new Engine()
    const forward = sources.map((source) => play(engine, source))
    expect(sources.toReversed().map((source) => play(engine, source))).toEqual(forward.reverse())
    expect(Math.ceil(engine.cacheBytes / 2 ** 20)).toBe(32)
  })

  it('costs the same through EVAL whether this node has compiled it or not', () => {
    const [cold, warm] = [newKeyspace(), newKeyspace()]
    for (const keyspace of [cold, warm]) evaluate('return "first seen here"', undefined, keyspace)
    expect(warm.meter.used).toBe(cold.meter.used)
  })

  it('is not confused with a cached one that has the same hash', () => {
    const engine = new Engine()
    engine.compile('sha', 'return 1', new Meter())
    expect(engine.run(engine.compile('sha', 'return 2', new Meter()), [], [], newKeyspace(), false)).toBe(2)
  })

  it('gets the same NaN from every operation, on every processor', () => {
    expect(evaluate('local nan = math.abs(0/0) return (nan + 1) .. (nan * 2) .. math.sqrt(nan)')).toBe('-nan-nan-nan')
  })

  it('leaves no byte in the memory, even if it is interrupted', () => {
    const lua = new Vm(MEMORY_BYTES)
    buildSandbox(lua)
    const image = lua.memory.snapshot()
    const hashAfterReset = () => {
      lua.reset(image, new Meter(1_000_000))
      return createHash('sha1').update(lua.memory.bytes).digest('hex')
    }
    const before = hashAfterReset()
    lua.load("local function f() local s = ('x'):rep(1e4) .. tonumber('1.5') s:gsub('x', f) end f()", 'test')
    expect(orAbort(() => lua.protectedCall(0, 0))).toMatchObject({ code: 'LimitExceeded' })
    expect(hashAfterReset()).toBe(before)
  })
})
