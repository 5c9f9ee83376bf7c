/** The library `cmsgpack`, with the interface of lua-cmsgpack. As in Redis, it has no binary or extension types. */
import { Type } from '../api.ts'
import { Cost, checkNesting } from '../limits.ts'
import { INT64_LIMIT, packFloat, packInteger, unpackInteger } from '../numbers.ts'
import { LuaError, type Stack } from '../stack.ts'
import type { Library } from '../vm.ts'

/** Tables that are nested deeper than this are encoded as nil, which also stops cyclic references. */
const PACKED_NESTING_MAX = 16

export const cmsgpack: Library = {
  pack(lua) {
    if (lua.size === 0) throw new LuaError('MessagePack pack needs input.', 0)
    let packed = ''
    for (let index = 1; index <= lua.size; index++) {
      lua.pushCopy(index)
      packed += popPacked(lua, 0)
    }
    return lua.push(packed)
  },
  unpack: (lua) => unpack(lua, 0, 0),
  unpack_one: (lua) => unpack(lua, 1, lua.integer(2, 0)),
  unpack_limit: (lua) => unpack(lua, lua.integer(2), lua.integer(3, 0)),
  _NAME: 'cmsgpack',
  _VERSION: 'lua-cmsgpack 0.4.0',
}

function popPacked(lua: Stack, depth: number): string {
  lua.charge(2 * Cost.value)
  const type = lua.type(-1)
  let packed = '\xc0'
  if (type === Type.number) packed = packNumber(lua.number(-1))
  else if (type === Type.boolean) packed = lua.boolean(-1) ? '\xc3' : '\xc2'
  else if (type === Type.table && depth < PACKED_NESTING_MAX) packed = packTable(lua, depth + 1)
  else if (type === Type.string) {
    const text = lua.string(-1)
    const { length } = text
    packed = (length < 32 ? tagged(0xa0 + length) : length < 256 ? tagged(0xd9, length, 1) : wide(0xda, length)) + text
  }
  lua.pop()
  return packed
}

function tagged(tag: number, value = 0, size = 0): string {
  return String.fromCharCode(tag) + packInteger(value, size)
}

function wide(tag: number, length: number): string {
  return length <= 0xffff ? tagged(tag, length, 2) : tagged(tag + 1, length, 4)
}

function packNumber(value: number): string {
  if (!Number.isInteger(value) || value >= INT64_LIMIT || value < -INT64_LIMIT)
    return Math.fround(value) === value ? `\xca${packFloat(value, 4)}` : `\xcb${packFloat(value, 8)}`
  if (value >= -32 && value < 128) return tagged(value & 0xff)
  const range = value < 0 ? -2 * value - 1 : value
  const width = range <= 0xff ? 0 : range <= 0xffff ? 1 : range <= 0xffff_ffff ? 2 : 3
  return tagged((value < 0 ? 0xd0 : 0xcc) + width, value, 1 << width)
}

function packTable(lua: Stack, depth: number): string {
  lua.reserve(4)
  let count = 0
  let highest = 0
  for (lua.push(undefined); lua.next(); lua.pop()) {
    const key = lua.type(-2) === Type.number ? lua.number(-2) : 0
    highest = Number.isInteger(key) && key > 0 ? Math.max(highest, key) : Infinity
    count++
  }
  const isArray = highest === count
  let packed = count < 16 ? tagged((isArray ? 0x90 : 0x80) + count) : wide(isArray ? 0xdc : 0xde, count)
  if (isArray) {
    for (let position = 1; position <= count; position++) {
      lua.pushItem(position)
      packed += popPacked(lua, depth)
    }
  } else {
    for (lua.push(undefined); lua.next();) {
      lua.pushCopy(-2)
      packed += popPacked(lua, depth) + popPacked(lua, depth)
    }
  }
  return packed
}

/** Decodes MessagePack onto the Lua stack. With a limit or offset, first pushes the next offset (-1 at the end). */
function unpack(lua: Stack, limit: number, offset: number): number {
  const bytes = lua.bytes(1)
  if (offset < 0 || limit < 0)
    throw new LuaError(`Invalid request to unpack with offset of ${offset} and limit of ${bytes.length}.`)
  if (offset > bytes.length) throw new LuaError(`Start offset ${offset} greater than input length ${bytes.length}.`)
  const isAll = limit === 0 && offset === 0
  const unpacker = new Unpacker(lua, bytes, offset)
  let count = 0
  for (; unpacker.at < bytes.length && (isAll || count < limit); count++) {
    lua.reserve(2)
    unpacker.pushValue(1)
  }
  if (isAll) return count
  lua.push(unpacker.at === bytes.length ? -1 : unpacker.at)
  lua.api.lua_insert(lua.state, -count - 1)
  return count + 1
}

class Unpacker {
  readonly #lua: Stack
  readonly #bytes: Buffer
  at: number

  constructor(lua: Stack, bytes: Buffer, at: number) {
    this.#lua = lua
    this.#bytes = bytes
    this.at = at
  }

  pushValue(depth: number): void {
    const lua = this.#lua
    lua.charge(Cost.value)
    const tag = this.#bytes[this.#skip(1)]!
    const isShort = tag >= 0x80 && tag < 0xa0
    if (!isShort && (tag < 0xdc || tag > 0xdf)) return this.#pushScalar(tag)
    const count = isShort ? tag & 15 : this.#integer(2 << (tag & 1))
    checkNesting(depth)
    lua.reserve(3)
    lua.pushTable()
    for (let position = 1; position <= count; position++) {
      this.pushValue(depth + 1)
      if (tag < 0x90 || tag >= 0xde) {
        this.#checkKey()
        this.pushValue(depth + 1)
        lua.setPair()
      } else lua.setItem(position)
    }
  }

  /**
   * Rejects nil and NaN as table keys. Lua would reject them too, but would then run the script's error handler while
   * the JavaScript stack is deep in nested decoder calls.
   */
  #checkKey(): void {
    const type = this.#lua.type(-1)
    if (type === Type.nil) throw new LuaError('table index is nil')
    if (type === Type.number && Number.isNaN(this.#lua.number(-1))) throw new LuaError('table index is NaN')
  }

  #pushScalar(tag: number): void {
    const lua = this.#lua
    if (tag < 0x80 || tag >= 0xe0) lua.push((tag << 24) >> 24)
    else if (tag < 0xc0) this.#pushString(tag & 31)
    else if (tag === 0xc0) lua.push(undefined)
    else if (tag === 0xc2 || tag === 0xc3) lua.push(tag === 0xc3)
    else if (tag === 0xca) lua.push(this.#bytes.readFloatBE(this.#skip(4)))
    else if (tag === 0xcb) lua.push(this.#bytes.readDoubleBE(this.#skip(8)))
    // Redis reads even an unsigned 64-bit integer as signed.
    else if (tag >= 0xcc && tag <= 0xd3) lua.push(this.#integer(1 << (tag & 3), tag >= 0xcf))
    else if (tag >= 0xd9) this.#pushString(this.#integer(1 << (tag - 0xd9)))
    else throw new LuaError('Bad data format in input.')
  }

  #pushString(length: number): void {
    this.#lua.api.lua_pushlstring(this.#lua.state, this.#bytes.byteOffset + this.#skip(length), length)
  }

  #integer(size: number, isSigned = false): number {
    return unpackInteger(this.#bytes, this.#skip(size), size, isSigned)
  }

  #skip(length: number): number {
    if (this.at + length > this.#bytes.length) throw new LuaError('Missing bytes in input.')
    this.at += length
    return this.at - length
  }
}
