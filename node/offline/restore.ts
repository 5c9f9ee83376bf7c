/** Makes the data directory of a member of a new cluster from a backup, on the real disk. */
import { type RestoreReport, restore } from '../backup/restore.ts'
import { systemClock } from '../base/clock.ts'
import { GROUP } from '../core/core.ts'
import { nodeFiles } from '../storage/files/node-files.ts'
import { LevelStore } from '../storage/store/level-store.ts'

/** Options of `restoreNode`. */
export interface RestoreNodeOptions {
  /** The file that `meshmq backup` or `client.admin.backup` has made: its path, or a stream of its bytes. */
  readonly file: string | AsyncIterable<Uint8Array>
  /** The id of the member whose data directory is created. It must be a key of `cluster`. */
  readonly id: string
  /** The addresses of all members of the new cluster, by id. Pass the same list for each member. */
  readonly cluster: Readonly<Record<string, string>>
  /**
   * The data directory to create, which must be missing or empty. It may be a mount point or a link, and keeps its
   * owner and mode.
   */
  readonly dataDir: string
}

/**
 * Creates the data directory of one member of a new cluster from a backup. Call it once for each member, on that
 * member's machine. The nodes then start from their directories as usual. Rejects if the file is damaged, and then
 * leaves the directory unchanged.
 */
export function restoreNode({ file, id, cluster, dataDir }: RestoreNodeOptions): Promise<RestoreReport> {
  return restore({
    file,
    id,
    cluster,
    dataDir,
    files: nodeFiles,
    openStore: (directory) => LevelStore.open({ files: nodeFiles, directory }),
    group: GROUP,
    clock: systemClock,
    wallNow: Date.now,
  })
}
