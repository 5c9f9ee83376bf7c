import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'

const root = join(import.meta.dirname, '../..')

// The compiler knows one set of built-in functions for all folders, and that is the set of Node.js.
it('the code that runs in browsers calls none of the newest built-in functions that the nodes use', () => {
  const newest = /\.getOrInsert(Computed)?\(|\bRegExp\.escape\(|\b(Map|Object)\.groupBy\(|\bPromise\.withResolvers\b/
  const files = globSync('{client,wire,dashboard}/**/*.{ts,tsx}', { cwd: root })
  expect(files).toContain(join('client', 'session.ts'))
  expect(files.filter((file) => newest.test(readFileSync(join(root, file), 'utf8')))).toEqual([])
})
