/** Reads a backup from a running cluster, and records its time. */

import { MeshError } from '../../wire/errors.ts'
import type { BackupCursor, BackupPart, QueryRequest } from '../../wire/frames/queries.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import type { WithEnd } from '../base/endable-iterator.ts'
import { flag } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import type { Session } from '../session.ts'

const BACKUP_TRIES_MAX = 5
const BACKUP_RETRY_MS = 1_000

/** The options of `admin.backup`. */
export interface BackupOptions extends CallOptions {
  /** Leaves offloaded segments in the bucket. The backup is then valid for the bucket's `deleteAfterMs`. Default: false. */
  readonly refer?: boolean | undefined
  /** Makes the backup even if objects in the bucket are lost or damaged, and no member has a copy. Default: false. */
  readonly acceptLoss?: boolean | undefined
}

export async function* readBackup(
  session: Session,
  options: BackupOptions | undefined,
  withEnd: WithEnd,
): AsyncGenerator<Uint8Array, void> {
  const signal = withEnd(rejectUnknown('backup', options, ['refer', 'acceptLoss', 'signal']))
  const refer = flag('refer', options?.refer, false)
  const acceptLoss = flag('acceptLoss', options?.acceptLoss, false)
  let cursor: BackupCursor | undefined
  do {
    const query = {
      consistent: cursor === undefined,
      ...(cursor && { place: cursor }),
      ...(refer && { refer }),
      ...(acceptLoss && { acceptLoss }),
    }
    const part = await backupPart(session, query, signal)
    if (part.bytes.length > 0) yield part.bytes
    cursor = part.next
  } while (cursor !== undefined)
}

export async function recordBackup(session: Session, settings: Settings, options?: CallOptions): Promise<void> {
  const signal = rejectUnknown('recordBackup', options)
  await session.publisher.command({ type: 'recordBackup' }, settings.publishTimeoutMs, undefined, signal)
}

/** The query is idempotent, so it is retried if a slow disk causes a timeout. */
async function backupPart(
  session: Session,
  query: QueryRequest<'backup'>,
  signal: AbortSignal | undefined,
): Promise<BackupPart> {
  for (let tries = 1; ; tries++) {
    try {
      return await session.queries.ask('backup', query, { signal })
    } catch (error) {
      if (!(error instanceof MeshError) || tries === BACKUP_TRIES_MAX) throw error
      // A backup query fails with Overloaded while the bucket is slow or failing, so pause before the retry.
      if (error.code === 'Overloaded') await sleep(session.clock, BACKUP_RETRY_MS, signal)
      else if (error.code !== 'Timeout') throw error
    }
  }
}
