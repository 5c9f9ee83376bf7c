/**
 * Errors of the disk, with stable codes. A running process never retries after one of them or works around it: the node
 * stops and reports the cause (traps 21 and 22). `code` is for programs, the message for the operator. A sector of the
 * log that cannot be read is not such an error: the records on it count as damaged (unreadable.ts).
 */
import { isError } from '../../wire/error-text.ts'
import { isShortage } from './files/shortage-retry.ts'

/**
 * The log is in a state that no crash can have left: synced data is gone or altered. This node must not continue
 * without that data, because no other node holds it or because it is needed now. When a start throws this error,
 * nothing on disk was changed.
 */
export class DamagedLogError extends Error {
  readonly code = 'DamagedLog'
  override readonly name = 'DamagedLogError'
  readonly file: string
  /** Where the damage is, in bytes from the start of the file. */
  readonly offset: number

  constructor(file: string, offset: number, what: string) {
    super(
      `${file}, offset ${offset}: ${what}. Synced data of this node is damaged, so the node must not continue. ` +
        `Keep the directory as it is and check the disk: removing files from it would lose data that other nodes depend on. ` +
        `Run 'meshmq repair' to see what can be done.`,
    )
    this.file = file
    this.offset = offset
  }
}

/**
 * The operating system failed a write, a sync or a read, or the log was closed. The failure persists until a restart.
 * Code `NoSpace`: the disk is full, and nothing else is wrong with it.
 */
export class StorageFailedError extends Error {
  readonly code: 'StorageFailed' | 'NoSpace'
  override readonly name = 'StorageFailedError'

  constructor(what: string, options?: ErrorOptions) {
    const isFull = isOutOfSpace(options?.cause)
    const why = isFull
      ? ': no space is left on the disk (ENOSPC)'
      : isShortage(options?.cause)
        ? ': the system has no file descriptors or memory left; the disk itself may be fine'
        : ''
    super(`${what}${why}`, options)
    this.code = isFull ? 'NoSpace' : 'StorageFailed'
  }
}

/** Whether the operating system itself reported the error, as its code shows: EIO, ENOSPC, EACCES. */
export function isSystemError(error: unknown): boolean {
  return isError(error) && /^E[A-Z0-9]+$/.test(String((error as NodeJS.ErrnoException).code))
}

/** Whether the disk is full, or the user's quota is used up. LevelDB passes on only the system's message. */
function isOutOfSpace(cause: unknown): boolean {
  const { code, message = '' } = (cause ?? {}) as { readonly code?: string; readonly message?: string }
  if (code === 'ENOSPC' || code === 'EDQUOT') return true
  return code === 'LEVEL_IO_ERROR' && /No space left on device|Disk quota exceeded/.test(message)
}

export type IdentityErrorCode =
  /** Another process holds the data directory. */
  | 'DirectoryInUse'
  /** The directory was initialised by a node with another id. */
  | 'ForeignDirectory'
  /** There is a log, but no readable record of the node that it belongs to. */
  | 'IdentityMissing'
  /** The identity cannot be read, and there is no log from which it could be rebuilt. */
  | 'IdentityDamaged'
  /** A restore from a backup into this directory is still running, or was interrupted. */
  | 'RestoreUnfinished'
  /** The store cannot be opened. */
  | 'StoreDamaged'
  /** The store was written by a newer release, in a format that this release cannot read. */
  | 'UnknownFormat'

/** The data directory belongs to another node, or is not as this node left it. */
export class IdentityError extends Error {
  override readonly name = 'IdentityError'
  readonly code: IdentityErrorCode

  constructor(code: IdentityErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** A checkpoint is corrupt and unusable. The log, or another member, may still have its state. */
export class DamagedCheckpointError extends Error {
  readonly code = 'DamagedCheckpoint'
  override readonly name = 'DamagedCheckpointError'
}
