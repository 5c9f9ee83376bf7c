/** Verifies backups, and makes one from the data directory of a stopped node, on the real disk. */
import { InvariantError } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { readContents } from '../backup/contents.ts'
import type { BackupVerification } from '../backup/reports.ts'
import { backupOfStorage } from '../backup/stopped-node.ts'
import { systemClock } from '../base/clock.ts'
import { packageVersion } from '../base/version.ts'
import { GROUP } from '../core/core.ts'
import { ProcessHeap } from '../memory/process-heap.ts'
import { IdentityError } from '../storage/errors.ts'
import { nodeFiles } from '../storage/files/node-files.ts'
import { makePrivateCopy, type PrivateCopy } from '../storage/files/private-copy.ts'
import { checkDataDirectory, type NodeStorage, openStorage, storagePlaces } from '../storage/open-storage.ts'
import { readLogIdentity } from '../storage/start/log-identity.ts'
import { LevelStore } from '../storage/store/level-store.ts'

/** node/offline/on-demand.ts describes this function for users. */
export async function verifyBackup(parts: AsyncIterable<Uint8Array>, name = 'the backup'): Promise<BackupVerification> {
  const { info, state } = await readContents({ name, parts }, GROUP.id, new ProcessHeap())
  return {
    isStateVerified: state !== undefined,
    missingEntries: state?.missingEntries ?? 0,
    ...(state?.missingPages ? { missingPages: state.missingPages } : {}),
    ...(state?.lostMessages ? { lostMessages: state.lostMessages } : {}),
    ...(state?.missingMessages.length ? { missingMessages: state.missingMessages } : {}),
    ...(info.logCut && { isLogCut: true }),
    ...(state?.refersTo && { refersTo: state.refersTo }),
    ...state?.counts,
  }
}

/** node/offline/on-demand.ts describes this function for users. */
export async function* backupNode(
  dataDir: string,
  { acceptLoss = false, refer = false } = {},
): AsyncGenerator<Uint8Array, void> {
  await checkDataDirectory(nodeFiles, dataDir)
  const copy = await makePrivateCopy(dataDir, openStore)
  try {
    const storage = await openCopy(copy, dataDir)
    try {
      const [damage] = storage.report.damages
      if (damage !== undefined && !acceptLoss) {
        const place = `${damage.file.replace(copy.dataDir, dataDir)}, offset ${damage.offset}`
        const advice = 'take the directory of another node, or back up the rest with --accept-loss'
        throw new MeshError('Precondition', `the log is damaged (${place}: ${damage.what}): ${advice}`)
      }
      yield* backupOfStorage({
        storage,
        dataDir,
        acceptLoss,
        isLogCut: damage !== undefined && storage.report.forgets,
        refer,
        clock: systemClock,
        group: GROUP,
        release: packageVersion(),
        wallNow: Date.now,
      })
    } finally {
      await storage.close()
    }
  } finally {
    await copy.close()
  }
}

function openStore(directory: string): Promise<LevelStore> {
  return LevelStore.open({ files: nodeFiles, directory })
}

async function openCopy({ dataDir, files }: PrivateCopy, original: string): Promise<NodeStorage> {
  const hasLog = (await files.list(dataDir)).includes('wal')
  const identity = hasLog ? await readLogIdentity(files, storagePlaces(dataDir).log) : undefined
  if (identity === undefined) throw new IdentityError('IdentityMissing', `${original} has no log that can be read`)
  return openStorage({
    files,
    dataDir,
    nodeId: identity.nodeId,
    generateIncarnation() {
      throw new InvariantError('a directory with a log has an incarnation')
    },
    openStore,
    group: GROUP,
    alone: false,
    acceptLoss: true,
    clock: systemClock,
    wallNow: Date.now,
  })
}
