/**
 * The Lua library `struct`, with the same interface as Roberto Ierusalimschy's library. Sizes and byte order are those
 * of x86-64.
 */
import { Buffer } from 'node:buffer'
import { Cost } from '../limits.ts'
import { INT64_LIMIT, packFloat, packInteger, unpackInteger } from '../numbers.ts'
import { LuaError, type Stack } from '../stack.ts'
import type { Library } from '../vm.ts'

const sizes = new Map(
  Object.entries({ b: 1, B: 1, h: 2, H: 2, i: 4, I: 4, l: 8, L: 8, T: 8, f: 4, d: 8, x: 1, c: 1, s: 0 }),
)
const INTEGER_BYTES_MAX = 32

interface Field {
  readonly option: string
  readonly size: number
  readonly alignment: number
  readonly isBigEndian: boolean
}

export const struct: Library = {
  pack(lua) {
    const fields = fieldsOf(lua, lua.string(1))
    // Push a nil after the arguments, so that the error for a missing argument says "nil", as in Redis.
    lua.push(undefined)
    let packed = ''
    let index = 2
    for (const field of fields) {
      packed += '\0'.repeat(padding(packed.length, field))
      packed += field.option === 'x' ? '\0' : packField(lua, field, index++)
    }
    return lua.push(packed)
  },
  unpack(lua) {
    const fields = fieldsOf(lua, lua.string(1))
    const bytes = lua.bytes(2)
    let at = lua.integer(3, 1) - 1
    if (at === -1) throw new LuaError('offset must be 1 or greater', 3)
    const args = lua.size
    for (const field of fields) {
      const { option } = field
      at += padding(at, field)
      const size = option === 'c' && field.size === 0 ? popSize(lua, args) : field.size
      if (!(at >= 0 && size >= 0 && at + size <= bytes.length)) throw new LuaError('data string too short', 2)
      lua.reserve(2)
      const end = option === 's' ? bytes.indexOf(0, at) : at + size
      lua.charge(((end < 0 ? bytes.length : end) - at) >>> 4)
      if (end < 0) throw new LuaError('unfinished string in data')
      if (option === 's' || option === 'c') lua.api.lua_pushlstring(lua.state, bytes.byteOffset + at, end - at)
      else if (option !== 'x') lua.push(unpackNumber(bytes.subarray(at, end), field))
      at = option === 's' ? end + 1 : end
    }
    lua.push(at + 1)
    return lua.size - args
  },
  size(lua) {
    let size = 0
    for (const field of fieldsOf(lua, lua.string(1))) {
      if (field.option === 's') throw new LuaError("option 's' has no fixed size", 1)
      if (field.option === 'c' && field.size === 0) throw new LuaError("option 'c0' has no fixed size", 1)
      size += padding(size, field) + field.size
    }
    return lua.push(size)
  },
}

function* fieldsOf(lua: Stack, format: string): Generator<Field> {
  let isBigEndian = false
  let alignment = 1
  lua.charge(Cost.number)
  for (const [item] of format.matchAll(/[iIc!]\d*|./gs)) {
    lua.charge(Cost.number)
    const option = item[0]!
    const size = item.length > 1 ? Number(item.slice(1)) : (sizes.get(option) ?? 8)
    if (size > 0x7fff_ffff) throw new LuaError('integral size overflow')
    if (option === '<' || option === '>') isBigEndian = option === '>'
    else if (option === '!') {
      if (size === 0 || (size & (size - 1)) !== 0) throw new LuaError(`alignment ${size} is not a power of 2`)
      alignment = size
    } else if (option !== 'c' && size > INTEGER_BYTES_MAX)
      throw new LuaError(`integral size ${size} is larger than limit of ${INTEGER_BYTES_MAX}`)
    else if (sizes.has(option)) yield { option, size, alignment, isBigEndian }
    else if (option !== ' ') throw new LuaError(`invalid format option '${option}'`, 1)
  }
}

function padding(at: number, { option, size, alignment }: Field): number {
  const unit = Math.min(size, alignment)
  return size === 0 || option === 'c' ? 0 : (unit - (at & (unit - 1))) & (unit - 1)
}

function packField(lua: Stack, { option, size, isBigEndian }: Field, index: number): string {
  if (option === 'c' || option === 's') {
    const text = lua.string(index)
    if (text.length < size) throw new LuaError('string too short', index + 1)
    return option === 's' ? `${text}\0` : text.slice(0, size || text.length)
  }
  const value = lua.number(index)
  const integer = value >= 2 * INT64_LIMIT ? 0 : value >= -INT64_LIMIT ? Math.trunc(value) : -INT64_LIMIT
  const isFloat = option === 'f' || option === 'd'
  const packed = isFloat ? packFloat(value, size) : packInteger(integer, Math.min(size, 8)).padStart(size, '\0')
  return isBigEndian ? packed : [...packed].reverse().join('')
}

/** Pops the previously unpacked value, which the format option `c0` uses as the length of its string. */
function popSize(lua: Stack, args: number): number {
  if (lua.size === args || lua.api.lua_isnumber(lua.state, -1) === 0)
    throw new LuaError("format 'c0' needs a previous size")
  const size = Math.trunc(lua.number(-1))
  lua.pop()
  return size
}

function unpackNumber(bytes: Buffer, { option, size, isBigEndian }: Field): number {
  const ordered = isBigEndian ? bytes : Buffer.from(bytes).reverse()
  if (option === 'f') return ordered.readFloatBE()
  if (option === 'd') return ordered.readDoubleBE()
  return size === 0 ? 0 : unpackInteger(ordered, Math.max(0, size - 8), Math.min(size, 8), option >= 'a')
}
