/** Rejects directories in memory. Data that survives a crash there does not prove that it was synced. */
import { mkdirSync, statfsSync } from 'node:fs'

/** The f_type values that statfs reports for file systems in memory: tmpfs and ramfs. */
const MEMORY_FILE_SYSTEMS: readonly number[] = [0x01021994, 0x858458f6]

/** Creates the folder if it is missing. Throws if it is in memory. `typeOf` returns the f_type of a folder. */
export function requireRealDisk(folder: string, typeOf = (path: string) => statfsSync(path).type): void {
  mkdirSync(folder, { recursive: true })
  if (MEMORY_FILE_SYSTEMS.includes(typeOf(folder))) {
    throw new Error(
      `${folder} is in memory (tmpfs), which cannot show whether data is durable: choose a folder on a disk`,
    )
  }
}
