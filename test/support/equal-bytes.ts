/**
 * Lets `expect` recognize equal byte arrays with one native comparison. By itself it compares them element by element,
 * which takes about a second for each megabyte. Arrays that differ are still compared and reported in the usual way.
 */
import { isDeepStrictEqual } from 'node:util'
import { expect } from 'vitest'

expect.addEqualityTesters([(a, b) => (a instanceof Uint8Array && isDeepStrictEqual(a, b) ? true : undefined)])
