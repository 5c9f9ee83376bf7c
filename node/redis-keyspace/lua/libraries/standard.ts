/** The functions of Lua's standard libraries that behave differently in Redis, or that must be deterministic. */
import { ALL_RESULTS, Type } from '../api.ts'
import { Cost } from '../limits.ts'
import { LuaError } from '../stack.ts'
import type { Library } from '../vm.ts'

const RANDOM_MAX = 0x7fff_ffff
const UNITS_PER_SECOND = 200_000_000

export const base: Library = {
  /**
   * Replaces Lua's `pcall`. If the caught error is an error table, as `redis.call` raises, it returns the error's text
   * instead of the table.
   */
  pcall(lua) {
    lua.api.luaL_checkany(lua.state, 1)
    lua.push(true)
    lua.api.lua_insert(lua.state, 1)
    if (lua.protectedCall(lua.size - 2, ALL_RESULTS)) return lua.size
    if (lua.type(-1) === Type.table) {
      lua.pushField('err')
      if (!lua.isText(-1)) lua.pop()
    }
    lua.push(false)
    lua.pushCopy(-2)
    return 2
  },
}

/** The generator is POSIX's `lrand48`, so a script that sets a seed gets the same numbers as in Redis. */
export const math: Library = {
  random(lua, run) {
    lua.charge(2 * Cost.value)
    run.randomState ??= BigInt(Math.floor(run.host.random() * 0x1_0000_0000_0000))
    run.randomState = BigInt.asUintN(48, run.randomState * 0x5_deec_e66dn + 11n)
    const fraction = (Number(run.randomState >> 17n) % RANDOM_MAX) / RANDOM_MAX
    const { size } = lua
    if (size === 0) return lua.push(fraction)
    if (size > 2) throw new LuaError('wrong number of arguments')
    const low = size === 1 ? 1 : lua.integer(1)
    const high = lua.integer(size)
    if (low > high) throw new LuaError('interval is empty', size)
    return lua.push(Math.floor(fraction * (high - low + 1)) + low)
  },
  randomseed(lua, run) {
    lua.charge(Cost.value)
    run.randomState = (BigInt(lua.integer(1) >>> 0) << 16n) | 0x330en
    return 0
  },
}

export const os: Library = {
  /** Estimates a script's CPU time from the work units that it has used, so that all nodes get the same value. */
  clock(lua, run) {
    lua.settle()
    return lua.push(run.host.meter.used / UNITS_PER_SECOND)
  },
}
