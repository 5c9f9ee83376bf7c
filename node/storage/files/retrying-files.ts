/**
 * Wraps the file port to retry operations that failed because descriptors or memory ran out (shortage-retry.ts). Writes
 * and syncs are never retried.
 */
import type { File, Files } from './files.ts'
import type { ShortageRetry } from './shortage-retry.ts'

export function retryingFiles(files: Files, retry: ShortageRetry): Files {
  return {
    open: async (path, options) => {
      const file = await retry.run(async (isRetry) => {
        try {
          return await files.open(path, options)
        } catch (error) {
          // An earlier attempt may have created the file before it ran out of memory, so open the existing file.
          if (!isRetry || (error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
          return files.open(path)
        }
      })
      return retryingFile(file, retry)
    },
    list: (directory) => retry.run(() => files.list(directory)),
    makeDirectory: (path) => retry.run(() => files.makeDirectory(path)),
    rename: (from, to) => retry.run(() => files.rename(from, to)),
    remove: (path) => retry.run(() => files.remove(path)),
    syncDirectory: (path) => retry.run(() => files.syncDirectory(path)),
    freeBytes: (path) => files.freeBytes(path),
  }
}

function retryingFile(file: File, retry: ShortageRetry): File {
  return {
    writeDurable: (buffers, position) => file.writeDurable(buffers, position),
    read: (buffer, position) => retry.run(() => file.read(buffer, position)),
    size: () => retry.run(() => file.size()),
    close: () => file.close(),
  }
}
