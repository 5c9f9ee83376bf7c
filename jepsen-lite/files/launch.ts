/** Builds the command line that loads the file shim into a node. */
import { pathToFileURL } from 'node:url'
import { builtModule } from '../own-files.ts'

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
export function shimLaunch(paths: ShimPaths, shim = builtModule('files/shim')): ShimLaunch {
  return { args: ['--import', pathToFileURL(shim).href], env: { [SHIM_VARIABLE]: JSON.stringify(paths) } }
}
