/**
 * Bundles a simulator's worker into one JavaScript file in a temporary directory. The bundle starts much faster than
 * compiling each source, and mutations are applied while bundling, without a copy of the sources.
 *
 * The sources themselves are never changed. An edit whose text is missing is an error.
 */
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { type BuildOptions, build, type Plugin } from 'esbuild'
import type { Edit } from './mutation.ts'

const root = path.resolve(import.meta.dirname, '../..')

export interface Bundle {
  readonly file: string
  remove(): void
}

/** Bundles `entry`, a path from the repository's root, with these edits applied. Throws if an edit does not apply. */
export async function bundle(entry: string, edits: readonly Edit[] = [], options?: BuildOptions): Promise<Bundle> {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'meshmq-sim-'))
  const remove = () => rmSync(directory, { recursive: true, force: true })
  try {
    const texts = edited(edits)
    // The bundle resolves its imports and the package's version through these links.
    for (const part of ['node_modules', 'package.json']) symlinkSync(path.join(root, part), path.join(directory, part))
    const file = path.join(directory, 'worker.js')
    await build({
      entryPoints: [path.join(root, entry)],
      outfile: file,
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: 'node26',
      packages: 'external',
      sourcemap: 'inline',
      sourceRoot: root,
      plugins: [mutationPlugin(texts)],
      logLevel: 'silent',
      ...options,
    })
    for (const missed of texts.keys()) throw new Error(`${missed} is no part of ${entry}`)
    return { file, remove }
  } catch (error) {
    remove()
    throw error
  }
}

/** The edited sources, by absolute path. */
function edited(edits: readonly Edit[]): Map<string, string> {
  const texts = new Map<string, string>()
  for (const { file, find, replace } of edits) {
    const target = path.join(root, file)
    const text = texts.get(target) ?? readFileSync(target, 'utf8')
    const places = text.split(find).length - 1
    if (places !== 1) throw new Error(`the text to change occurs ${places} times in ${file}, not once`)
    texts.set(
      target,
      text.replace(find, () => replace),
    )
  }
  return texts
}

/**
 * An esbuild plugin that loads the edited sources, and removes each from the map. `import.meta.dirname` is replaced by
 * the folder of the source, since the bundle is in another folder.
 */
function mutationPlugin(texts: Map<string, string>): Plugin {
  return {
    name: 'mutations',
    setup(context) {
      context.onLoad({ filter: /\.ts$/ }, ({ path: file }) => {
        const text = texts.get(file) ?? readFileSync(file, 'utf8')
        texts.delete(file)
        return { contents: text.replaceAll('import.meta.dirname', JSON.stringify(path.dirname(file))), loader: 'ts' }
      })
    },
  }
}
