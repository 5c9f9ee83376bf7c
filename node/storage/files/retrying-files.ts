/**
 * Wraps the file port to retry operations that failed because descriptors or memory ran out (shortage-retry.ts). Writes
 * and syncs are never retried.
 */
import type { File, Files } from './files.ts'
import type { Patience } from './shortage-retry.ts'

export function patientFiles(files: Files, patience: Patience): Files {
  return {
    open: async (path, options) => {
      const file = await patience.run(async (isAgain) => {
        try {
          return await files.open(path, options)
        } catch (error) {
          // Memory may have run out after the file was created.
          if (!isAgain || (error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
          return files.open(path)
        }
      })
      return patientFile(file, patience)
    },
    list: (directory) => patience.run(() => files.list(directory)),
    makeDirectory: (path) => patience.run(() => files.makeDirectory(path)),
    rename: (from, to) => patience.run(() => files.rename(from, to)),
    remove: (path) => patience.run(() => files.remove(path)),
    syncDirectory: (path) => patience.run(() => files.syncDirectory(path)),
    freeBytes: (path) => files.freeBytes(path),
  }
}

function patientFile(file: File, patience: Patience): File {
  return {
    writeDurable: (buffers, position) => file.writeDurable(buffers, position),
    read: (buffer, position) => patience.run(() => file.read(buffer, position)),
    size: () => patience.run(() => file.size()),
    close: () => file.close(),
  }
}
