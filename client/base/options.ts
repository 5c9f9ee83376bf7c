/** Checks the options object of a call: that it is one, and that the call knows each name in it. */

import { MeshError } from '../../wire/errors.ts'
import type { Logger } from './logger.ts'
import { kindOf, shown, tagOf } from './option-values.ts'

/**
 * Checks the options of a call, and returns their signal. Throws MeshError Validation for an unknown option, a wrong
 * `signal`, or a value that is not an options object. `position` tells the error message which argument is wrong.
 */
export function rejectUnknown(
  call: string,
  options: unknown,
  known: readonly string[] = ['signal'],
  position?: 'second' | 'third',
): AbortSignal | undefined {
  // Any falsy value counts as no options, because callers write `isUrgent && { timeoutMs: 100 }`.
  if (!options) return undefined
  if (!isOptions(options)) throw notOptions(call, options, position)
  const problem = nameProblem(call, options, known) ?? signalProblem(call, options)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  return isSignal(options.signal) ? options.signal : undefined
}

/** For each client's logger, the names of the calls for which a warning about wrong options was already logged. */
const warned = new WeakMap<Logger, Set<string>>()

/**
 * Like `rejectUnknown`, for `ack` and `reject`. As callbacks of `then` or `forEach`, they get arbitrary values in place
 * of options. So nothing fails the call, and a wrong option is logged once for each call and client.
 */
export function warnOfUnknown(
  call: string,
  options: unknown,
  known: readonly string[],
  logger: Logger,
): AbortSignal | undefined {
  if (!isOptions(options)) return undefined
  const problem = nameProblem(call, options, known) ?? signalProblem(call, options)
  if (problem !== undefined && !warned.get(logger)?.has(call)) {
    logger.warn(`wrong option: ${problem}`)
    warned.set(logger, (warned.get(logger) ?? new Set<string>()).add(call))
  }
  return isSignal(options.signal) ? options.signal : undefined
}

function notOptions(call: string, given: unknown, position?: string): MeshError {
  const as = position === undefined ? 'an object with its options' : `options as its ${position} argument`
  return new MeshError('Validation', `${call} takes ${as}, not ${kindOf(given)}`)
}

/** Returns the error text for the first unknown option, if there is one. Undefined options count as absent. */
function nameProblem(call: string, options: Readonly<Record<string, unknown>>, known: readonly string[]) {
  for (const name in options) {
    // A name that a library has added to `Object.prototype` appears on every object, and does not count as an option.
    if (known.includes(name) || options[name] === undefined || name in Object.prototype) continue
    return `${call} has no option '${name}'; it ${known.length === 0 ? 'takes none' : `has ${known.join(', ')}`}`
  }
  return undefined
}

function signalProblem(call: string, { signal }: Readonly<Record<string, unknown>>): string | undefined {
  return !signal || isSignal(signal) ? undefined : `signal of ${call} must be an AbortSignal, not ${shown(signal)}`
}

/** Tests for an AbortSignal without `instanceof`, which would miss polyfills and signals of other V8 contexts. */
function isSignal(value: unknown): value is AbortSignal {
  return typeof (value as Partial<AbortSignal> | undefined)?.aborted === 'boolean'
}

/**
 * Whether the value can be an options object: an object literal, or an instance of an application's class. An array,
 * Date, Map, AbortSignal and the like cannot.
 */
export function isOptions(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false
  return Object.getPrototypeOf(value) === Object.prototype || tagOf(value) === 'Object'
}

export function defined<T extends object>(values: T): { [K in keyof T]: Exclude<T[K], undefined> } {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as never
}

/** Returns a copy without undefined fields, also in nested options objects. Other values are returned as they are. */
export function deeplyDefined<T>(value: T): T {
  if (!isOptions(value)) return value
  return Object.fromEntries(Object.entries(defined(value)).map(([name, each]) => [name, deeplyDefined(each)])) as T
}
