/** Validates the value of a single option: a number, a flag, a delay or a time. */

import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'

/** Like `instanceof Map`, but also true for a Map of another realm, such as Jest's. */
export function isMap(value: unknown): value is Map<string, never> {
  return typeof value === 'object' && value !== null && tagOf(value) === 'Map'
}

export function kindOf(value: unknown): string {
  if (typeof value !== 'object') return `a ${typeof value}`
  const tag = tagOf(value)
  return `${/^[AEIO]/.test(tag) ? 'an' : 'a'} ${tag}`
}

/** The built-in type tag of an object: `Map`, `Date`, `AbortSignal`. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1)
}

export function shown(value: unknown): string {
  if (value === undefined || value === null) return String(value)
  return typeof value === 'number' || typeof value === 'bigint' ? String(value) : kindOf(value)
}

/** Returns the option's value, or `byDefault` if it is undefined. Throws MeshError Validation unless it is above 0. */
export function positive(name: string, value: number | undefined, byDefault: number): number {
  if (value === undefined) return byDefault
  if (typeof value !== 'number' || !(value > 0)) {
    throw new MeshError('Validation', `${name} must be a number above 0, not ${shown(value)}`)
  }
  return value
}

export function flag(name: string, value: boolean | undefined, byDefault: boolean): boolean {
  if (value === undefined) return byDefault
  if (typeof value !== 'boolean') {
    throw new MeshError('Validation', `${name} must be true or false, not ${shown(value)}`)
  }
  return value
}

export function integer(name: string, value: number | undefined, byDefault: number, max: number): number {
  return value === undefined ? byDefault : wholeNumber(name, value, 1, max)
}

export function wholeNumber(name: string, value: number, min: number, max: number): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    throw new MeshError('Validation', `${name} must be a whole number from ${min} to ${max}, not ${shown(value)}`)
  }
  return value
}

/**
 * Validates a delay in milliseconds from 0 to `max`, and rounds fractions up. The default of `max` is the longest delay
 * that the cluster allows for a nack. Throws MeshError Validation.
 */
export function delay(name: string, value: number, max: number = limits.delayMsMax): number {
  if (typeof value !== 'number' || !(value >= 0) || value > max) {
    throw new MeshError('Validation', `${name} must be from 0 to ${max} milliseconds, not ${shown(value)}`)
  }
  return Math.ceil(value)
}

/** The lowest accepted timestamp in milliseconds (a time in 1973). Lower numbers are most likely seconds. */
const TIME_MS_MIN = 1e11

/** Converts an option that is a Date or milliseconds since 1970 to whole milliseconds. Throws MeshError Validation. */
export function time(name: string, value: Date | number): number {
  const ms = typeof value === 'number' || isDate(value) ? new Date(Number(value)).getTime() : Number.NaN
  if (Number.isNaN(ms)) {
    const given = isDate(value) ? 'an invalid date' : shown(value)
    throw new MeshError('Validation', `${name} must be a date or milliseconds since 1970, not ${given}`)
  }
  if (typeof value === 'number' && ms < TIME_MS_MIN) {
    throw new MeshError('Validation', `${name} must be milliseconds since 1970; ${value} would be a time before 1974`)
  }
  return Math.max(0, ms)
}

/** Tests for a Date by its type tag. `instanceof` would miss one from another V8 context, such as a test runner's. */
function isDate(value: unknown): value is Date {
  return Object.prototype.toString.call(value) === '[object Date]'
}
