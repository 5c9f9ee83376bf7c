/** The public functions for a stopped node. They load their code when called, so that a service loads only the SDK. */
import type { BackupVerification, RestoreNodeOptions, RestoreReport } from '../backup/reports.ts'
import type { RepairReport } from '../storage/repair/report.ts'

/**
 * Reads a backup as a restore would, and writes nothing. Rejects if a restore would reject it. `name` is used in error
 * messages.
 */
export async function verifyBackup(parts: AsyncIterable<Uint8Array>, name?: string): Promise<BackupVerification> {
  return (await import('./backups.ts')).verifyBackup(parts, name)
}

/**
 * Yields the bytes of a backup of all data of a stopped node. The other nodes may have confirmed newer messages. The
 * directory is not changed. A directory with a damaged log is rejected, unless `acceptLoss` is set. With `refer`,
 * the backup refers to the bucket for offloaded segments, without a check of their objects. A node that has evicted some
 * needs that. With `acceptLoss` alone, the backup refers only to the segments that the directory lacks.
 */
export async function* backupNode(
  dataDir: string,
  options?: { acceptLoss?: boolean | undefined; refer?: boolean | undefined },
): AsyncGenerator<Uint8Array, void> {
  yield* (await import('./backups.ts')).backupNode(dataDir, options)
}

/**
 * Inspects the data directory of a stopped node, and with `acceptLoss` also repairs it. Throws the storage's errors,
 * such as `DirectoryInUse` while a node runs on the directory.
 */
export async function repairNode(
  dataDir: string,
  options?: { acceptLoss?: boolean | undefined },
): Promise<RepairReport> {
  return (await import('./repair.ts')).repairNode(dataDir, options)
}

/**
 * Creates the data directory of one member of a new cluster from a backup. Call it once for each member, on that
 * member's machine. The nodes then start from their directories as usual. Rejects if the file is damaged, and then
 * leaves the directory unchanged.
 */
export async function restoreNode(options: RestoreNodeOptions): Promise<RestoreReport> {
  return (await import('./restore.ts')).restoreNode(options)
}
