/**
 * A simulator's worker as one file of JavaScript, in a directory of its own that goes when it is done with: it starts in a fraction of the time that
 * compiling each source anew takes, and breaks are planted on the way, without a copy of the sources.
 *
 * Never: touches the sources themselves, or passes an edit whose text is no longer there.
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

/** Bundles `entry`, a path from the repository's root, with these edits made. Throws when one of them cannot be made. */
export async function bundle(entry: string, edits: readonly Edit[] = [], options?: BuildOptions): Promise<Bundle> {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'meshmq-sim-'))
  const remove = () => rmSync(directory, { recursive: true, force: true })
  try {
    const texts = edited(edits)
    // Where the bundle looks for what it imports, and for the version of the package.
    for (const part of ['node_modules', 'package.json']) symlinkSync(path.join(root, part), path.join(directory, part))
    const file = path.join(directory, 'worker.js')
    await build({
      entryPoints: [path.join(root, entry)],
      outfile: file,
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: 'node20',
      packages: 'external',
      sourcemap: 'inline',
      sourceRoot: root,
      plugins: [planting(texts)],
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

/** The sources that edits change, by absolute path. */
function edited(edits: readonly Edit[]): Map<string, string> {
  const texts = new Map<string, string>()
  for (const { file, find, replace } of edits) {
    const target = path.join(root, file)
    const text = texts.get(target) ?? readFileSync(target, 'utf8')
    const places = text.split(find).length - 1
    if (places !== 1) throw new Error(`the text to change stands ${places} times in ${file}, not once`)
    texts.set(
      target,
      text.replace(find, () => replace),
    )
  }
  return texts
}

/**
 * Gives the bundler the changed texts, and takes each out of the map. `import.meta.dirname` becomes the folder of the source, since the
 * bundle is in another folder.
 */
function planting(texts: Map<string, string>): Plugin {
  return {
    name: 'planting',
    setup(context) {
      context.onLoad({ filter: /\.ts$/ }, ({ path: file }) => {
        const text = texts.get(file) ?? readFileSync(file, 'utf8')
        texts.delete(file)
        return { contents: text.replaceAll('import.meta.dirname', JSON.stringify(path.dirname(file))), loader: 'ts' }
      })
    },
  }
}
