/**
 * Compiles and runs Lua scripts (ADR 65). Each run starts from an image of the interpreter's memory that was taken just
 * after compiling. So a run's result and cost depend only on the script and its input. Each node has its own cache of
 * images, which affects neither results nor costs.
 */
import { error } from '../base/errors.ts'
import { Meter } from '../base/meter.ts'
import { ErrorReply, type Reply } from '../base/replies.ts'
import { Type } from './api.ts'
import { COMPILE_UNITS_MAX, Cost, exceeded, interpreterFault, MEMORY_BYTES } from './limits.ts'
import type { Image } from './memory.ts'
import { popReply, readLine, setItems } from './replies.ts'
import { Run, type ScriptHost } from './run.ts'
import { buildSandbox, Slot } from './sandbox.ts'
import { parseShebang, type Shebang } from './shebang.ts'
import { Vm } from './vm.ts'

const CACHE_BYTES_MAX = 32 * 1024 * 1024
const IMAGE_BYTES_PER_UNIT = 128
/** A script may allocate this much before Lua's garbage collector starts. Most scripts never reach it. */
const BYTES_BEFORE_COLLECTION = 1024 * 1024

export interface Script {
  readonly sha: string
  readonly source: string
  readonly shebang: Shebang | undefined
  readonly image: Image
  /**
   * The work units for compiling the script. They are the same whether this node has compiled it or found it in the
   * cache.
   */
  readonly compileUnits: number
}

export class Engine {
  #vm: Vm | undefined
  /** The interpreter with a larger memory, for long attempts. Only the pages that a script has used take real memory. */
  #largeVm: Vm | undefined
  /** A snapshot of the interpreter's memory before any script is loaded. */
  #base: Image | undefined
  /** The compiled scripts by SHA-1, least recently used first. */
  readonly #cache = new Map<string, Script>()
  #cacheBytes = 0

  get cacheBytes(): number {
    return this.#cacheBytes
  }

  /** Returns the compiled script. If it does not compile, this charges the meter for the attempt, and throws. */
  compile(sha: string, source: string, meter: Meter): Script {
    const cached = this.#cache.get(sha)
    // Compare the source too before using a cached script, since SHA-1 hashes can collide.
    const script = cached?.source === source ? cached : this.#compile(sha, source, meter)
    if (cached !== undefined) this.#evict(cached)
    this.#cache.set(sha, script)
    this.#cacheBytes += bytesOf(script)
    while (this.#cacheBytes > CACHE_BYTES_MAX) this.#evict(this.#cache.values().next().value!)
    return script
  }

  /**
   * Runs a script, and returns its result or its error as a reply. Throws `Abort` if the script exceeds a limit.
   * Exceptions that `host` throws are passed on.
   */
  run(script: Script, keys: readonly string[], args: readonly string[], host: ScriptHost, isReadOnly: boolean): Reply {
    host.meter.charge(Cost.run + Math.ceil(script.image.heap.length / IMAGE_BYTES_PER_UNIT))
    return this.#enter(this.#vmWith(host.scriptBytes), script.image, host.meter, (lua) => {
      const run = new Run(host, isReadOnly || script.shebang?.mayWrite === false)
      lua.run = run
      lua.pushCopy(Slot.keys)
      setItems(lua, keys, false)
      lua.pushCopy(Slot.args)
      setItems(lua, args, false)
      lua.pop(2)
      return lua.protectedCall(0, 1, Slot.errorHandler) ? popReply(lua, run.isResp3) : readError(lua, script.sha)
    })
  }

  #evict(script: Script): void {
    this.#cache.delete(script.sha)
    this.#cacheBytes -= bytesOf(script)
  }

  #compile(sha: string, source: string, meter: Meter): Script {
    const budget = new Meter(COMPILE_UNITS_MAX)
    try {
      budget.charge(Cost.compile)
      budget.chargeBytes(source.length)
      const shebang = parseShebang(source)
      const image = this.#enter(this.#vmWith(), undefined, budget, (lua) => {
        if (!lua.load(source.slice(shebang?.length), '@user_script'))
          throw error(`Error compiling script (new function): ${readLine(lua)}`)
        lua.postponeCollection(BYTES_BEFORE_COLLECTION)
        return lua.memory.snapshot()
      })
      return { sha, source, shebang, image, compileUnits: budget.used }
    } catch (thrown) {
      meter.charge(Math.min(budget.used, budget.limit))
      throw budget.used > budget.limit ? exceeded(`${budget.limit} work units for compiling`) : thrown
    }
  }

  /** Gives back the memory that long attempts have used beyond the usual size. Call it when one has ended. */
  release(): void {
    if ((this.#largeVm?.memory.usedBytes ?? 0) > MEMORY_BYTES) this.#largeVm = undefined
  }

  #vmWith(memoryBytes = MEMORY_BYTES): Vm {
    if (memoryBytes === MEMORY_BYTES) this.#vm ??= this.#start(memoryBytes)
    else if (this.#largeVm?.memory.bytes.length !== memoryBytes) this.#largeVm = this.#start(memoryBytes)
    return memoryBytes === MEMORY_BYTES ? this.#vm! : this.#largeVm!
  }

  #enter<Result>(lua: Vm, image: Image | undefined, meter: Meter, work: (lua: Vm) => Result): Result {
    lua.reset(image ?? this.#base!, meter)
    try {
      return work(lua)
    } catch (thrown) {
      if (!(thrown instanceof WebAssembly.RuntimeError) && thrown !== interpreterFault) throw thrown
      // Discard the interpreter after a WebAssembly trap or another internal fault. It may have written to memory that
      // `reset` does not clear.
      if (lua === this.#vm) this.#vm = undefined
      else this.#largeVm = undefined
      throw interpreterFault
    } finally {
      lua.run = undefined
      lua.settle()
    }
  }

  #start(memoryBytes: number): Vm {
    const lua = new Vm(memoryBytes)
    buildSandbox(lua)
    this.#base = lua.memory.snapshot()
    return lua
  }
}

/** All state machines of a process share one engine, which loads the interpreter for its first script. */
export const engine = new Engine()

function bytesOf({ source, image }: Script): number {
  return source.length + image.statics.length + image.heap.length
}

function readError(lua: Vm, sha: string): ErrorReply {
  // The error handler normally returns a table. If the handler itself has failed, the error is a string instead.
  if (lua.type(-1) !== Type.table) return error(`Error running script f_${sha}, ${readLine(lua)}`)
  lua.pushField('text')
  const text = lua.isText(-1) ? readLine(lua) : 'ERR unknown error'
  lua.pop()
  return new ErrorReply(lua.pushField('place') === Type.string ? `${text} script: ${sha}, on ${readLine(lua)}.` : text)
}
