/** Plants a bug in a copy of the build. */
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { Edit, PlantedBug } from './bugs.ts'

/** Checks all patches without planting them. Returns a line for each one that no longer applies. */
export function misfits(bugs: readonly PlantedBug[], packageFolder: string): string[] {
  return bugs.flatMap(({ name, edits }) =>
    edits.flatMap((edit) => {
      try {
        patched(edit, packageFolder)
        return []
      } catch (error) {
        return [`${name}: ${(error as Error).message}`]
      }
    }),
  )
}

/**
 * Copies the package's build and manifest to `folder` and edits the copy. The folder is inside the package, so that the
 * copy finds its dependencies. Returns the path of the copy's program. Throws if an edit does not apply, since the bug
 * would not be planted.
 */
export function plant(edits: readonly Edit[], packageFolder: string, folder: string): string {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  cpSync(path.join(packageFolder, 'package.json'), path.join(folder, 'package.json'))
  cpSync(path.join(packageFolder, 'dist'), path.join(folder, 'dist'), { recursive: true })
  for (const edit of edits) writeFileSync(path.join(folder, 'dist', edit.file), patched(edit, folder))
  return path.join(folder, 'dist/node/cli/main.js')
}

/** Returns the text of a file of the package's build, with the edit applied. */
export function patched({ file, find, replace }: Edit, packageFolder: string): string {
  return edited(readFileSync(path.join(packageFolder, 'dist', file), 'utf8'), find, replace, file)
}

/** Throws unless `find` occurs in the text exactly once. */
export function edited(text: string, find: string, replace: string, file: string): string {
  const parts = text.split(find)
  if (parts.length !== 2)
    throw new Error(`the patch of ${file} must fit once, but fits ${parts.length - 1} times: ${find}`)
  return parts.join(replace)
}
