/** Defines the options for opening the write-ahead log, and passes them to recovery. */
import type { Clock, GroupId, LogIndex, Term } from '../../raft/index.ts'
import { DamagedLogError, type StorageFailedError } from './errors.ts'
import type { Files } from './files/files.ts'
import type { LogIdentity } from './log/segment.ts'
import { type Recovery, recoverLog } from './start/recovery.ts'
import type { RecoveryReport } from './start/recovery-report.ts'
import { nothingRemoved, type SegmentManifest } from './store/segment-manifest.ts'

export const walDefaults = {
  segmentBytes: 32 * 1024 * 1024,
  /**
   * The share of a segment that is reserved for the state records of the Raft groups, with which each segment begins.
   * They take tens of bytes each.
   */
  openingShare: 1 / 16,
  /** The most bytes of records in one write to the log. More would delay the next write, and save hardly any syncs. */
  batchBytesMax: 8 * 1024 * 1024,
  idleMarkerMs: 50,
}

export interface WalOptions {
  readonly files: Files
  /** Folder of the segments; created if it is missing. Nothing else may be kept in it. */
  readonly directory: string
  readonly identity: LogIdentity
  readonly clock: Pick<Clock, 'now' | 'setTimer'>
  /** Whether an earlier start has opened the log, so that a missing log is damage and not a new node. */
  readonly mustExist?: boolean
  /** The newest checkpoint. Entries at or below it may be lost without harm. */
  readonly checkpoint?: {
    readonly group: GroupId
    readonly mark: { readonly index: LogIndex; readonly term: Term }
  }
  /** Lists the segments that were removed on purpose. Without a manifest nothing is ever removed. */
  readonly manifest?: SegmentManifest
  /**
   * Called if recovery finds damage or a torn write, and awaited before anything on disk is changed. If the callback
   * throws, opening the log fails with that error. Without the callback, damage causes a DamagedLogError, and a torn
   * write at the log's end is tolerated.
   */
  readonly onDoubt?: (report: RecoveryReport) => Promise<void>
  readonly segmentBytes?: number
  readonly batchBytesMax?: number
  /**
   * After its last batch an idle log waits this long, then writes an empty batch (a marker). That proves to recovery
   * that the last batch was synced.
   */
  readonly idleMarkerMs?: number
  /** Called after every sync, with the time that write and sync took and the bytes that they wrote. */
  readonly onSync?: (durationMs: number, bytes: number) => void
  /** Called once when the disk has failed, even if no write is pending. The node must stop. */
  readonly onFailure?: (error: StorageFailedError) => void
}

/**
 * Recovers the log with these options. An error thrown by `onDoubt` is also stored in `refusal`, so that the caller can
 * tell it from a disk failure.
 */
export function recoverWith(options: WalOptions, refusal: { error?: unknown }): Promise<Recovery> {
  const { files, directory, identity, checkpoint, mustExist = false, manifest, onDoubt = refuseDamage } = options
  return recoverLog({
    files,
    directory,
    identity,
    checkpoint,
    mustExist,
    removed: manifest?.value ?? nothingRemoved,
    onDoubt: async (report) => {
      try {
        await onDoubt(report)
      } catch (error) {
        refusal.error = error
        throw error
      }
    },
  })
}

async function refuseDamage({ damages }: RecoveryReport): Promise<void> {
  const first = damages[0]
  if (first !== undefined) throw new DamagedLogError(first.file, first.offset, first.what)
}
