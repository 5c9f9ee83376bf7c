/**
 * A second copy of a sole voter's checkpoint, outside its store.
 *
 * If the store is lost, the state is rebuilt from the log's first entry. That ends at any damage that an earlier repair
 * has accepted. The damaged entries cannot be skipped, since later ones depend on their sequence numbers and offsets. So
 * that repair saves the checkpoint that covers them, and a later repair continues from there.
 */
import { join } from 'node:path'
import type { Member, SnapshotMark } from '../../../raft/index.ts'
import { ensureDirectory } from '../files/directories.ts'
import { termBits } from '../log/record.ts'
import { isStoreDamaged, openStore, type StorageOptions } from '../open-storage.ts'
import { makeFolder } from '../start/quarantine.ts'
import { isSoleVoter } from '../start/sole-voter.ts'
import { Checkpoints } from '../store/checkpoints.ts'
import type { LogContents } from './log-contents.ts'

export interface CopyOptions extends Pick<StorageOptions, 'files' | 'dataDir' | 'openStore' | 'wallNow'> {
  /**
   * Tries to restore the machine's state from the checkpoint. Resolves with the reason if that fails, else undefined.
   */
  readonly whyUnreadable?: (checkpoints: Checkpoints) => Promise<string | undefined>
}

/** The copy is a store of its own, in this subfolder of a `lost-…` folder. */
const COPY = 'checkpoint'

/** Resolves with the path of the copy. */
export async function saveCheckpoint(options: CopyOptions, checkpoints: Checkpoints): Promise<string> {
  const folder = join(await makeFolder(options.files, options.dataDir, options.wallNow()), COPY)
  await ensureDirectory(options.files, folder)
  await withCheckpoints(options, folder, (copy) => copyCheckpoint(checkpoints, copy))
  return folder
}

/** Installs the newest intact copy of this node that the log continues, unless the store's checkpoint is as new. */
export function restoreCheckpoint(
  options: CopyOptions,
  self: Member,
  log: LogContents,
): Promise<SnapshotMark | undefined> {
  return findCopy(options, self, log, (copy, mark) =>
    withCheckpoints(options, options.dataDir, async (own) => {
      if (mark.index <= (own.current?.mark.index ?? 0)) return false
      await copyCheckpoint(copy, own)
      return true
    }),
  )
}

/** Whether the log has accepted damage, and no copy reaches `firstIndex`, from which on the log has no gap. */
export async function lacksCopy(
  options: CopyOptions,
  self: Member,
  log: LogContents,
  firstIndex: number,
): Promise<boolean> {
  if (!log.hasAcceptedDamage) return false
  return (await findCopy(options, self, log, async (_, mark) => mark.index >= firstIndex - 1)) === undefined
}

/** Offers this node's intact copies that the log continues, newest first, until one is taken. */
async function findCopy(
  options: CopyOptions,
  self: Member,
  log: LogContents,
  take: (copy: Checkpoints, mark: SnapshotMark) => Promise<boolean>,
): Promise<SnapshotMark | undefined> {
  const { files, dataDir } = options
  const offer = async (copy: Checkpoints) => {
    const mark = copy.current?.mark
    if (mark === undefined) return undefined
    const isContinued =
      log.lastIndex === mark.index || log.entries.get(mark.index + 1)?.previousTerm === termBits(mark.term)
    if (!isContinued || !isSoleVoter(self, mark.membership) || (await options.whyUnreadable?.(copy))) return undefined
    return (await take(copy, mark)) ? mark : undefined
  }
  for (const name of (await files.list(dataDir)).filter((each) => /^lost-\d+$/.test(each)).reverse()) {
    if (!(await files.list(join(dataDir, name))).includes(COPY)) continue
    const mark = await withCheckpoints(options, join(dataDir, name, COPY), offer).catch((error) =>
      isStoreDamaged(error) ? undefined : Promise.reject(error),
    )
    if (mark !== undefined) return mark
  }
  return undefined
}

export async function withCheckpoints<Value>(
  options: CopyOptions,
  dataDir: string,
  use: (checkpoints: Checkpoints) => Promise<Value>,
): Promise<Value> {
  const store = await openStore({ ...options, dataDir })
  try {
    return await use(await Checkpoints.open(store))
  } finally {
    await store.close()
  }
}

async function copyCheckpoint(from: Checkpoints, to: Checkpoints): Promise<void> {
  const { mark, chunks, origin } = from.current!
  const writer = to.begin(mark, origin)
  for (let n = 0; n < chunks; n++) await writer.put((await from.readChunk(mark.index, n))!)
  await writer.commit()
}
