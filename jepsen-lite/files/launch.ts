/** Builds the command line that loads the file shim into a node. */
import { pathToFileURL } from 'node:url'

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

/** `shim` is the path of the shim's JavaScript. */
export function shimLaunch(paths: ShimPaths, shim: string): ShimLaunch {
  return { args: ['--import', pathToFileURL(shim).href], env: { [SHIM_VARIABLE]: JSON.stringify(paths) } }
}
