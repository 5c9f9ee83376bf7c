/**
 * Node commands: requests of the nodes themselves to the machine, about sessions, time and stream groups. They
 * travel in frames of kind `node` (wire/frames/control.ts has the layout). These frames have no sequence, so each command must be
 * idempotent.
 *
 * The commands of clients are `ControlCommand` in wire/frames/control.ts.
 */

import { FrameKind } from '../../../wire/frame.ts'
import { encodeCommandFrame } from '../../../wire/frames/control.ts'
import type { HeldDeliveries } from '../../../wire/frames/session.ts'
import type { FolderClaim } from '../../../wire/model/management/bucket.ts'
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import type { CleanerCommand } from './cleaner-command.ts'

/** Identifies one run of a node's process. The boot id increases with each start of the node, and is synced to disk. */
export interface Boot {
  readonly node: string
  readonly bootId: number
}

export type NodeCommand =
  /**
   * Creates a session and attaches it. `nonce` is unique within the boot, and lets the node match the reply to its
   * command. A command that repeats a nonce gets the same session again if its first attachment is still current, and
   * is rejected otherwise. The state retains the latest nonces of each boot. `user` is the user that the session
   * belongs to, and is absent if the client has not logged in as a user of the cluster. `isLocal` (since machine
   * version 5) means that the client runs in the node's process, as the clients of protocol adapters do.
   */
  | ({
      readonly type: 'openSession'
      readonly nonce: number
      readonly connection: number
      readonly user?: string
      /** The client has logged in with an identity that the user trusts. Since machine version 9. */
      readonly trusted?: boolean
      /** Tells apart the trusted identities that have the same `user`. Since machine version 10. */
      readonly identity?: string
      readonly leaseMs: number
      readonly detachGraceMs: number
      readonly name: string
      readonly isLocal?: boolean
      /** The tag of the client's protocol. Since machine version 6. */
      readonly protocol?: string
    } & Boot)
  /**
   * Attaches a session to this boot under a new epoch. A command that repeats the connection number gets the same epoch
   * again. It is rejected if the number is lower, if the node has a later boot, or if the session belongs to another
   * user. Unacked deliveries that are not in `held` end, and their messages are requeued at once.
   */
  | ({
      readonly type: 'attach'
      readonly nonce: number
      readonly session: number
      readonly connection: number
      readonly user?: string
      /** As in `openSession`. Each attachment replaces the session's mark. */
      readonly trusted?: boolean
      readonly held: readonly HeldDeliveries[]
    } & Boot)
  /**
   * The socket of this attachment is closed. Has no effect if the session has another epoch by now. `isNodeDown` (since
   * machine version 5) means that the node's process has exited. A local session then gets no grace period.
   * `isRevoked` (since 9) means that the session's trusted login has ended, so all its deliveries are requeued at once.
   * `isSilent` (since 10) means that the node has closed the socket because nothing arrived on it.
   */
  | {
      readonly type: 'detach'
      readonly session: number
      readonly epoch: number
      readonly isNodeDown?: boolean
      readonly isRevoked?: boolean
      readonly isSilent?: boolean
    }
  /** The node has started again. Detaches every session that is still attached to one of its previous boots. */
  | ({ readonly type: 'nodeStarted' } & Boot)
  /**
   * The clocks of a majority of the voters show at least `earliestMs`, and those of a majority at most `latestMs`.
   * `isNewLeader` marks a leader's first report, which ends an outage. Since machine version 10.
   */
  | {
      readonly type: 'clocksRead'
      readonly earliestMs: number
      readonly latestMs: number
      readonly isNewLeader: boolean
    }
  /**
   * This boot does not answer the leader, so its customers cannot work off their private queues. Since machine version
   * 11.
   */
  | ({ readonly type: 'nodeSilent' } & Boot)
  /** The leader can no longer reach this boot. Detaches its sessions. */
  | ({ readonly type: 'nodeLost' } & Boot)
  /**
   * An adapter of this boot accepts clients at `address`. An empty address means that it accepts none. Since machine
   * version 5.
   */
  | ({ readonly type: 'advertise'; readonly protocol: string; readonly address: string } & Boot)
  /** Reports a node's memory alarm level. The leader reports `none` for a non-voter. Since machine version 7. */
  | ({ readonly type: 'memoryMeasured'; readonly level: MemoryLevel; readonly heapBytes?: number } & Boot)
  /**
   * The node has received heartbeats from the members of Kafka groups with these numbers. A repeated report only
   * postpones their timeouts. Since machine version 5.
   */
  | { readonly type: 'membersHeard'; readonly members: readonly number[] }
  /**
   * Reports which messages in segment files a stream group's topic filter (`match`) excludes. The leader has checked
   * the partition's offsets in [first, end), when the group's cursor had this `revision`. `unmatched` lists the
   * excluded ranges, each as its first offset and its end. Since machine version 6.
   */
  | {
      readonly type: 'topicsScanned'
      readonly queue: number
      readonly revision: number
      readonly partition: number
      readonly first: number
      readonly end: number
      readonly unmatched: readonly (readonly [first: number, end: number])[]
    }
  | CleanerCommand
  /**
   * Gives the cluster its folder in the bucket, unless it has one. This command and the next two exist since machine
   * version 6.
   */
  | { readonly type: 'folderChosen'; readonly folder: string }
  /**
   * Reports that a node has uploaded a segment to the bucket and verified the object. `key` identifies the segment, and
   * `formerKey` is the object to replace. If the segment has changed meanwhile, the new object is deleted.
   *
   * `isLost` (since machine version 7) is set when copying an object of another cluster, if an operator has accepted
   * the loss of the original. The copy then need not exist.
   */
  | {
      readonly type: 'offloaded'
      readonly bucket: string
      readonly key: string
      readonly pages: number
      readonly bytes: number
      readonly formerKey?: string
      readonly isLost?: boolean
    }
  /** Reports that these objects were deleted from the bucket, which removes them from the pending deletions. */
  | { readonly type: 'objectsDeleted'; readonly keys: readonly string[] }
  /**
   * Reports that a node has written the cluster's ownership claim on a folder to the bucket at `url`. This command and
   * the next exist since machine version 7.
   */
  | ({ readonly type: 'claimWritten'; readonly url: string } & FolderClaim)
  /**
   * Reports a node's check of these bucket objects. `isDamaged` means that they are missing or damaged. Otherwise the
   * node has read them in full and found them intact.
   */
  | { readonly type: 'objectsChecked'; readonly keys: readonly string[]; readonly isDamaged: boolean }
  /** A no-op. The time stamp of its entry makes due timers run. */
  | { readonly type: 'advance' }

/** The maximum number of bucket object keys in one `objectsDeleted` or `objectsChecked` command. */
export const COMMAND_KEYS_MAX = 256

export function encodeNodeCommand(group: number, command: NodeCommand): Uint8Array {
  const header = { kind: FrameKind.node, group, session: 0, epoch: 0, sequence: 0, seen: 0, count: 1, tableBytes: 0 }
  return encodeCommandFrame(header, command)
}
