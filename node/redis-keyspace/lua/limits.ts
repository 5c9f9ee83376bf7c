/** The limits of Lua scripts, and the work units charged for host functions. A change needs a new machine version. */
import { Abort } from '../base/meter.ts'

/** The depth limit for C calls in the interpreter. A `pcall` uses about 8 levels, and a Lua-to-Lua call none. */
export const FRAMES_MAX = 600
/** The maximum nesting depth of a value that a script encodes or decodes as JSON or MessagePack. */
export const NESTING_MAX = 1000
/** The maximum nesting depth of the tables in a script's reply. */
export const REPLY_NESTING_MAX = 128
/** The size of the interpreter's memory, unless a long attempt allows more. */
export const MEMORY_BYTES = 64 * 1024 * 1024
export const COMPILE_UNITS_MAX = 10_000_000

export const Cost = {
  /** The work units for starting a script. They do not include restoring the interpreter's memory from its snapshot. */
  run: 500,
  /** The base cost of compiling a script and saving a snapshot of the interpreter's memory. */
  compile: 10_000,
  hostCall: 20,
  command: 100,
  /** The cost of converting one value to or from Lua. */
  value: 25,
  /** The cost of formatting or parsing a number other than a small integer, or of one BigInt operation. */
  number: 200,
  hash: 600,
  /** The cost of raising a Lua error, which throws a JavaScript exception. Each unwound frame costs extra. */
  error: 3000,
  unwoundFrame: 200,
} as const

export function exceeded(limit: string): Abort {
  return new Abort('LimitExceeded', `the script has exceeded the limit of ${limit}, and has changed nothing`)
}

export function checkNesting(depth: number, limit: number = NESTING_MAX): void {
  if (depth > limit) throw exceeded(`${limit} nested tables`)
}

/** The error for a WebAssembly trap in the interpreter. It omits the trap's text, which depends on Node's version. */
export const interpreterFault = new Abort(
  'LimitExceeded',
  'the script has caused a fault in the Lua interpreter, and has changed nothing',
)
