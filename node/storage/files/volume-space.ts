/**
 * Free space of a file system. The system counts blocks in units of `frsize`, which Node reports only in some versions
 * (trap 50). Nearly everywhere `bsize` is the same. On virtiofs and other FUSE mounts, such as the folders that Docker
 * Desktop shares, `bsize` is the size of an efficient transfer, often 256 times as much. There the `stat` command of
 * the operating system is run, once for each directory.
 */
import { execFile } from 'node:child_process'
import { statfs } from 'node:fs/promises'
import { promisify } from 'node:util'

/** The file system type that `statfs` reports for every FUSE mount, virtiofs included. */
const FUSE = 0x65735546
/** The largest `bsize` from `statfs` that is trusted as a block size. A larger one may be a transfer size. */
const PAGE_BYTES = 4096
const STAT_TIMEOUT_MS = 5_000

/** The fields of `statfs` that are used here. Only newer versions of Node have `frsize`. */
export interface FileSystemStats {
  readonly type: number
  readonly bsize: number
  readonly frsize?: number
}

export type StatFileSystem = (path: string) => Promise<FileSystemStats & { readonly bavail: number }>

const units = new Map<string, Promise<number>>()

export async function freeBytes(path: string, stat: StatFileSystem = statfs): Promise<number> {
  const stats = await stat(path)
  const unit = units.getOrInsertComputed(path, () => blockBytes(stats, () => runStat(path)))
  return stats.bavail * (await unit)
}

/**
 * The unit in which the file system counts its blocks. `readFrsize` resolves with `frsize`. If it rejects, `bsize` is used
 * instead.
 */
export async function blockBytes(
  { type, bsize, frsize }: FileSystemStats,
  readFrsize: () => Promise<number>,
): Promise<number> {
  if (frsize !== undefined && frsize > 0) return frsize
  if (type !== FUSE && bsize <= PAGE_BYTES) return bsize
  const reported = await readFrsize().catch(() => 0)
  return Number.isSafeInteger(reported) && reported > 0 ? reported : bsize
}

/**
 * Reads the file system's block size (`frsize`) with the `stat` command of GNU coreutils or BusyBox. macOS does not
 * need this, because `statfs` is sufficient there.
 */
async function runStat(path: string): Promise<number> {
  if (process.platform !== 'linux') throw new Error('only Linux has both sizes')
  const { stdout } = await promisify(execFile)('stat', ['-f', '-c', '%S', '--', path], { timeout: STAT_TIMEOUT_MS })
  return Number(stdout)
}
