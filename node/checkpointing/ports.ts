/** What checkpointing needs from the rest of a node. */
import type { Clock } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'
import type { GroupLog } from '../storage/group/group-log.ts'
import type { Checkpoints } from '../storage/store/checkpoints.ts'

export type CheckpointStore = Pick<Checkpoints, 'current' | 'begin' | 'readChunk' | 'pin'>

/** The entries that this node holds: those of its log, and retained ones. */
export type EntryStore = Pick<GroupLog, 'readHeld' | 'missing' | 'retain'>

/** Options that all parts get. */
export interface CheckpointingBasics {
  readonly clock: Clock
  readonly logger: Logger
  /** Called when the disk has failed or an invariant is broken. The node stops then. */
  readonly onFatal: (error: unknown) => void
}
