/** Finds out which cluster a backup is of, before the backup is written anywhere. */
import { decodeMembership } from '../../raft/index.ts'
import type { BackupInfo } from './format.ts'
import { readBackup } from './read-backup.ts'

/**
 * Reads the first record of `source`. `clusterName` is the cluster's id, and for a restored cluster also the time of
 * its start. The returned `parts` are the whole backup. The caller closes `source`.
 */
export async function peekCluster(
  source: AsyncGenerator<Uint8Array, void>,
): Promise<{ readonly clusterName: string; readonly parts: AsyncIterable<Uint8Array> }> {
  const seen: Uint8Array[] = []
  async function* head(): AsyncGenerator<Uint8Array> {
    for (let next = await source.next(); !next.done; next = await source.next()) {
      seen.push(next.value)
      yield next.value
    }
  }
  async function* whole(): AsyncGenerator<Uint8Array> {
    yield* seen.splice(0)
    yield* source
  }
  const { value } = await readBackup({ name: 'the backup', parts: head() }).next()
  const { membership, restoredAtMs } = JSON.parse(value.body.toString()) as BackupInfo
  const { clusterId } = decodeMembership(Buffer.from(membership, 'base64'))
  const clusterName = restoredAtMs === undefined ? clusterId : `${clusterId}-restored${Math.floor(restoredAtMs)}`
  return { clusterName, parts: whole() }
}
