/**
 * Moves parts of a data directory out of the way, into a folder of its own beside them. Nothing is deleted: parts that
 * are of no use to the node may be of use to people.
 */
import { join } from 'node:path'
import { ensureDirectory } from '../files/directories.ts'
import type { Files } from '../files/files.ts'

/** Resolves with the folder's path when the move is durable. Names that do not exist are left out. */
export async function setAside(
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
