/** The exports of the interpreter: Lua's C API, Emscripten's runtime, and the additions of scripts/lua/rewrite.js. */

export interface Api {
  readonly memory: WebAssembly.Memory
  __wasm_call_ctors(): void
  malloc(bytes: number): number
  free(address: number): void
  get_stackPointer(): number
  set_stackPointer(address: number): void

  /** Returns the units that remain of the running script's work budget. */
  get_units(): number
  set_units(units: number): void
  spend(units: number): void
  /** Returns how many more nested C calls the interpreter may make before it reaches its depth limit. */
  get_frames(): number
  set_frames(frames: number): void
  /** The lowest address that the C stack has reached. */
  get_stackLow(): number
  set_stackLow(address: number): void
  invoke(pointer: number, state: number, data: number): void

  luaL_newstate(): number
  luaL_loadbuffer(state: number, source: number, length: number, name: number): number
  luaL_argerror(state: number, index: number, text: number): never
  luaL_checkany(state: number, index: number): void
  luaL_checklstring(state: number, index: number, length: 0): number
  luaL_checknumber(state: number, index: number): number
  luaL_where(state: number, level: number): void
  luaopen_base(state: number): number
  luaopen_debug(state: number): number
  luaopen_math(state: number): number
  luaopen_string(state: number): number
  luaopen_table(state: number): number
  lua_call(state: number, args: number, results: number): void
  lua_checkstack(state: number, slots: number): number
  lua_concat(state: number, count: number): void
  lua_createtable(state: number, items: number, fields: number): void
  lua_error(state: number): never
  lua_gc(state: number, action: number, data: number): number
  lua_insert(state: number, index: number): void
  lua_isnumber(state: number, index: number): number
  lua_next(state: number, index: number): number
  lua_pcall(state: number, args: number, results: number, handler: number): number
  lua_pushcclosure(state: number, pointer: number, upvalues: number): void
  lua_pushlstring(state: number, address: number, length: number): void
  lua_pushvalue(state: number, index: number): void
  lua_rawget(state: number, index: number): void
  lua_rawgeti(state: number, index: number, position: number): void
  lua_rawset(state: number, index: number): void
  lua_rawseti(state: number, index: number, position: number): void
  lua_tolstring(state: number, index: number, length: 0): number
  lua_tonumber(state: number, index: number): number
  lua_topointer(state: number, index: number): number
}

export const Type = { none: -1, nil: 0, boolean: 1, pointer: 2, number: 3, string: 4, table: 5 } as const
export const TYPE_NAMES = 'nil boolean userdata number string table function userdata thread'.split(' ')

/**
 * Lua's pseudo-indexes for the table of globals and the first upvalue. They are not real stack positions, so pass them
 * only to the C functions in `Api`.
 */
export const GLOBALS = -10_002
export const FIRST_UPVALUE = -10_003
export const ALL_RESULTS = -1
export const FULL_COLLECTION = 2
