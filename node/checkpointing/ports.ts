/** What checkpointing needs from the rest of a node. */

import type { Clock, InstallOffer, LogIndex } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'
import type { BucketIdentity, StreamSegment } from '../machine/index.ts'
import type { FetchAnswer, PagesQuery } from '../peers/fetch-codec.ts'
import type { GroupLog } from '../storage/group/group-log.ts'
import type { LiveEntries } from '../storage/group/held-entries.ts'
import type { Checkpoints } from '../storage/store/checkpoints.ts'

export type CheckpointStore = Pick<Checkpoints, 'current' | 'begin' | 'readChunk' | 'pin'>

/** The log entries that this node has on disk: those of its log, and older ones retained for their message bodies. */
export type EntryStore = Pick<GroupLog, 'readHeld' | 'missing' | 'retain'>

/** The log entries and stream segments that hold the bodies of a checkpoint's messages. */
export type References = LiveEntries & {
  readonly segments?: readonly StreamSegment[]
  /** The subset of the referenced entries that contain messages of streams or stores. */
  readonly ofStreams?: Pick<LiveEntries, 'has'>
}

/** What checkpointing needs from the segment files of streams. `StreamSegments` implements it. */
export interface SegmentKeeper {
  /**
   * Keeps the files of the stream segments in the machine's present state until `release` is called. `isWritten`
   * returns whether all their pages are synced.
   */
  hold(): { isWritten(): boolean; release(): void }
  /**
   * Whether no checkpoint may be made, because a seal has failed or waits for disk space, so that its messages are
   * still only in the log.
   */
  readonly holdsBackCheckpoints: boolean
  /** The number of segments with pages that this node has yet to get from another member. */
  readonly incomplete: number
  /**
   * Announces the stream segments of the checkpoint at `index`, whose install begins. If disk space is short, removes
   * the files of all other segments, and the files of segments that have an intact copy in `bucket`.
   */
  stage(segments: readonly StreamSegment[], index: LogIndex, bucket?: BucketIdentity): Promise<void>
  /**
   * Fetches the missing pages of these stream segments from peers. Resolves with false if pages are still missing
   * that a member may yet send.
   */
  fetch(segments: readonly StreamSegment[], offer: InstallOffer, signal: AbortSignal): Promise<boolean>
  /** Called when the state from the leader's checkpoint has replaced the machine's state. */
  restored(): void
  /** Called when a new checkpoint is durable, so that segment files which are no longer needed can be deleted. */
  checkpointed(): void
  /**
   * Returns the bytes of the stream segments that were removed from the machine's state since the last call. Called for
   * every applied entry.
   */
  takeFreedBytes(): number
  answer(query: PagesQuery): Promise<FetchAnswer>
}

/** The options that all components of checkpointing share. */
export interface CheckpointingBasics {
  readonly clock: Clock
  readonly logger: Logger
  /** Called when the disk has failed or an invariant is broken. The node stops then. */
  readonly onFatal: (error: unknown) => void
}
