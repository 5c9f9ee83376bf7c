/**
 * An instance of the interpreter, with its imports. Lua's errors unwind as the exception `UNWIND`, and protected calls
 * catch only that. So any other exception ends the script at once, and no Lua code sees it.
 */
import { Buffer } from 'node:buffer'
import { brotliDecompressSync } from 'node:zlib'
import { Meter, OverBudget } from '../base/meter.ts'
import type { Api } from './api.ts'
import { Cost, exceeded, FRAMES_MAX, interpreterFault, MEMORY_BYTES } from './limits.ts'
import type { Image } from './memory.ts'
import { parseUnsigned } from './numbers.ts'
import type { Run } from './run.ts'
import { LuaError, Stack } from './stack.ts'
import { compressedWasm } from './wasm.generated.js'

/** A JavaScript function that Lua can call. It reads its arguments from the stack, and returns its result count. */
export type HostFunction = (lua: Vm, run: Run) => number
export type Library = Readonly<Record<string, HostFunction | string | number | null>>

const PAGE_BYTES = 64 * 1024
const UNWIND = Symbol('Lua error')
/**
 * The codes by which the interpreter says which limit a script has exceeded, when it calls the host function `stop`.
 */
const Stop = { units: 0, depth: 1, memory: 2 }
/** The position of the first host function in the interpreter's function table. */
const FIRST_HOST_POINTER = 177
/** The addresses of constant strings. They are in the first KiB of memory, which the interpreter does not use. */
const READ_ONLY_ERROR_AT = 16
const CHUNK_NAME_AT = 64

let compiled: WebAssembly.Module | undefined

export class Vm extends Stack {
  /** The state of the running script, which the library functions use. Undefined between runs. */
  run: Run | undefined
  readonly #mainState: number
  readonly #functions: HostFunction[] = []
  #meter = new Meter()
  /** The work units that the interpreter had left when the meter was last updated. */
  #granted = 0

  constructor(memoryBytes: number) {
    compiled ??= new WebAssembly.Module(brotliDecompressSync(Buffer.from(compressedWasm(), 'base64')))
    const env = {
      stop: (reason: number) => this.#stop(reason),
      protect: (pointer: number, state: number, data: number) => this.#protect(pointer, state, data),
      host: (state: number, id: number) => this.#callHost(state, id),
      unwind: () => {
        throw UNWIND
      },
      parseUnsigned: (state: number) => {
        this.state = state
        const text = this.string(1)
        this.charge(Cost.value * text.length)
        return parseUnsigned(text, this.integer(2))
      },
    }
    const api = { ...new WebAssembly.Instance(compiled, { env }).exports } as unknown as Api
    if (memoryBytes > MEMORY_BYTES) api.memory.grow((memoryBytes - MEMORY_BYTES) / PAGE_BYTES)
    super(api)
    this.grant()
    this.api.set_frames(FRAMES_MAX)
    this.api.__wasm_call_ctors()
    this.memory.bytes.write('Attempt to modify a readonly table', READ_ONLY_ERROR_AT)
    this.#mainState = this.api.luaL_newstate()
    this.state = this.#mainState
  }

  /** Discards all state of the previous run, even if that was interrupted. */
  reset(image: Image, meter: Meter): void {
    this.memory.restore(image)
    this.state = this.#mainState
    this.api.set_frames(FRAMES_MAX)
    this.#meter = meter
    this.grant()
  }

  /** Charges the meter for the interpreter's work since the last update. Call it before other code uses the meter. */
  settle(): void {
    const units = this.#granted - this.api.get_units()
    this.#granted -= units
    if (units > 0) this.#meter.charge(units)
  }

  /** Gives the interpreter the rest of the meter's budget. Call it after other code has used the meter. */
  grant(): void {
    this.#granted = Math.floor(Math.min(this.#meter.limit - this.#meter.used, 0x3fff_ffff))
    this.api.set_units(this.#granted)
  }

  /**
   * Compiles the source, and pushes the resulting function onto the Lua stack. On failure, pushes the error text
   * instead and returns false.
   */
  load(source: string, name: string): boolean {
    this.memory.bytes.write(`${name}\0`, CHUNK_NAME_AT)
    const address = this.memory.stage(source)
    const status = this.api.luaL_loadbuffer(this.state, address, source.length, CHUNK_NAME_AT)
    this.memory.release(address)
    return status === 0
  }

  /**
   * Calls a Lua function, as `lua_pcall` does. The function and then its arguments must be on the stack. If the call
   * fails, returns false and leaves the error on the stack.
   */
  protectedCall(args: number, results: number, handler = 0): boolean {
    const { state } = this
    const status = this.api.lua_pcall(state, args, results, handler)
    this.state = state
    return status === 0
  }

  /**
   * Adds a library's functions and constants to the table on top of the stack. Every function must first be defined
   * while the interpreter is set up, so that its index in the function table is always the same.
   */
  define(library: Library, upvalue?: number): void {
    for (const [name, value] of Object.entries(library)) {
      this.push(name)
      if (typeof value === 'function') {
        if (!this.#functions.includes(value)) this.#functions.push(value)
        const upvalues = upvalue === undefined ? 0 : this.push(upvalue)
        this.api.lua_pushcclosure(this.state, FIRST_HOST_POINTER + this.#functions.indexOf(value), upvalues)
      } else this.push(value)
      this.setPair()
    }
  }

  #stop(reason: number): never {
    // Charge the script's work first. If that exceeds the limit on work units, this call throws the meter's error.
    this.settle()
    if (reason === Stop.depth) throw exceeded(`${FRAMES_MAX} nested calls in the interpreter`)
    if (reason === Stop.units) throw exceeded('work units')
    throw new OverBudget('memory', 'script', `${this.memory.bytes.length / 1024 / 1024} MiB of memory`)
  }

  #protect(pointer: number, state: number, data: number): void {
    const { api } = this
    const stackPointer = api.get_stackPointer()
    const frames = api.get_frames()
    try {
      api.spend(Cost.hostCall)
      api.invoke(pointer, state, data)
    } catch (thrown) {
      if (thrown !== UNWIND) throw thrown
      api.spend(Cost.error + Cost.unwoundFrame * (frames - api.get_frames()))
      api.set_stackPointer(stackPointer)
      api.set_frames(frames)
    }
  }

  #callHost(state: number, id: number): number {
    const hostFunction = this.#functions[id]
    if (hostFunction === undefined) throw interpreterFault
    this.state = state
    this.api.spend(Cost.hostCall)
    try {
      return hostFunction(this, this.run!)
    } catch (thrown) {
      if (!(thrown instanceof LuaError)) throw thrown
      // Raise the Lua error only here, so that an `xpcall` handler runs after the host function's stack has unwound.
      return this.#raise(thrown)
    }
  }

  #raise({ text, argument }: LuaError): never {
    const { api, state } = this
    this.charge(Cost.error + Cost.unwoundFrame * this.size)
    this.pop(this.size)
    api.luaL_where(state, 1)
    this.push(text)
    if (argument !== undefined) api.luaL_argerror(state, argument, api.lua_tolstring(state, -1, 0))
    api.lua_concat(state, 2)
    return this.raise()
  }
}
