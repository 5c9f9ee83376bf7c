/**
 * Changes to single functions of the interpreter. The input has no symbols, so functions and their locals are known by
 * their numbers, which the input's hash keeps valid. A patch has a `prefix` for the function, or replaces `from` by `to`.
 */

const functions = {
  lua_checkstack: 28,
  lua_tointeger: 48,
  lua_setmetatable: 78,
  luaB_tonumber: 160,
  luaG_runerror: 228,
  luaD_precall: 236,
  f_parser: 243,
  luaY_parser: 363,
  luaS_newlstr: 389,
  str_format: 397,
  luaH_set: 418,
  luaH_setnum: 419,
  luaU_undump: 436,
}

/** `call` returns the instruction that calls a function: by its number, or by its name if it is imported or exported. */
export function listPatches(call) {
  // The host sets the unused top bit of a table's `marked` byte, and stores the error's text at address 16 (vm.ts).
  const refuseReadOnly = `i32.load8_u 0 5; i32.const 128; i32.and
    if; local.get 0; i32.const 16; i32.const 0; ${call(functions.luaG_runerror)}; end`
  const isBelow = (limit) => `local.get 12; f64.const ${limit}; f64.lt`
  return [
    // Bytecode is not verified, so every chunk goes to the parser for text.
    { in: functions.f_parser, from: call(functions.luaU_undump), to: call(functions.luaY_parser) },

    // Globals and libraries are read-only, as in Redis.
    { in: functions.luaH_set, prefix: `local.get 1; ${refuseReadOnly}` },
    { in: functions.luaH_setnum, prefix: `local.get 1; ${refuseReadOnly}` },
    {
      in: functions.lua_setmetatable,
      prefix: `local.get 0; local.get 1; ${call('lua_type')}; i32.const 5; i32.eq
        if; local.get 0; local.get 1; ${call('lua_topointer')}; ${refuseReadOnly}; end`,
    },

    // The number of results of `unpack` can overflow, and it then writes beyond Lua's stack.
    { in: functions.lua_checkstack, prefix: 'local.get 1; i32.const 0; i32.lt_s; if; i32.const 0; return; end' },
    // A function with `...` copies its parameters, so it needs `maxstacksize + numparams` slots of Lua's stack.
    {
      in: functions.luaD_precall,
      from: 'local.tee 11; i32.load8_u 0 75',
      to: 'local.tee 11; i32.load8_u 0 75; local.get 11; i32.load8_u 0 73; i32.add',
    },

    // Lua hashes only 32 bytes of a string, so similar keys or jobs would take quadratic time. Hash up to 4,096 bytes.
    { in: functions.luaS_newlstr, from: 'i32.const 5; i32.shr_u', to: 'i32.const 12; i32.shr_u' },

    // The remaining patches give the results of a 64-bit build. Positions in strings saturate at 32 bits.
    { in: functions.lua_tointeger, from: `f64.const ${2 ** 31}`, to: `f64.const ${2 ** 63}` },
    { in: functions.lua_tointeger, from: 'i32.trunc_f64_s', to: 'i32.trunc_sat_f64_s' },
    {
      in: functions.luaB_tonumber,
      from: 'local.get 4; f64.convert_i32_u',
      to: `local.get 0; ${call('parseUnsigned')}`,
    },
    // `string.format` passes `%jd` instead of `%ld` to `sprintf`, with a signed or an unsigned 64-bit argument.
    {
      in: functions.str_format,
      from: 'i32.const 108; i32.store16 0 0',
      to: 'i32.const 106; i32.store16 0 0',
      count: 2,
    },
    {
      in: functions.str_format,
      from: 'i32.store 2 32',
      to: `drop; local.get 12; i64.trunc_sat_f64_s; i64.const ${-(2n ** 63n)}; ${isBelow(2 ** 63)}; select
        i64.store 3 32`,
    },
    {
      in: functions.str_format,
      from: 'i32.store 2 48',
      to: `drop; local.get 12; i64.trunc_sat_f64_s; local.get 12; i64.trunc_sat_f64_u; ${isBelow(0)}; select
        i64.const 0; ${isBelow(2 ** 64)}; select; i64.store 3 48`,
    },
  ]
}
