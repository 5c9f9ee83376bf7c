/**
 * Keeps a second opener in this process away from a store's lock file. LevelDB locks that file with fcntl, and POSIX
 * releases such a lock when the process closes any descriptor of the file. So LevelDB's own refusal of a second opener
 * would let other processes in. Under another path to the same file, LevelDB would not even refuse.
 */
import { readdir, readFile, realpath, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { IdentityError } from '../errors.ts'

/** The real paths of the claimed lock files. A hot reload loads this module again, so the set is global. */
const CLAIMED = Symbol.for('meshmq.claimedLockFiles')

/** Returns a function that ends the claim. Throws IdentityError `DirectoryInUse` if this process uses the store. */
export async function claimLockFile(directory: string): Promise<() => void> {
  const global = globalThis as { [CLAIMED]?: Set<string> }
  global[CLAIMED] ??= new Set()
  const claimed = global[CLAIMED]
  const link = join(await realpath(directory), 'LOCK')
  const file = await realpath(link).catch(() => link)
  if ((await isOpenInProcess(file)) || claimed.has(file))
    throw new IdentityError('DirectoryInUse', `this process already uses ${directory}`)
  claimed.add(file)
  return () => void claimed.delete(file)
}

/** Finds the stores of worker threads and of sandboxes, which have their own global objects. Only Linux can tell. */
async function isOpenInProcess(file: string): Promise<boolean> {
  const identify = (path: string) =>
    stat(path, { bigint: true }).then(
      ({ dev, ino }) => `${dev} ${ino}`,
      () => undefined,
    )
  const wanted = process.platform === 'linux' ? await identify(file) : undefined
  if (wanted === undefined) return false
  // A child process inherits the descriptor, but not its lock.
  const holdsLock = async (name: string) =>
    (await identify(`/proc/self/fd/${name}`)) === wanted &&
    /^lock:/m.test(await readFile(`/proc/self/fdinfo/${name}`, 'utf8').catch(() => ''))
  const descriptors = await readdir('/proc/self/fd').catch(() => [])
  return (await Promise.all(descriptors.map(holdsLock))).includes(true)
}
