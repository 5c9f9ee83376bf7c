/**
 * A private copy of a data directory. Opening a directory changes it: torn writes are wiped, and LevelDB rewrites its
 * files. With this copy the original stays as it is, and may be on a read-only volume.
 *
 * The store is copied. The segments of the log and of streams are links, and each is copied when it is first written to.
 * On Windows they are copied at once, since creating a link takes a privilege that ordinary users lack.
 */
import { constants } from 'node:fs'
import { access, chmod, copyFile, lstat, mkdir, mkdtemp, open, readdir, rename, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { IdentityError } from '../errors.ts'
import type { Store } from '../store/store.ts'
import type { File, Files } from './files.ts'
import { nodeFiles } from './node-files.ts'

const isWindows = process.platform === 'win32'

export interface PrivateCopy {
  readonly dataDir: string
  /**
   * The file operations to use on the copy. They copy a linked file before its first write, so the original is safe.
   */
  readonly files: Files
  /** Deletes the copy and releases the lock of the original directory, on which no node can start until then. */
  close(): Promise<void>
}

/**
 * Locks the data directory `original` and makes a copy of it in a temporary folder. Throws IdentityError
 * (DirectoryInUse) if its node is running, or the errors of the file system.
 */
export async function makePrivateCopy(
  original: string,
  openStore: (directory: string) => Promise<Store>,
): Promise<PrivateCopy> {
  const names = await readdir(original)
  const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-copy-'))
  let lock: Lock | undefined
  const close = async () => {
    await lock?.close()
    await rm(dataDir, { recursive: true, force: true })
  }
  try {
    lock = await lockOriginal(original, join(dataDir, 'lock'), openStore)
    for (const folder of ['store', 'wal', 'streams'].filter((name) => names.includes(name))) {
      await mkdir(join(dataDir, folder))
      for (const name of await readdir(join(original, folder))) {
        const [from, to] = [resolve(original, folder, name), join(dataDir, folder, name)]
        if (folder !== 'store' && !isWindows) await symlink(from, to)
        // Do not copy LevelDB's lock file: closing any descriptor of that file would release this process's lock.
        else if (name !== 'LOCK') await copyWritable(from, to)
      }
    }
  } catch (error) {
    await close()
    throw error
  }
  return { dataDir, files: { ...nodeFiles, open: openCopyOnWrite }, close }
}

type Lock = Pick<Store, 'close'>

/**
 * Locks the original data directory, so that no node can start on it. To leave its LevelDB store unchanged, this opens
 * an empty store whose lock file is a link to the original's. On Windows, LevelDB's lock is an exclusive handle of that
 * file, so any other handle keeps it out.
 */
async function lockOriginal(
  original: string,
  directory: string,
  openStore: (directory: string) => Promise<Store>,
): Promise<Lock | undefined> {
  const file = resolve(original, 'store', 'LOCK')
  try {
    await access(file, constants.W_OK)
  } catch (error) {
    if (['ENOENT', 'EROFS'].includes((error as NodeJS.ErrnoException).code!)) return undefined
    throw error
  }
  try {
    if (isWindows) return await open(file, 'r')
    await mkdir(directory)
    await symlink(file, join(directory, 'LOCK'))
    return await openStore(directory)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== (isWindows ? 'EBUSY' : 'DirectoryInUse')) throw error
    throw new IdentityError('DirectoryInUse', `another process uses ${original}: stop the node first`)
  }
}

async function copyWritable(from: string, to: string): Promise<void> {
  await copyFile(from, to, constants.COPYFILE_FICLONE)
  await chmod(to, 0o600)
}

async function openCopyOnWrite(path: string, options?: { readonly create?: boolean }): Promise<File> {
  if (options?.create || !(await lstat(path)).isSymbolicLink()) return nodeFiles.open(path, options)
  const original = await open(path, 'r')
  let copy: Promise<File> | undefined
  const makeCopy = async () => {
    if ((await lstat(path)).isSymbolicLink()) {
      await copyWritable(path, `${path}.copy`)
      await rename(`${path}.copy`, path)
    }
    return nodeFiles.open(path)
  }
  return {
    async writeDurable(buffers, position) {
      copy ??= makeCopy()
      await (await copy).writeDurable(buffers, position)
    },
    async read(buffer, position) {
      if (copy !== undefined) return (await copy).read(buffer, position)
      for (let filled = 0; ;) {
        const { bytesRead } = await original.read(buffer, filled, buffer.length - filled, position + filled)
        filled += bytesRead
        if (bytesRead === 0 || filled === buffer.length) return filled
      }
    },
    size: async () => (copy === undefined ? (await original.stat()).size : (await copy).size()),
    async close() {
      await original.close()
      await copy?.then(
        (file) => file.close(),
        () => {},
      )
    },
  }
}
