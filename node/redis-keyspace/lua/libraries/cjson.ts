/** The library `cjson`, with the interface of Mark Pulford's Lua CJSON. Unlike in Redis, settings last for one run. */
import { FIRST_UPVALUE, Type } from '../api.ts'
import { Cost } from '../limits.ts'
import { JsonSettings, type Run } from '../run.ts'
import { LuaError } from '../stack.ts'
import type { HostFunction, Library, Vm } from '../vm.ts'
import { JsonDecoder } from './json-decoder.ts'
import { encodeJson } from './json-encoder.ts'

type Option = readonly [name: keyof JsonSettings, read: (lua: Vm, index: number) => number | boolean | string]

export const cjson: Library = {
  encode(lua, run) {
    if (lua.size !== 1) throw new LuaError('expected 1 argument', 1)
    return lua.push(encodeJson(lua, settingsOf(lua, run), 0))
  },
  decode(lua, run) {
    if (lua.size !== 1) throw new LuaError('expected 1 argument', 1)
    new JsonDecoder(lua, lua.string(1), settingsOf(lua, run)).decode()
    return 1
  },
  new(lua, run) {
    lua.charge(Cost.number)
    lua.pushTable()
    lua.define(cjson, run.json.push(new JsonSettings()) - 1)
    return 1
  },
  encode_sparse_array: configure(['convertsSparse', flag()], ['sparseRatio', range(0)], ['sparseSafeLength', range(0)]),
  encode_max_depth: configure(['encodeDepthMax', range(1)]),
  decode_max_depth: configure(['decodeDepthMax', range(1)]),
  encode_number_precision: configure(['precision', range(1, 14)]),
  encode_keep_buffer: configure(['keepsBuffer', flag()]),
  encode_invalid_numbers: configure(['encodesInvalidNumbers', flag('null')]),
  decode_invalid_numbers: configure(['decodesInvalidNumbers', flag()]),
  null: null,
  _NAME: 'cjson',
  _VERSION: '2.1.0',
}

/** The called function's upvalue holds the index of its instance's settings. The global `cjson` has index 0. */
function settingsOf(lua: Vm, run: Run): JsonSettings {
  return run.json[lua.api.lua_tonumber(lua.state, FIRST_UPVALUE)] ?? run.json[0]!
}

/**
 * Builds a configuration function of cjson, such as `cjson.encode_max_depth`. Each argument of that function sets one
 * option, unless it is nil. The function returns the current values of all its options.
 */
function configure(...options: readonly Option[]): HostFunction {
  return (lua, run) => {
    if (lua.size > options.length) throw new LuaError('found too many arguments', options.length + 1)
    lua.charge(Cost.number)
    const settings = settingsOf(lua, run)
    for (const [i, [name, read]] of options.entries()) {
      if (lua.type(i + 1) > Type.nil) Object.assign(settings, { [name]: read(lua, i + 1) })
    }
    for (const [name] of options) lua.push(settings[name])
    return options.length
  }
}

function range(low: number, high = 0x7fff_ffff): Option[1] {
  return (lua, index) => {
    const value = lua.integer(index)
    if (value < low || value > high) throw new LuaError(`expected integer between ${low} and ${high}`, 1)
    return value
  }
}

function flag(thirdValue?: string): Option[1] {
  return (lua, index) => {
    if (lua.type(index) === Type.boolean) return lua.boolean(index)
    const text = lua.string(index)
    if (text === 'on' || text === 'off') return text === 'on'
    if (text !== thirdValue) throw new LuaError(`invalid option '${text}'`, index)
    return text
  }
}
