/**
 * Lua's stack, as host functions see it. Indexes are those of the C API. Simple values are read and written directly
 * in the memory, which saves most calls into WebAssembly. No method calls a metamethod, so none runs a script's code.
 */
import { type Api, Type } from './api.ts'
import { Cost, exceeded, interpreterFault } from './limits.ts'
import { Memory } from './memory.ts'

/** Offsets in the structs `lua_State`, `global_State`, `TValue`, `TString` and `Table`. */
const Offset = {
  top: 8,
  base: 12,
  global: 16,
  threshold: 64,
  allocated: 68,
  type: 8,
  length: 12,
  text: 16,
  marked: 5,
  nodeBits: 7,
  nodes: 16,
}
const SLOT_BYTES = 16
const READ_ONLY_BIT = 128
export const NAN_HIGH_WORD = 0xfff8_0000

/** Thrown by a host function to raise a Lua error. If `argument` is set, the error blames that argument. */
export class LuaError {
  readonly text: string
  readonly argument: number | undefined

  constructor(text: string, argument?: number) {
    this.text = text
    this.argument = argument
  }
}

export class Stack {
  readonly api: Api
  readonly memory: Memory
  /** The address of the running coroutine. */
  state = 0

  constructor(api: Api) {
    this.api = api
    this.memory = new Memory(api)
  }

  charge(units: number): void {
    this.api.spend(Math.min(units, 0x4000_0000))
  }

  get size(): number {
    return (this.memory.word(this.state + Offset.top) - this.memory.word(this.state + Offset.base)) >> 4
  }

  /** Makes room for this many more values on the Lua stack. A host function starts with only 20 free slots. */
  reserve(slots: number): void {
    if (this.api.lua_checkstack(this.state, slots) === 0) throw exceeded("8000 values on Lua's stack")
  }

  pop(count = 1): void {
    this.memory.words[(this.state + Offset.top) >> 2]! -= count * SLOT_BYTES
  }

  type(index: number): number {
    return index > this.size ? Type.none : this.memory.word(this.#slot(index) + Offset.type)
  }

  isText(index: number): boolean {
    const type = this.type(index)
    return type === Type.string || type === Type.number
  }

  boolean(index: number): boolean {
    return this.memory.word(this.#slot(index)) !== 0
  }

  /** Reads a number or a numeric string. Raises an error about the argument for any other value. */
  number(index: number): number {
    if (this.type(index) !== Type.number) return this.api.luaL_checknumber(this.state, index)
    return this.memory.floats[this.#slot(index) >> 3]!
  }

  /** Reads a number as C's `int`. The argument is optional if there is a `fallback`. */
  integer(index: number, fallback?: number): number {
    return fallback !== undefined && this.type(index) <= Type.nil ? fallback : this.number(index) | 0
  }

  /** Reads a string, or converts a number in place. Raises an error about the argument for any other value. */
  string(index: number): string {
    if (this.type(index) !== Type.string) this.api.luaL_checklstring(this.state, index, 0)
    const address = this.memory.word(this.#slot(index))
    const length = this.memory.word(address + Offset.length) >>> 0
    this.charge(Cost.value + (length >>> 2))
    return this.memory.text(address + Offset.text, length)
  }

  /** Returns a Lua string's bytes as a view of the interpreter's memory, valid while the string is on the stack. */
  bytes(index: number): Buffer {
    const text = this.api.luaL_checklstring(this.state, index, 0)
    const length = this.memory.word(text - Offset.text + Offset.length)
    if (text < 0 || length < 0) throw interpreterFault
    this.charge(Cost.value)
    return this.memory.bytes.subarray(text, text + length)
  }

  /** Pushes a value (undefined as `nil`, null as `cjson.null`). Returns 1, as a host function's result count. */
  push(value: string | number | boolean | null | undefined): 1 {
    if (typeof value === 'string') this.#pushString(value)
    else if (typeof value === 'number') this.#pushNumber(value)
    else if (value === undefined) this.#pushSlot(Type.nil)
    else this.memory.words[this.#pushSlot(value === null ? Type.pointer : Type.boolean) >> 2] = value ? 1 : 0
    return 1
  }

  pushCopy(index: number): void {
    this.api.lua_pushvalue(this.state, index)
  }

  pushTable(items = 0, fields = 0): void {
    this.api.lua_createtable(this.state, items, fields)
  }

  pushRecord(name: string, value: string | number): 1 {
    this.pushTable(0, 1)
    this.setField(name, value)
    return 1
  }

  /** Whether the table on top of the stack has no hash part, and so certainly has no named fields. */
  get isPlainArray(): boolean {
    const { memory } = this
    const table = memory.word(this.#slot(-1))
    return (
      memory.bytes[table + Offset.nodeBits] === 0 &&
      memory.word(memory.word(table + Offset.nodes) + Offset.type) === Type.nil
    )
  }

  /** Pushes the field `name` of the table on top of the stack, and returns the field's Lua type. */
  pushField(name: string): number {
    this.push(name)
    this.api.lua_rawget(this.state, -2)
    return this.type(-1)
  }

  /** Pushes the array item at `position` of the table on top of the stack, and returns the item's Lua type. */
  pushItem(position: number): number {
    this.api.lua_rawgeti(this.state, -1, position)
    return this.type(-1)
  }

  /** Calls `lua_next`: pops a key, and pushes the table's next key and value. Returns false at the table's end. */
  next(): boolean {
    this.charge(Cost.value >> 2)
    return this.api.lua_next(this.state, -2) !== 0
  }

  /** Sets a field of the table on top of the stack. */
  setField(name: string, value: string | number | null): void {
    this.push(name)
    this.push(value)
    this.setPair()
  }

  /** Pops a key and a value into the table below them. */
  setPair(): void {
    this.api.lua_rawset(this.state, -3)
  }

  /** Pops a value, and stores it at the array index `position` of the table that is then on top of the stack. */
  setItem(position: number): void {
    this.api.lua_rawseti(this.state, -2, position)
  }

  /** A patch of the interpreter enforces the read-only mark (scripts/lua/patches.js). */
  markReadOnly(index: number): void {
    this.memory.bytes[this.api.lua_topointer(this.state, index) + Offset.marked]! |= READ_ONLY_BIT
  }

  /** Lets the script allocate this much before the garbage collector's next step. */
  postponeCollection(bytes: number): void {
    const global = this.memory.word(this.state + Offset.global)
    this.memory.words[(global + Offset.threshold) >> 2] = this.memory.word(global + Offset.allocated) + bytes
  }

  /** Raises the value on top of the stack as a Lua error. */
  raise(): never {
    return this.api.lua_error(this.state)
  }

  #slot(index: number): number {
    if (index < 0) return this.memory.word(this.state + Offset.top) + index * SLOT_BYTES
    return this.memory.word(this.state + Offset.base) + (index - 1) * SLOT_BYTES
  }

  #pushSlot(type: number): number {
    const slot = this.memory.word(this.state + Offset.top)
    this.memory.words[(this.state + Offset.top) >> 2] = slot + SLOT_BYTES
    this.memory.words[(slot + Offset.type) >> 2] = type
    return slot
  }

  #pushNumber(value: number): void {
    const slot = this.#pushSlot(Type.number)
    // Write NaN with a fixed bit pattern, so that all nodes agree. JavaScript leaves the bits of a NaN undefined.
    this.memory.floats[slot >> 3] = Number.isNaN(value) ? 0 : value
    if (Number.isNaN(value)) this.memory.words[(slot >> 2) + 1] = NAN_HIGH_WORD
  }

  #pushString(text: string): void {
    this.charge(Cost.value + (text.length >>> 4))
    const address = this.memory.stage(text)
    this.api.lua_pushlstring(this.state, address, text.length)
    this.memory.release(address)
  }
}
