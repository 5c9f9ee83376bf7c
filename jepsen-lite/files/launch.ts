/** Builds the command line that loads the file shim into a node. */
import { existsSync } from 'node:fs'
import { dirname, extname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

export const SHIM_VARIABLE = 'MESHMQ_FILE_SHIM'

export interface ShimPaths {
  /** The absolute path of the data directory. */
  readonly dataDir: string
  /**
   * The absolute path of the journal's own folder, created if missing. It must be the same for all processes of the
   * node, and is best on the data's file system.
   */
  readonly journal: string
}

export interface ShimLaunch {
  /** The arguments to put before the program's path. */
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

/** `shim` is the path of the shim's JavaScript; the default is that of this build. Throws if the build is missing. */
export function shimLaunch(paths: ShimPaths, shim = shimFile()): ShimLaunch {
  return { args: ['--import', pathToFileURL(shim).href], env: { [SHIM_VARIABLE]: JSON.stringify(paths) } }
}

/**
 * The path of the compiled shim, even if this code runs as TypeScript. A node under test must load nothing that users'
 * nodes do not load, above all no compiler.
 */
function shimFile(): string {
  const here = fileURLToPath(import.meta.url)
  if (extname(here) === '.js') return join(dirname(here), 'shim.js')
  const root = join(dirname(here), '..', '..')
  const compiled = join(root, 'dist/jepsen-lite/files/shim.js')
  if (!existsSync(compiled)) throw new Error(`${compiled} is missing: run npm run build`)
  return compiled
}
