/**
 * Checks whether a recovered log and a checkpoint are consistent, and determines how to reconcile them if not.
 *
 * Normally the log begins before the checkpoint's mark or right after it, and reaches the mark, since no checkpoint is
 * made ahead of the synced log (trap 26). An installed checkpoint may be ahead of the log, if a crash came between the
 * writes to the two stores. Then the log is reset to the checkpoint, as the install would have done. Everything else
 * means that log or checkpoint has lost something.
 *
 * This file does no I/O.
 */
import type { LogIndex, RecoveredLog, SnapshotMark, Term } from '../../../raft/index.ts'
import type { CheckpointOrigin } from '../store/checkpoints.ts'

export interface Mismatch {
  /** The checkpoint's last entry. The log must be reset so that it continues after this entry. */
  readonly base: { readonly index: LogIndex; readonly term: Term }
  /** Whether resetting the log to the checkpoint means that synced entries are lost, which puts the node in doubt. */
  readonly forgets: boolean
  readonly what: string
}

export function findMismatch(
  log: RecoveredLog,
  checkpoint: { readonly mark: SnapshotMark; readonly origin: CheckpointOrigin } | undefined,
): Mismatch | undefined {
  const { index, term } = checkpoint?.mark ?? { index: 0, term: 0 }
  const base = { index, term }
  if (log.firstIndex > index + 1) {
    const lead = index === 0 ? 'there is no intact checkpoint' : `the newest intact checkpoint is at ${index}`
    return { base, forgets: true, what: `the log begins at ${log.firstIndex}, but ${lead}` }
  }
  if (checkpoint === undefined) return undefined
  const forgets = checkpoint.origin === 'local'
  if (log.lastIndex < index) {
    return { base, forgets, what: `the log ends at ${log.lastIndex}, but the checkpoint is at ${index}` }
  }
  const found = termAt(log, index)
  if (found === term) return undefined
  return { base, forgets, what: `entry ${index} has term ${found} in the log and ${term} in the checkpoint` }
}

function termAt({ baseTerm, firstIndex, termRanges }: RecoveredLog, index: LogIndex): Term | undefined {
  if (index === firstIndex - 1) return baseTerm
  return termRanges.findLast((range) => range.firstIndex <= index)?.term
}
