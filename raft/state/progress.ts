/**
 * The leader's view of one peer's log, and of the appends in flight to it (§5.3; dissertation §10.2.1).
 * raft/roles/leader.ts sends the messages; this class is its flow control.
 *
 * A peer is in one of three modes:
 * - probe: the end of the peer's log is unknown. The leader sends one append at a time to find it.
 * - replicate: the logs are known to match up to matchIndex. The leader pipelines appends, up to a window in bytes
 *   (trap 13).
 * - install: the peer needs compacted entries. The leader offers it a checkpoint and sends nothing else (§7).
 */
import { invariant } from '../base/invariant.ts'
import type { Member } from '../base/membership.ts'
import type { LogIndex } from '../base/types.ts'

/**
 * The most appends in flight, regardless of their size. At this limit new entries wait and are batched into larger
 * appends (trap 13).
 */
const INFLIGHT_APPENDS_MAX = 256

export type PeerMode = 'probe' | 'replicate' | 'install'

/**
 * The leader's replication state for one peer. A *doubt* is a peer's report that it may have lost synced state.
 *
 * Invariants:
 * 1. matchIndex < nextIndex. matchIndex never decreases within a term, unless the peer reports a doubt or rejects an
 *    entry that it had acknowledged.
 * 2. inflightBytes is the sum over the appends in flight, whose last indexes increase.
 */
export class Progress {
  readonly member: Member
  mode: PeerMode = 'probe'
  /** The peer's synced log matches the leader's up to this index. */
  matchIndex: LogIndex = 0
  /**
   * The highest index that the peer has acknowledged in this term. It is above matchIndex only if the peer has since
   * rejected an entry that it had acknowledged. The heartbeats then show the peer that it has lost entries (adoptCommit
   * in raft/roles/follower.ts).
   */
  confirmedIndex: LogIndex = 0
  /**
   * True from a reconnect until the peer acknowledges entries again. During this time the peer may rightly reject
   * entries that it had acknowledged, since it may have restarted from an older copy of its data directory. At other
   * times such a rejection is stale.
   */
  #hasReconnected = false
  nextIndex: LogIndex
  /**
   * True while the leader waits for the answer to a probe, an append that searches for the end of the peer's log. The
   * probe's response, or the next heartbeat response, ends the wait.
   */
  probeSent = false
  /**
   * True while the driver reads entries for this peer. Nothing is sent meanwhile, so that the appends stay in order.
   */
  loading = false
  /** The highest commit index that was sent to the peer in an append or a heartbeat. */
  sentCommit: LogIndex = 0
  /** The tick at which the leader sends the peer a newer commit index, if no append has carried it by then. */
  noticeTick = Number.POSITIVE_INFINITY
  /** The tick of this peer's last response in this term. A leader steps down if too few peers respond (CheckQuorum). */
  activeTick: number
  /** The highest round of linearizable reads (ReadIndex) for which this peer has confirmed the leader's leadership. */
  confirmedRound = 0
  /**
   * The number of the newest possible loss of synced state (a *doubt*, raft/roles/doubt.ts) that the peer has reported
   * in this term; 0 if there is none. Each new loss has a higher number.
   */
  doubt = 0
  /**
   * Whether the peer's responses count for commits, the leader lease and reads. They do not while the peer may have
   * lost synced state.
   */
  counts = true
  /** A peer that may have lost synced state is trusted again when it holds this entry and the entry is committed. */
  provingIndex: LogIndex = 0
  /** The leader's tick count at which a removed peer stops getting the log; Infinity for members. */
  dropTick = Number.POSITIVE_INFINITY
  /**
   * The index of an entry that the peer needs, but that the leader has failed to read from its disk; 0 if there is
   * none. The peer must then get a checkpoint that covers the entry, even though the entry is not compacted.
   */
  unreadableIndex: LogIndex = 0
  #offeredTick = Number.NEGATIVE_INFINITY
  readonly #inflight: { readonly lastIndex: LogIndex; readonly bytes: number }[] = []
  #inflightBytes = 0
  readonly #inflightBytesMax: number

  constructor(member: Member, nextIndex: LogIndex, activeTick: number, inflightBytesMax: number) {
    this.member = member
    this.nextIndex = nextIndex
    this.activeTick = activeTick
    this.#inflightBytesMax = inflightBytesMax
  }

  get inflightBytes(): number {
    return this.#inflightBytes
  }

  /** While the appends in flight are below their limits, one more append of any size is allowed. */
  get maySend(): boolean {
    if (this.loading) return false
    if (this.mode === 'install') return false
    if (this.mode === 'probe') return !this.probeSent
    return this.#inflightBytes < this.#inflightBytesMax && this.#inflight.length < INFLIGHT_APPENDS_MAX
  }

  sent(lastIndex: LogIndex, bytes: number): void {
    if (this.mode === 'probe') {
      this.probeSent = true
      return
    }
    if (bytes === 0) return
    invariant(lastIndex >= this.nextIndex, () => `invariant 2: sent ${lastIndex} again, next is ${this.nextIndex}`)
    this.nextIndex = lastIndex + 1
    this.#inflight.push({ lastIndex, bytes })
    this.#inflightBytes += bytes
  }

  /** Enters install mode: the peer needs entries that the leader has compacted. */
  install(): void {
    if (this.mode !== 'install') this.#enter('install')
  }

  markUnreadable(index: LogIndex): void {
    this.install()
    this.unreadableIndex = index
  }

  /**
   * Whether the leader may offer the peer a checkpoint now, which it does at most every `intervalTicks`. If so, the
   * offer is recorded as made.
   */
  takeOffer(tick: number, intervalTicks: number): boolean {
    if (tick - this.#offeredTick < intervalTicks) return false
    this.#offeredTick = tick
    return true
  }

  /**
   * Records that the peer has acknowledged all entries up to `index`, and returns true if `matchIndex` has advanced.
   * `baseIndex` is the leader's last compacted entry: a peer below it still needs a checkpoint.
   */
  accepted(index: LogIndex, baseIndex: LogIndex): boolean {
    const hasAdvanced = index > this.matchIndex
    if (hasAdvanced) this.matchIndex = index
    this.confirmedIndex = Math.max(this.confirmedIndex, index)
    if (index >= this.matchIndex) this.#hasReconnected = false
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1)
    // Do not switch the peer to the mode `replicate` for a stale response. A response is stale if its index is below
    // `matchIndex`, or so low that the peer would still need a checkpoint.
    if (this.mode === 'replicate') this.#free(index)
    else if (index >= (this.mode === 'probe' ? this.matchIndex : this.#neededIndex(baseIndex))) this.#enter('replicate')
    return hasAdvanced
  }

  /**
   * Handles the peer's rejection of the append that followed the entry `rejectedIndex`. The peer's hint proposes to
   * continue at `proposedNext`. Returns false and changes nothing if the response is stale, or if the peer still needs
   * a checkpoint.
   */
  rejected(rejectedIndex: LogIndex, proposedNext: LogIndex, baseIndex: LogIndex): boolean {
    if (rejectedIndex <= this.matchIndex) return this.#handleLostEntries(rejectedIndex, proposedNext)
    if (this.mode === 'install') {
      if (proposedNext <= this.#neededIndex(baseIndex)) return false
      this.#enter('probe')
      this.nextIndex = Math.max(this.nextIndex, proposedNext)
      return true
    }
    if (this.mode === 'replicate') {
      this.#probeAgain()
      return true
    }
    if (rejectedIndex !== this.nextIndex - 1) return false
    this.nextIndex = Math.max(this.matchIndex + 1, Math.min(rejectedIndex, proposedNext))
    this.probeSent = false
    return true
  }

  /**
   * The peer rejects an entry that it had acknowledged. If it has not reconnected since that acknowledgement, the
   * response is stale and is ignored. Otherwise the peer has lost entries, and its acknowledgements no longer count.
   */
  #handleLostEntries(rejectedIndex: LogIndex, proposedNext: LogIndex): boolean {
    const isProbed = this.mode === 'probe' && rejectedIndex === this.nextIndex - 1
    if (!this.#hasReconnected || !isProbed) return false
    this.matchIndex = 0
    // A peer that has lost data is trusted again once `matchIndex` reaches `provingIndex`. If the peer is already
    // trusted, clear `provingIndex`, so that resetting `matchIndex` does not revoke the trust.
    if (this.counts) this.provingIndex = 0
    this.nextIndex = Math.max(1, Math.min(rejectedIndex, proposedNext))
    this.probeSent = false
    return true
  }

  /**
   * Call it when the connection to the peer was lost or is new. Appends in flight may be lost, so the peer is probed
   * again: after the last known match, or at the index of an unfinished probe.
   */
  restart(): void {
    this.#hasReconnected = true
    this.#probeAgain()
  }

  #probeAgain(): void {
    if (this.mode === 'replicate') this.#enter('probe')
    this.probeSent = false
    this.#offeredTick = Number.NEGATIVE_INFINITY
  }

  /**
   * Records the peer's report that it may have lost acknowledged entries. The end of the peer's log is unknown again,
   * so the leader probes for it, backward from `provingIndex`.
   */
  enterDoubt(doubt: number, provingIndex: LogIndex, counts: boolean): void {
    invariant(doubt > this.doubt, () => `doubt ${doubt} after ${this.doubt}`)
    this.doubt = doubt
    this.counts = counts
    this.provingIndex = provingIndex
    this.matchIndex = 0
    this.confirmedIndex = 0
    this.confirmedRound = 0
    this.#enter('probe')
    this.nextIndex = provingIndex
  }

  /**
   * The lowest index that the peer must hold before it can get appends instead of a checkpoint. The leader cannot send
   * entries that are compacted or unreadable.
   */
  #neededIndex(baseIndex: LogIndex): LogIndex {
    return Math.max(baseIndex, this.unreadableIndex)
  }

  #enter(mode: PeerMode): void {
    this.mode = mode
    this.unreadableIndex = 0
    this.probeSent = false
    this.nextIndex = this.matchIndex + 1
    this.#offeredTick = Number.NEGATIVE_INFINITY
    this.#inflight.length = 0
    this.#inflightBytes = 0
  }

  #free(index: LogIndex): void {
    while (this.#inflight.length > 0 && this.#inflight[0]!.lastIndex <= index) {
      this.#inflightBytes -= this.#inflight.shift()!.bytes
    }
  }
}
