/** The limits of a script, and the costs of the host's work in meter units. All of them belong to the machine version. */
import { Abort } from '../base/meter.ts'

/** The nested calls of C functions. A `pcall` takes about 8, and a call from Lua to Lua takes none. */
export const FRAMES_MAX = 600
/** The nested tables of a value in JSON or MessagePack. */
export const NESTING_MAX = 1000
/** The nested tables of a script's reply. */
export const REPLY_NESTING_MAX = 128
export const COMPILE_UNITS_MAX = 10_000_000

export const Cost = {
  /** Starting a script, besides copying its image. */
  run: 500,
  /** Compiling an empty script, and saving its image. */
  compile: 10_000,
  hostCall: 20,
  command: 100,
  /** Converting one value to or from Lua. */
  value: 25,
  /** Formatting or parsing a number that is not a small integer, or a step with big integers. */
  number: 200,
  hash: 600,
  /** Raising an error, which takes JavaScript exceptions, and unwinding each frame. */
  error: 3000,
  unwoundFrame: 200,
} as const

export function exceeded(limit: string): Abort {
  return new Abort('LimitExceeded', `the script has exceeded the limit of ${limit}, and has changed nothing`)
}

export function checkNesting(depth: number, limit: number = NESTING_MAX): void {
  if (depth > limit) throw exceeded(`${limit} nested tables`)
}

/** The interpreter has trapped. The text of the trap is left out, since it depends on the version of Node. */
export const interpreterFault = new Abort(
  'LimitExceeded',
  'the script has caused a fault in the Lua interpreter, and has changed nothing',
)
