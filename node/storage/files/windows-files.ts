/**
 * Adapts the `Files` of node-files.ts to Windows.
 *
 * - A directory cannot be synced there. So new names reach the disk when the file system writes its journal, and a power
 *   failure may lose them (docs/reference/platforms.md).
 * - Virus scanners, indexers and backup programs open files without sharing them. Opening, renaming or deleting such a
 *   file fails for a moment, and is retried.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Files } from './files.ts'

/** A missing permission has these codes too, so the retries must end. */
const BUSY_CODES = ['EBUSY', 'EPERM', 'EACCES']
const RETRIES_MAX = 200
const RETRY_MS = 50

export function windowsFiles(files: Files, pause: () => Promise<unknown> = () => sleep(RETRY_MS)): Files {
  const retryWhileBusy = async <T>(work: () => Promise<T>): Promise<T> => {
    for (let retries = 0; ; retries++) {
      try {
        return await work()
      } catch (error) {
        if (retries === RETRIES_MAX || !BUSY_CODES.includes((error as NodeJS.ErrnoException).code ?? '')) throw error
      }
      await pause()
    }
  }
  return {
    ...files,
    open: (path, options) => retryWhileBusy(() => files.open(path, options)),
    rename: (from, to) => retryWhileBusy(() => files.rename(from, to)),
    remove: (path) => retryWhileBusy(() => files.remove(path)),
    syncDirectory: async () => {},
  }
}
