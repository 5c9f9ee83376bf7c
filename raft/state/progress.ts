/**
 * What the leader knows of one peer's log, and how much it has sent ahead of the answers (§5.3; dissertation §10.2.1).
 * raft/roles/leader.ts sends the messages, and asks here whether it may.
 *
 * A peer is in one of three modes:
 * - probe: the end of the peer's log is unknown. The leader sends one append at a time to find it.
 * - replicate: the logs are known to agree up to matchIndex. The leader sends one append after another without waiting
 *   for answers, up to a window in bytes (trap 13).
 * - install: the peer needs entries that the log has forgotten. The leader offers it a checkpoint and sends nothing
 *   else (§7).
 */
import { invariant } from '../base/invariant.ts'
import type { Member } from '../base/membership.ts'
import type { LogIndex } from '../base/types.ts'

/**
 * The most unanswered appends. When there are so many, new entries wait and are gathered into larger appends, however
 * small they are (trap 13).
 */
const INFLIGHT_APPENDS_MAX = 256

export type PeerMode = 'probe' | 'replicate' | 'install'

/**
 * Invariants:
 * 1. matchIndex < nextIndex. matchIndex never falls within a term, unless the peer falls into doubt or refuses an entry
 *    that it had confirmed.
 * 2. inflightBytes is the sum over the unanswered appends, whose last indexes rise.
 */
export class Progress {
  readonly member: Member
  mode: PeerMode = 'probe'
  /** Up to here the peer's synced log equals the leader's. */
  matchIndex: LogIndex = 0
  /**
   * The highest index that the peer has confirmed in this term. It is above matchIndex only if the peer has since
   * refused an entry that it had confirmed. The heartbeats then show the peer that it has lost entries (takeCommit in
   * raft/roles/follower.ts).
   */
  confirmedIndex: LogIndex = 0
  /** True if the link to the peer is new and the peer has confirmed nothing since. Its directory may be an older copy. */
  #isBack = false
  /** The next entry to send. */
  nextIndex: LogIndex
  /**
   * In probe mode: true while the one append is under way. The append's response ends this, or else the next
   * heartbeat's response.
   */
  probeSent = false
  /** True while the driver reads entries for this peer. Nothing is sent meanwhile, so that the appends stay in order. */
  loading = false
  /** The highest commit index that an append or a heartbeat has told the peer. */
  commitTold: LogIndex = 0
  /** The leader's tick count at which it tells the peer a newer commit index, if no append has carried it by then. */
  noticeTick = Number.POSITIVE_INFINITY
  /** The leader's tick count when this peer was last heard in this term (CheckQuorum). */
  heardTick: number
  /** The highest ReadIndex round that this peer has confirmed. */
  confirmedRound = 0
  /**
   * The doubt that the peer has reported in this term; 0 if there is none. It rises with each new doubt. See raft/roles/doubt.ts
   * for this field and the next two.
   */
  doubt = 0
  /** Whether its answers count for commits, the lease and reads. */
  counts = true
  /** While the peer is in doubt: it is trusted again when it holds this entry and the entry is committed. */
  provingIndex: LogIndex = 0
  /** The leader's tick count at which a removed peer stops getting the log; Infinity for members. */
  farewellTick = Number.POSITIVE_INFINITY
  /** In install mode: an entry that the leader's disk can no longer read, although the log still holds it; else 0. */
  unreadableIndex: LogIndex = 0
  /** In install mode: the leader's tick count at the last offer. */
  #offeredTick = Number.NEGATIVE_INFINITY
  readonly #inflight: { readonly lastIndex: LogIndex; readonly bytes: number }[] = []
  #inflightBytes = 0
  readonly #inflightBytesMax: number

  constructor(member: Member, nextIndex: LogIndex, heardTick: number, inflightBytesMax: number) {
    this.member = member
    this.nextIndex = nextIndex
    this.heardTick = heardTick
    this.#inflightBytesMax = inflightBytesMax
  }

  get inflightBytes(): number {
    return this.#inflightBytes
  }

  /** Whether an append may be sent now. If the window is not full, it takes one more append of any size. */
  get maySend(): boolean {
    if (this.loading) return false
    if (this.mode === 'install') return false
    if (this.mode === 'probe') return !this.probeSent
    return this.#inflightBytes < this.#inflightBytesMax && this.#inflight.length < INFLIGHT_APPENDS_MAX
  }

  /** An append that ends at `lastIndex` was sent. */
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

  /** The peer needs entries that the leader's log has forgotten. */
  install(): void {
    if (this.mode !== 'install') this.#enter('install')
  }

  /** The peer needs an entry that the leader could not read. Only a checkpoint at or after that entry helps. */
  lack(index: LogIndex): void {
    this.install()
    this.unreadableIndex = index
  }

  /**
   * In install mode: whether a checkpoint may be offered now, `pauseTicks` after the last offer. If so, the offer
   * counts as made.
   */
  takeOffer(tick: number, pauseTicks: number): boolean {
    if (tick - this.#offeredTick < pauseTicks) return false
    this.#offeredTick = tick
    return true
  }

  /**
   * The peer holds `index` and everything before it. The leader's log begins after `baseIndex`. Returns true if this is
   * news to the leader.
   */
  accepted(index: LogIndex, baseIndex: LogIndex): boolean {
    const news = index > this.matchIndex
    if (news) this.matchIndex = index
    this.confirmedIndex = Math.max(this.confirmedIndex, index)
    if (index >= this.matchIndex) this.#isBack = false
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1)
    // An old answer may confirm less than is known, or less than is needed. It ends neither a probe nor an install.
    if (this.mode === 'replicate') this.#free(index)
    else if (index >= (this.mode === 'probe' ? this.matchIndex : this.#neededIndex(baseIndex))) this.#enter('replicate')
    return news
  }

  /**
   * The peer has refused an append that followed `refusedIndex`, and its hint says to continue at `proposedNext`.
   * Returns false if later events have overtaken the answer, or if the leader's log has forgotten the entry at
   * `proposedNext`.
   */
  refused(refusedIndex: LogIndex, proposedNext: LogIndex, baseIndex: LogIndex): boolean {
    if (refusedIndex <= this.matchIndex) return this.#disown(refusedIndex, proposedNext)
    if (this.mode === 'install') {
      if (proposedNext <= this.#neededIndex(baseIndex)) return false
      this.#enter('probe')
      this.nextIndex = Math.max(this.nextIndex, proposedNext)
      return true
    }
    if (this.mode === 'replicate') {
      this.#feelAgain()
      return true
    }
    if (refusedIndex !== this.nextIndex - 1) return false
    this.nextIndex = Math.max(this.matchIndex + 1, Math.min(refusedIndex, proposedNext))
    this.probeSent = false
    return true
  }

  /**
   * The peer refuses an entry that it had confirmed. If the link is older than that confirmation, this is an old answer
   * and is ignored. Otherwise the peer has lost entries, and what it had confirmed no longer counts.
   */
  #disown(refusedIndex: LogIndex, proposedNext: LogIndex): boolean {
    const isProbed = this.mode === 'probe' && refusedIndex === this.nextIndex - 1
    if (!this.#isBack || !isProbed) return false
    this.matchIndex = 0
    // A doubt that was over stays over, since it was about an earlier loss.
    this.provingIndex = 0
    this.nextIndex = Math.max(1, Math.min(refusedIndex, proposedNext))
    this.probeSent = false
    return true
  }

  /**
   * Appends under way may be lost, so the peer is probed again: after the last known match, or where an unfinished
   * probe stands.
   */
  restart(): void {
    this.#isBack = true
    this.#feelAgain()
  }

  #feelAgain(): void {
    if (this.mode === 'replicate') this.#enter('probe')
    this.probeSent = false
    this.#offeredTick = Number.NEGATIVE_INFINITY
  }

  /**
   * The peer may have lost entries that it was known to hold. The end of its log is unknown again, and the leader looks
   * for it below `provingIndex`.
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

  /** The index that the peer must hold before entries can follow. */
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
