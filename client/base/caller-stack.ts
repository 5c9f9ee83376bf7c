/**
 * Adds the caller to the stack of an error. The error of a rejected call is created when a frame arrives or a timer
 * fires, so its own stack contains only the SDK.
 *
 * Recording a stack with each call would cost more than the call. But inside a promise callback V8 lists the async
 * functions that await the result, provided that each promise in the chain has just one listener. So only failed calls
 * have a cost.
 */
import { MeshError } from '../../wire/errors.ts'

/** Matches a V8 stack frame outside Node's internals. */
const CALLER_FRAME = /^\s+at (?!.*node:internal)/

/** The stack of each error before `throwWithCaller` appended a caller, so that it can be reused for another caller. */
const originalStacks = new WeakMap<MeshError, string>()

/** Throws the error with the awaiting functions in its stack. Pass it to `catch` of the caller's promise. */
export function throwWithCaller(error: unknown): never {
  if (!(error instanceof MeshError)) throw error
  const captured = { stack: '' }
  Error.captureStackTrace?.(captured, throwWithCaller)
  const callers = String(captured.stack)
    .split('\n')
    .filter((line) => CALLER_FRAME.test(line))
  if (callers.length === 0) throw error
  // One error may fail many calls, for example when the client closes. Each further caller gets a copy.
  const shared = originalStacks.get(error)
  const own = shared === undefined ? error : copyOf(error)
  const original = shared ?? error.stack ?? ''
  originalStacks.set(own, original)
  const known = original.split('\n')
  own.stack = [original, ...callers.filter((line) => !known.includes(line))].join('\n')
  throw own
}

/**
 * Rejects a promise by passing a rejected promise to its `resolve`, so that the error's stack lists the async functions
 * that await it. Unlike `.catch(throwWithCaller)`, this costs frequent calls no second promise when they succeed.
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
