/**
 * Types of the parts of a node that get messages and news from its peers, with the methods that the mesh calls. The mesh is made before
 * these parts, and gets the whole node (`NodeCore`) when it starts.
 */
import type { RaftDriver } from '../../raft/index.ts'
import type { Standing } from './duplicate-id.ts'
import type { FetchRequest, FetchResponse } from './fetch-codec.ts'
import type { PeerIdentity } from './handshake.ts'
import type { Replacement } from './replaced-codec.ts'
import type { VolatileNote, VolatileReply, VolatileRequest } from './request-codec.ts'

export interface MeshNode {
  readonly group: {
    /** Gets Raft's messages, and hears when a peer's process is gone or back. */
    readonly driver: Pick<RaftDriver, 'receive' | 'peerDown' | 'peerUp'>
    readonly proposer: FrameInbox
    readonly router: FrameSender
    onPeerDown(peer: string): void
  }
  readonly requests: RequestInbox
  readonly checkpointing: FetchInbox
  readonly space: SpaceInbox
  readonly keeper: MemberRegister
  readonly doubting: BootWitness
}

/** `Proposer`. */
export interface FrameInbox {
  /** Takes a log frame that another node sends to the leader. */
  gather(frame: Uint8Array): void
}

/** `Router`. */
export interface FrameSender {
  /** There is a new path to this peer. Frames that were sent on the former path may be lost. */
  onRoute(peer: string): void
}

/** `Requests`. */
export interface RequestInbox {
  onRequests(from: string, requests: readonly VolatileRequest[]): void
  onReplies(replies: readonly VolatileReply[]): void
  onNotes(from: string, notes: readonly VolatileNote[]): void
  /** No link to the peer is left. */
  onLost(peer: string): void
}

/** `Checkpointing`. */
export interface FetchInbox {
  onFetchRequest(from: string, request: FetchRequest): void
  onFetchResponse(from: string, response: FetchResponse): void
  /** There is a new path to a peer. */
  onRoute(): void
}

/** `FreeSpace`. */
export interface SpaceInbox {
  onNotes(from: string, notes: readonly VolatileNote[]): void
  /** There is a new path to this peer. The last note that it got on the former path may be out of date. */
  onRoute(peer: string): void
}

/** `MembershipKeeper`. */
export interface MemberRegister {
  /** How this node's log lists a directory that wants a link. */
  standing(peer: PeerIdentity): Standing
  /** The link to this directory is refused. Returns a notice for the directory if another one has replaced it. */
  turnAway(peer: PeerIdentity): Replacement | undefined
  /** The leader says that another directory has replaced the one of this node. */
  onReplaced(notice: Replacement): void
}

/** `Doubting`. */
export interface BootWitness {
  /** The boot id of the newest start of `node` that this node's log knows. */
  knownBootOf(node: string): number | undefined
  /** The log of the peer `from` knows this start of this node. Called before anything else from that link. */
  onKnownBoot(from: string, bootId: number): void
}
