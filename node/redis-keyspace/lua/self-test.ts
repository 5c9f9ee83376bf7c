/**
 * Checks that the JavaScript stack is large enough for the most deeply nested script that is allowed. A stack overflow
 * while an entry is applied would stop the node.
 */
import { FRAMES_MAX, NESTING_MAX } from './limits.ts'

/**
 * The bytes of JavaScript's stack to reserve for each nested call in the Lua interpreter, and in a library function. On
 * x86-64, Node 20 and 24 need up to 470 and 175 bytes for these. A test runs the most deeply nested scripts with the
 * reserved amount of stack.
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
