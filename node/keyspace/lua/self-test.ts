/** Checks that the host's stack is large enough for the deepest script, since an overflow in `apply` stops a node. */
import { FRAMES_MAX, NESTING_MAX } from './limits.ts'

/**
 * The stack bytes reserved per interpreter frame and per library frame. Node 20 and 24 need up to 470 and 175 bytes on
 * x86-64. A test runs the deepest scripts with the reserved amount of stack.
 */
const INTERPRETER_FRAME_BYTES = 512
const LIBRARY_FRAME_BYTES = 224
const HOST_STACK_BYTES = FRAMES_MAX * INTERPRETER_FRAME_BYTES + NESTING_MAX * LIBRARY_FRAME_BYTES
const ARGUMENT_BYTES = 8

/** Returns the reason why this process cannot run scripts, if there is one. It does not load the interpreter. */
export function findScriptHostProblem(): string | undefined {
  if (typeof WebAssembly === 'undefined') return 'Lua scripts need WebAssembly: start Node without --jitless'
  try {
    // Probe the free stack space with a call whose arguments take up the required number of bytes.
    Reflect.apply(() => {}, undefined, new Array(HOST_STACK_BYTES / ARGUMENT_BYTES))
    return undefined
  } catch {
    return `Lua scripts need ${Math.ceil(HOST_STACK_BYTES / 1024)} KiB of free stack: raise or remove Node's --stack-size`
  }
}
