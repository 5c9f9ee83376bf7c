/** Bundles the guard's worker into one JavaScript file in a temporary directory, so that no comment or type counts as code. */
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { type BuildOptions, build, type Plugin } from 'esbuild'

const root = path.resolve(import.meta.dirname, '../..')

/** Replaces `import.meta.dirname` by the folder of the source, since the bundle is in another folder. */
const sourceFolders: Plugin = {
  name: 'source-folders',
  setup(context) {
    context.onLoad({ filter: /\.ts$/ }, ({ path: file }) => ({
      contents: readFileSync(file, 'utf8').replaceAll('import.meta.dirname', JSON.stringify(path.dirname(file))),
      loader: 'ts',
    }))
  },
}

/** Calls `use` with the bundle's file, and removes that afterwards. */
export async function withBundle<Result>(
  options: BuildOptions,
  use: (file: string) => Promise<Result>,
): Promise<Result> {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'meshmq-guard-'))
  try {
    // The bundle resolves its imports and the package's version through these links.
    for (const part of ['node_modules', 'package.json']) symlinkSync(path.join(root, part), path.join(directory, part))
    const file = path.join(directory, 'worker.js')
    await build({
      entryPoints: [path.join(import.meta.dirname, 'worker.ts')],
      outfile: file,
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: 'node26',
      packages: 'external',
      plugins: [sourceFolders],
      logLevel: 'silent',
      ...options,
    })
    return await use(file)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
