/**
 * Moves unusable parts of a data directory into a `lost-…` folder. Nothing is deleted, since an operator may still
 * recover data from them.
 */
import { join } from 'node:path'
import { ensureDirectory } from '../files/directories.ts'
import type { Files } from '../files/files.ts'

/**
 * Moves the parts `names` of the data directory into a new `lost-…` folder, and skips those that do not exist. Resolves
 * with the folder's path when the move is durable.
 */
export async function quarantine(
  files: Files,
  dataDir: string,
  wallMs: number,
  names: readonly string[],
): Promise<string> {
  const lost = await makeFolder(files, dataDir, wallMs)
  await move(files, dataDir, lost, names)
  return lost
}

/** Quarantines the files `names` of the data directory's subfolder `folder`, by moving them to `lost-…/<folder>`. */
export async function quarantineFiles(
  files: Files,
  dataDir: string,
  wallMs: number,
  folder: string,
  names: readonly string[],
): Promise<void> {
  const to = join(await makeFolder(files, dataDir, wallMs), folder)
  await ensureDirectory(files, to)
  await move(files, join(dataDir, folder), to, names)
}

/** Creates a new `lost-…` folder, and resolves with its path. */
export async function makeFolder(files: Files, dataDir: string, wallMs: number): Promise<string> {
  const present = await files.list(dataDir)
  let time = Math.floor(wallMs)
  while (present.includes(`lost-${time}`)) time++
  const lost = join(dataDir, `lost-${time}`)
  await ensureDirectory(files, lost)
  return lost
}

async function move(files: Files, from: string, to: string, names: readonly string[]): Promise<void> {
  const present = new Set(await files.list(from))
  for (const name of names) if (present.has(name)) await files.rename(join(from, name), join(to, name))
  await files.syncDirectory(to)
  await files.syncDirectory(from)
}
