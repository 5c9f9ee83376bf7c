/** Inspects or repairs the data directory of a stopped node, on the real disk. */

import { messagesIn, missingBodies, unusedSegments } from '../backup/stopped-node.ts'
import { systemClock } from '../base/clock.ts'
import { whyUnreadable } from '../checkpointing/read-checkpoint.ts'
import { GROUP } from '../core/core.ts'
import { nodeFiles } from '../storage/files/node-files.ts'
import type { RepairReport } from '../storage/repair/report.ts'
import { repair } from '../storage/repair.ts'
import { LevelStore } from '../storage/store/level-store.ts'

/** node/offline/on-demand.ts describes this function for users. */
export function repairNode(dataDir: string, { acceptLoss = false } = {}): Promise<RepairReport> {
  return repair({
    files: nodeFiles,
    dataDir,
    openStore: (directory) => LevelStore.open({ files: nodeFiles, directory }),
    group: GROUP,
    clock: systemClock,
    wallNow: Date.now,
    acceptLoss,
    whyUnreadable,
    messagesIn,
    missingBodies: (storage) => missingBodies({ storage, group: GROUP }),
    unusedSegments: (storage) => unusedSegments({ storage, group: GROUP }),
  })
}
