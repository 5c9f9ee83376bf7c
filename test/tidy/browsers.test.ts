import { expect, it } from 'vitest'
import { readSources } from './sources.ts'

// The compiler knows one set of built-in functions for all folders, and that is the set of Node.js.
it('the code that runs in browsers calls none of the newest built-in functions that the nodes use', () => {
  const newest = /\.getOrInsert(Computed)?\(|\bRegExp\.escape\(|\b(Map|Object)\.groupBy\(|\bPromise\.withResolvers\b/
  const found = [...readSources().values()].filter(
    ({ path, text }) => /^(client|wire|dashboard)\//.test(path) && newest.test(text),
  )
  expect(found.map(({ path }) => path)).toEqual([])
})
