/** Builds the globals that every script starts with. They have no files, no modules and no debug library. */
import { FULL_COLLECTION, GLOBALS, Type } from './api.ts'
import { bit } from './libraries/bit.ts'
import { cjson } from './libraries/cjson.ts'
import { cmsgpack } from './libraries/cmsgpack.ts'
import { redis } from './libraries/redis.ts'
import { base, math, os } from './libraries/standard.ts'
import { struct } from './libraries/struct.ts'
import { LuaError } from './stack.ts'
import type { Library, Vm } from './vm.ts'

/**
 * The fixed positions of the error handler, KEYS and ARGV on the Lua stack. The error handler returns a table with the
 * fields `text` and `place`.
 */
export const Slot = { errorHandler: 1, keys: 2, args: 3 } as const

const PRELUDE = `
local host = ...
local getinfo = debug.getinfo
for name in ('debug dofile getfenv loadfile newproxy print setfenv'):gmatch('%S+') do _G[name] = nil end

-- The original calls the reader from inside the parser, where a garbage collection can free the chunk's name.
function load(read, name)
  if type(read) ~= 'function' then error("bad argument #1 to 'load' (function expected, got " .. type(read) .. ')', 2) end
  local pieces = {}
  repeat
    local ok, piece = pcall(read)
    if not ok then return nil, piece end
    if piece ~= nil and type(piece) ~= 'string' then return nil, 'reader function must return a string' end
    pieces[#pieces + 1] = piece
  until piece == nil or piece == ''
  return loadstring(table.concat(pieces), name or '=(load)')
end

local function handle(problem)
  local frame = getinfo(2, 'Sl')
  if frame and frame.what == 'C' then frame = getinfo(3, 'Sl') end
  local text
  if type(problem) == 'table' then text = rawget(problem, 'err') else text = 'ERR ' .. tostring(problem) end
  return { text = text, place = frame and frame.source .. ':' .. frame.currentline }
end

KEYS, ARGV = {}, {}
setmetatable(_G, { __index = host.missingGlobal })
host.markReadOnly(getmetatable(_G))
host.markReadOnly(getmetatable(''))
for _, value in pairs(_G) do
  if type(value) == 'table' and value ~= KEYS and value ~= ARGV then host.markReadOnly(value) end
end
return handle, KEYS, ARGV
`

/** Host functions for the Lua code that sets up the sandbox. Users' scripts cannot call them directly. */
const host: Library = {
  missingGlobal(lua) {
    if (!lua.isText(2)) throw new LuaError('Second argument to luaProtectedTableError must be a string or number')
    throw new LuaError(`Script attempted to access nonexistent global variable '${lua.string(2)}'`)
  },
  markReadOnly(lua) {
    lua.markReadOnly(1)
    return 0
  },
}

export function buildSandbox(lua: Vm): void {
  const { api, state } = lua
  for (const open of [api.luaopen_base, api.luaopen_table, api.luaopen_string, api.luaopen_math, api.luaopen_debug]) {
    open(state)
    lua.pop(lua.size)
  }
  for (const [name, library] of Object.entries({ _G: base, math, os, redis, cjson, cmsgpack, bit, struct })) {
    lua.pushCopy(GLOBALS)
    if (lua.pushField(name) === Type.nil) lua.pushTable()
    lua.define(library)
    lua.push(name)
    lua.pushCopy(-2)
    api.lua_rawset(state, GLOBALS)
    lua.pop(lua.size)
  }
  lua.load(PRELUDE, '=prelude')
  lua.pushTable()
  lua.define(host)
  api.lua_call(state, 1, Object.keys(Slot).length)
  api.lua_gc(state, FULL_COLLECTION, 0)
}
