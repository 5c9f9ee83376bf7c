/** Comparisons that run thousands of times in a test. `expect` is far slower, so it is used only to report a difference. */
import { isDeepStrictEqual } from 'node:util'
import { expect } from 'vitest'

export function expectEqual(actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected)) expect(actual).toEqual(expected)
}

/** Compares those fields that `expected` has. */
export function expectFields<T extends object>(actual: T, expected: { readonly [K in keyof T]?: unknown }): void {
  const names = Object.keys(expected) as (keyof T)[]
  if (names.every((name) => isDeepStrictEqual(actual[name], expected[name]))) return
  expectEqual(Object.fromEntries(names.map((name) => [name, actual[name]])), expected)
}
