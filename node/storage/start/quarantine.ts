/**
 * Moves unusable parts of a data directory into a `lost-…` folder. Nothing is deleted, since an operator may still
 * recover data from them.
 */
import { join } from 'node:path'
import { ensureDirectory } from '../files/directories.ts'
import type { Files } from '../files/files.ts'

/** Resolves with the folder's path when the move is durable. Names that do not exist are left out. */
export async function quarantine(
  files: Files,
  dataDir: string,
  wallMs: number,
  names: readonly string[],
): Promise<string> {
  const present = await files.list(dataDir)
  let time = Math.floor(wallMs)
  while (present.includes(`lost-${time}`)) time++
  const lost = join(dataDir, `lost-${time}`)
  await ensureDirectory(files, lost)
  for (const name of names) if (present.includes(name)) await files.rename(join(dataDir, name), join(lost, name))
  await files.syncDirectory(lost)
  await files.syncDirectory(dataDir)
  return lost
}
