/** The library `bit`, with the interface of Mike Pall's Lua BitOp. All results are signed 32-bit integers. */
import { Cost } from '../limits.ts'
import type { HostFunction, Library, Vm } from '../vm.ts'

/** Adding 2^52 + 2^51 rounds a number to an integer, and leaves that in the low bits of the double. */
const ROUNDING = 6_755_399_441_055_744
const view = new DataView(new ArrayBuffer(8))

function bits(lua: Vm, index: number): number {
  view.setFloat64(0, (lua.number(index) || 0) + ROUNDING)
  return view.getInt32(4)
}

function unary(operate: (value: number) => number): HostFunction {
  return (lua) => lua.push(operate(bits(lua, 1)))
}

function shift(operate: (value: number, count: number) => number): HostFunction {
  return (lua) => lua.push(operate(bits(lua, 1), bits(lua, 2)) | 0)
}

function fold(operate: (left: number, right: number) => number): HostFunction {
  return (lua) => {
    lua.charge(4 * lua.size)
    let result = bits(lua, 1)
    for (let index = lua.size; index > 1; index--) result = operate(result, bits(lua, index))
    return lua.push(result)
  }
}

export const bit: Library = {
  tobit: unary((value) => value),
  bnot: unary((value) => ~value),
  bswap: unary((value) => (value >>> 24) | ((value >>> 8) & 0xff00) | ((value & 0xff00) << 8) | (value << 24)),
  band: fold((left, right) => left & right),
  bor: fold((left, right) => left | right),
  bxor: fold((left, right) => left ^ right),
  lshift: shift((value, count) => value << count),
  rshift: shift((value, count) => value >>> count),
  arshift: shift((value, count) => value >> count),
  rol: shift((value, count) => (value << count) | (value >>> -count)),
  ror: shift((value, count) => (value >>> count) | (value << -count)),
  tohex(lua) {
    lua.charge(2 * Cost.value)
    const digits = (bits(lua, 1) >>> 0).toString(16).padStart(8, '0')
    const count = lua.size < 2 ? 8 : bits(lua, 2)
    return lua.push((count < 0 ? digits.toUpperCase() : digits).slice(Math.max(0, 8 - Math.abs(count))))
  },
}
