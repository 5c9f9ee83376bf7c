/**
 * The interfaces through which the mesh passes messages and connection events to the other parts of a node. The mesh is
 * created before these parts, and receives the whole node (`NodeCore`) when it starts.
 */
import type { RaftDriver } from '../../raft/index.ts'
import type { Listing } from './duplicate-id.ts'
import type { FetchRequest, FetchResponse } from './fetch-codec.ts'
import type { MemberCall, PeerIdentity } from './handshake.ts'
import type { CallAnswer } from './member-calls.ts'
import type { Replacement } from './replaced-codec.ts'
import type { PeerNote, PeerReply, PeerRequest } from './request-codec.ts'

export interface MeshNode {
  readonly replica: {
    /** Receives Raft messages, and is notified when a peer's process is down or up again. */
    readonly driver: Pick<RaftDriver, 'receive' | 'peerDown' | 'peerUp' | 'excusesSilence'>
    readonly proposer: FrameInbox
    readonly router: FrameSender
    onPeerDown(peer: string): void
  }
  readonly requests: RequestInbox
  readonly broadcasts: { onBroadcasts(from: string, payload: Uint8Array): void }
  readonly checkpointing: FetchInbox
  readonly space: SpaceInbox
  readonly replacer: MemberRegister
  /** Learns of each completed handshake, before the connection is used or refused. */
  readonly bootstrapGuard: { onPeer(peer: PeerIdentity): void }
  readonly dataLossGuard: BootWitness
  readonly addresses: {
    /** Returns the address of a node that has dialed in and is no known member, or undefined if it must be refused. */
    ofUnlisted(peer: PeerIdentity): string | undefined
    /** Whether a node at this address may join by itself. */
    trusts(url: string): boolean
  }
  readonly memberRequests: { answer(caller: PeerIdentity, call: MemberCall): Promise<CallAnswer> }
}

/** Receives the log frames that other nodes forward to the leader. `Proposer` implements it. */
export interface FrameInbox {
  gather(frame: Uint8Array): void
}

/** Forwards log frames to the leader, and resends them when a connection changes. `Router` implements it. */
export interface FrameSender {
  /**
   * Called when the connection that carries frames to this peer has changed. Frames sent on the previous connection may
   * be lost.
   */
  onRoute(peer: string): void
}

/** Receives the request-reply traffic of other nodes. `Requests` implements it. */
export interface RequestInbox {
  onRequests(from: string, requests: readonly PeerRequest[]): void
  onReplies(replies: readonly PeerReply[]): void
  onNotes(from: string, notes: readonly PeerNote[]): void
  /** Called when the last connection to the peer has closed. */
  onLost(peer: string): void
}

/** Receives peers' queries and answers for checkpoint chunks, entries and pages. `Checkpointing` implements it. */
export interface FetchInbox {
  onFetchRequest(from: string, request: FetchRequest): void
  onFetchResponse(from: string, response: FetchResponse): void
  /** Called when a connection to a peer has opened or changed, so that missing entries can be requested again. */
  onRoute(): void
}

/** Receives the reports of other nodes on whether their disks are nearly full. `FreeSpace` implements it. */
export interface SpaceInbox {
  onNotes(from: string, notes: readonly PeerNote[]): void
  /** Called when the connection to this peer has changed, so the peer may have missed the last report on disk space. */
  onRoute(peer: string): void
}

/** Tells the mesh which data directories are members, and which were replaced. `MemberReplacer` implements it. */
export interface MemberRegister {
  listing(peer: PeerIdentity): Listing
  /** Returns the message that tells a rejected peer that its data directory was replaced, if it was. */
  replacementNotice(peer: PeerIdentity): Replacement | undefined
  /** Handles the leader's notice that another data directory has replaced this node's. */
  onReplaced(notice: Replacement): void
}

/**
 * Exchanges boot ids in handshakes, to detect that a node's data directory was rolled back to an old copy.
 * `DataLossGuard` implements it.
 */
export interface BootWitness {
  /** The newest boot id of `node` in this node's log. */
  knownBootOf(node: string): number | undefined
  /**
   * Reports this node's newest boot id according to the log of the peer `from`. Called for each new connection, before
   * any of its messages is handled.
   */
  onKnownBoot(from: string, bootId: number): void
}
