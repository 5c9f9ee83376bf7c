/** What checkpointing needs from the rest of a node. */
import type { Clock, InstallOffer, LogIndex } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'
import type { StreamSegment } from '../machine/index.ts'
import type { FetchAnswer, PagesQuery } from '../peers/fetch-codec.ts'
import type { GroupLog } from '../storage/group/group-log.ts'
import type { LiveEntries } from '../storage/group/held-entries.ts'
import type { Checkpoints } from '../storage/store/checkpoints.ts'

export type CheckpointStore = Pick<Checkpoints, 'current' | 'begin' | 'readChunk' | 'pin'>

/** The entries that this node holds: those of its log, and retained ones. */
export type EntryStore = Pick<GroupLog, 'readHeld' | 'missing' | 'retain'>

/** Where the bodies of a checkpoint's messages are: in these entries, and in the segments of its streams. */
export type References = LiveEntries & {
  readonly segments?: readonly StreamSegment[]
  /** Those of the entries that have messages of streams or stores. */
  readonly ofStreams?: Pick<LiveEntries, 'has'>
}

/** `Segments`: the segment files of streams. */
export interface SegmentKeeper {
  /** Keeps the segments of the machine's present state until `release`. `isWritten`: all their pages are synced. */
  hold(): { isWritten(): boolean; release(): void }
  /** Whether a seal has gone wrong or waits for disk space, so that the log must keep its messages. */
  readonly holdsBackCheckpoints: boolean
  /** The number of segments with pages that this node has yet to get from another member. */
  readonly incomplete: number
  /** An install of the checkpoint at this index begins. If space is short, the files that it does not name are removed. */
  stage(segments: readonly StreamSegment[], index: LogIndex): Promise<void>
  /** Fetches the pages that this node lacks. Resolves with false if some are left that a member may still send. */
  fetch(segments: readonly StreamSegment[], offer: InstallOffer, signal: AbortSignal): Promise<boolean>
  /** An installed state has replaced that of the machine. */
  restored(): void
  /** Another checkpoint is durable, so files may be unused. */
  checkpointed(): void
  /** The size of the segments that have left the state since the last call. Called for every entry. */
  takeFreedBytes(): number
  answer(query: PagesQuery): Promise<FetchAnswer>
}

/** Options that all parts get. */
export interface CheckpointingBasics {
  readonly clock: Clock
  readonly logger: Logger
  /** Called when the disk has failed or an invariant is broken. The node stops then. */
  readonly onFatal: (error: unknown) => void
}
