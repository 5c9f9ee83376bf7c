/**
 * Adds the application's functions to the stack trace of an error. The error of a rejected call is created when a frame
 * arrives or a timer fires, so its own stack contains only the SDK.
 *
 * Recording a stack at each call would cost more than the call itself. Instead, the stack is captured in a promise
 * callback after a failure. V8 then lists the async functions that await the result, provided that each promise in the
 * chain has just one listener.
 */
import { MeshError } from '../../wire/errors.ts'

/** Matches a V8 stack frame outside Node's internals. */
const CALLER_FRAME = /^\s+at (?!.*node:internal)/

/** The stack of each error before `throwWithCaller` appended a caller, so that it can be reused for another caller. */
const originalStacks = new WeakMap<MeshError, string>()

/** Adds the awaiting async functions to the error's stack trace, and throws it. Pass this function to `catch`. */
export function throwWithCaller(error: unknown): never {
  if (!(error instanceof MeshError)) throw error
  const captured = { stack: '' }
  Error.captureStackTrace?.(captured, throwWithCaller)
  const callers = String(captured.stack)
    .split('\n')
    .filter((line) => CALLER_FRAME.test(line))
  if (callers.length === 0) throw error
  // One error may fail many calls, as when the client closes. Copy it, so that each caller gets its own stack trace.
  const shared = originalStacks.get(error)
  const own = shared === undefined ? error : copyOf(error)
  const original = shared ?? error.stack ?? ''
  originalStacks.set(own, original)
  const known = original.split('\n')
  own.stack = [original, ...callers.filter((line) => !known.includes(line))].join('\n')
  throw own
}

/**
 * Rejects a promise so that the error's stack trace lists the async functions that await the promise. `resolve` is the
 * promise's resolve function. `.catch(throwWithCaller)` has the same effect, but creates a second promise even for
 * calls that succeed.
 */
export function rejectWithCaller(resolve: (rejected: Promise<never>) => void, error: unknown): void {
  // V8 finds the awaiting callers only once `resolve` has chained the caller's promise to the rejected one. That takes
  // a microtask, so the error is thrown one microtask later.
  const linked = Promise.resolve().then(() => error)
  resolve(linked.then(throwWithCaller))
}

function copyOf(error: MeshError): MeshError {
  return Object.assign(new MeshError(error.code, error.message, { cause: error.cause }), error)
}
