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
  /** Tells which of the checkpoint's log entries contain messages of streams or key-value stores. */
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
   * True while no checkpoint may be made. That is the case when a seal has failed or waits for disk space, since the
   * messages of that seal are still only in the log.
   */
  readonly holdsBackCheckpoints: boolean
  /** The number of segments with pages that this node has yet to get from another member. */
  readonly incomplete: number
  /**
   * Called when the install of the checkpoint at `index` begins, with that checkpoint's stream segments. If disk space
   * is short, it removes the files of segments that the checkpoint does not need, or that have an intact copy in
   * `bucket`.
   */
  stage(segments: readonly StreamSegment[], index: LogIndex, bucket?: BucketIdentity): Promise<void>
  /**
   * Fetches the missing pages of these stream segments from peers. Resolves with false if some pages are still missing
   * and a retry might get them.
   */
  fetch(segments: readonly StreamSegment[], offer: InstallOffer, signal: AbortSignal): Promise<boolean>
  /** The bytes of these segments that an install needs, and how many of them this node has. */
  sizeOf(segments: readonly StreamSegment[]): { readonly bytes: number; readonly totalBytes: number }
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

export interface CheckpointingBasics {
  readonly clock: Clock
  readonly logger: Logger
  /** Called when the disk has failed or an invariant is broken. The node stops then. */
  readonly onFatal: (error: unknown) => void
}
