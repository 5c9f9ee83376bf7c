/** Makes the data directory of a member of a new cluster from a backup, on the real disk. */

import type { RestoreNodeOptions, RestoreReport } from '../backup/reports.ts'
import { restore } from '../backup/restore.ts'
import { systemClock } from '../base/clock.ts'
import { GROUP } from '../core/core.ts'
import { ProcessHeap } from '../memory/process-heap.ts'
import { nodeFiles } from '../storage/files/node-files.ts'
import { LevelStore } from '../storage/store/level-store.ts'

/** node/offline/on-demand.ts describes this function for users. */
export function restoreNode({ file, id, cluster, dataDir }: RestoreNodeOptions): Promise<RestoreReport> {
  return restore({
    file,
    id,
    cluster,
    dataDir,
    files: nodeFiles,
    openStore: (directory) => LevelStore.open({ files: nodeFiles, directory }),
    group: GROUP,
    heap: new ProcessHeap(),
    clock: systemClock,
    wallNow: Date.now,
  })
}
