/** Finds the files of this package that a run starts, or loads into other processes. */
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'

/** The entry points in scripts/bundle-node.js, by their paths in this folder. */
type EntryPoint = 'application/probe' | 'files/shim' | 'hosts/host' | 'workers/worker' | 'workloads/index'

/**
 * The bundled module, even if this code runs as TypeScript, since a node under test must be the one that users get. Throws
 * if the build is missing.
 */
export function builtModule(name: EntryPoint): string {
  const file = path.join(ownPackage().folder, `dist/lib/chaos/${name}.js`)
  if (!existsSync(file)) throw new Error(`${file} is missing: run npm run build`)
  return file
}

/** The module's source if this code runs as TypeScript, and otherwise its bundle. */
export function ownModule(name: EntryPoint): string {
  return import.meta.filename.endsWith('.ts') ? path.join(import.meta.dirname, `${name}.ts`) : builtModule(name)
}

/** The compiled program (`bin`) of the package that contains this file. */
export function ownBin(): string {
  const { folder, bin } = ownPackage()
  return path.join(folder, bin)
}

/** The package that contains this file. */
export function ownPackage(): { readonly folder: string; readonly bin: string } {
  for (let folder = import.meta.dirname; ; folder = path.dirname(folder)) {
    const manifest = path.join(folder, 'package.json')
    if (existsSync(manifest)) {
      const { bin } = JSON.parse(readFileSync(manifest, 'utf8')) as { bin?: Record<string, string> }
      if (bin?.meshmq !== undefined) return { folder, bin: bin.meshmq }
    }
    if (folder === path.dirname(folder)) throw new Error('jepsen-lite is not in a package with a program named meshmq')
  }
}
