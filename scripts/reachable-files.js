/** Follows the relative imports of generated modules and declarations. */
import { readFileSync } from 'node:fs'
import path from 'node:path'

const RELATIVE_IMPORT = /\b(?:from |import |import\(|require\()["'](\.\.?\/[^"']+)["']/g

/**
 * Returns the given files and all that they import, directly or not. Paths are relative to `folder`, with `/` on every
 * platform. `fileOf` maps an imported path to the file that is meant.
 */
export function reachableFiles(folder, files, fileOf = (imported) => imported) {
  const reached = new Set(files)
  for (const file of reached) {
    for (const [, imported] of readFileSync(path.join(folder, file), 'utf8').matchAll(RELATIVE_IMPORT)) {
      reached.add(fileOf(path.posix.join(path.posix.dirname(file), imported)))
    }
  }
  return [...reached]
}
