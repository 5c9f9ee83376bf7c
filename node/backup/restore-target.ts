/**
 * The directory that a restore fills. It may be a mount point or a link, with an owner and mode that an operator chose.
 * So it is filled in place and never replaced.
 *
 * While the restore is in progress, the directory has the folder `restoring`. No node starts on it then
 * (open-storage.ts). That folder holds a key-value store. The store's lock keeps a second restore out, and its one key
 * marks the other files as the remains of a restore, which the next attempt may delete.
 */
import { lchown, readdir, rm, rmdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { MeshError } from '../../wire/errors.ts'
import { RESTORING, type StorageOptions } from '../storage/open-storage.ts'

const BEGUN = 'begun'
const NAMES_SHOWN_MAX = 5
/** The files and folders that a restore creates. */
const PARTS = ['boot', 'boot.new', 'store', 'wal', 'streams']
/** The retries are for Windows, where a virus scanner may have a new file open. */
const REMOVAL = { recursive: true, force: true, maxRetries: 10 }

/**
 * Runs `fill`, which writes a node's files into the empty data directory, under a lock and with a folder for scratch
 * files. A node can start on the directory once `fill` has resolved. If `fill` rejects, its files are removed.
 */
export async function fillDirectory<T>(
  { dataDir, files, openStore }: Pick<StorageOptions, 'dataDir' | 'files' | 'openStore'>,
  fill: (scratch: string) => Promise<T>,
): Promise<T> {
  const found = await namesIn(dataDir)
  if (!found?.includes(RESTORING)) checkEmpty(dataDir, found ?? [])
  const scratch = join(dataDir, RESTORING)
  const lock = await openStore(join(scratch, 'lock'))
  const removeParts = () => Promise.all(PARTS.map((name) => rm(join(dataDir, name), REMOVAL)))
  const release = async () => {
    await files.syncDirectory(dataDir)
    // Delete the key that marks the restore as unfinished. This may fail on a full disk, which is harmless: the next
    // line removes the whole folder with the key.
    await lock.write({ deletes: [BEGUN] }).catch(() => {})
    // Windows cannot delete the files of an open store.
    if (process.platform === 'win32') await lock.close()
    await rm(scratch, REMOVAL)
    await files.syncDirectory(dataDir)
  }
  let isOurs = false
  try {
    if ((await lock.get(BEGUN)) !== undefined) await removeParts()
    checkEmpty(dataDir, await readdir(dataDir))
    isOurs = true
    await lock.write({ puts: [[BEGUN, Uint8Array.of(1)]] })
    const result = await fill(scratch)
    await giveToOwner(dataDir)
    await release()
    return result
  } catch (error) {
    if (isOurs) await removeParts()
    await release()
    if (found === undefined) await rmdir(dataDir).catch(() => {})
    throw error
  } finally {
    await lock.close()
  }
}

function namesIn(directory: string): Promise<string[] | undefined> {
  return readdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined
    throw error
  })
}

/**
 * Hidden files and `lost+found` are ignored, since file systems and tools leave them in an empty volume. So are
 * `lost-…` folders, which hold quarantined data, and the journal, whose files the restored node deletes.
 */
function checkEmpty(dataDir: string, names: readonly string[]): void {
  const others = names.filter((name) => name !== RESTORING && !/^(\.|lost\+found$|lost-|journal$)/.test(name)).sort()
  if (others.length === 0) return
  const shown = `${others.slice(0, NAMES_SHOWN_MAX).join(', ')}${others.length > NAMES_SHOWN_MAX ? ', …' : ''}`
  const advice = `move them away, for example into ${join(dataDir, 'lost-old')}`
  throw new MeshError('Precondition', `the directory ${dataDir} is not empty: it has ${shown}; ${advice}`)
}

/** For a restore that runs as root. The node runs as the directory's owner, and could not write to root's files. */
async function giveToOwner(dataDir: string): Promise<void> {
  const { uid, gid } = await stat(dataDir)
  if (process.geteuid?.() !== 0 || uid === 0) return
  for (const name of await readdir(dataDir)) {
    if (!PARTS.includes(name)) continue
    const part = join(dataDir, name)
    const inside = (await stat(part)).isDirectory() ? await readdir(part) : []
    for (const each of [...inside, '']) await lchown(join(part, each), uid, gid)
  }
}
