/**
 * Keeps track of the entries that are slow to apply. An *expensive* or *long* entry is postponed by one event-loop turn,
 * so that all members stall at the same time (ADR 58). A long entry may block them beyond an election timeout. So from
 * its append until a while after applying it, the silence of a peer is no sign of a failure (ADR 67).
 */
import type { Clock, StateMachine } from './base/ports.ts'
import type { Entry, LogIndex, NodeId } from './base/types.ts'

type Host = Pick<StateMachine, 'classify' | 'beforeStall' | 'afterStall'>

/** After a stall, silence is excused for this many times its duration, since other members may be slower or later. */
const AFTERMATH_FACTOR = 2

export class ExpectedStalls {
  readonly #clock: Pick<Clock, 'now'>
  readonly #host: Host
  #mayExcuse = false
  /** No later entry is long, since each was classified when it was appended. */
  #mayBeLongIndex: LogIndex
  /** The last entry that was postponed, so that it is postponed only once. */
  #postponedIndex: LogIndex = 0
  /** The last long entry that was postponed. */
  #longIndex: LogIndex = 0
  /** The long entries that this member has proposed, and that are not committed yet. */
  #proposals: { readonly index: LogIndex; readonly stallMsMax: number }[] = []
  /** The last long entry that peers may be applying, and until when it excuses silence if it is not applied here. */
  #pendingIndex: LogIndex = 0
  #pendingUntilMs = 0
  #aftermathUntilMs = 0
  /** For the peers that were responsive before a stall of this leader: until when they may still be in that stall. */
  readonly #peersUntilMs = new Map<NodeId, number>()

  /** `lastIndex` is the end of the log that an earlier run of the process has left. */
  constructor(clock: Pick<Clock, 'now'>, host: Host, lastIndex: LogIndex) {
    this.#clock = clock
    this.#host = host
    this.#mayBeLongIndex = lastIndex
  }

  /** False while no stall is pending or recent. The driver checks this at each input, so it needs no clock. */
  get mayExcuse(): boolean {
    return this.#mayExcuse
  }

  /**
   * No peer applies a leader's own entry before the leader has committed it, so it excuses nothing until then.
   * Otherwise each resend of the entry would keep an isolated leader in its role.
   */
  appended(entry: Entry, isLeader: boolean): void {
    const found = this.#host.classify?.(entry, 'long')
    if (typeof found !== 'object') return
    const { index } = entry
    this.#mayBeLongIndex = Math.max(this.#mayBeLongIndex, index)
    if (isLeader) this.#proposals.push({ index, stallMsMax: found.stallMsMax })
    else this.#expect(index, found.stallMsMax)
  }

  committed(commitIndex: LogIndex): void {
    if (this.#proposals.length === 0) return
    for (const { index, stallMsMax } of this.#proposals) if (index <= commitIndex) this.#expect(index, stallMsMax)
    this.#proposals = this.#proposals.filter(({ index }) => index > commitIndex)
  }

  /**
   * Postpones the next entry to apply if it is slow, but only once. Returns true if it has, and the driver must then end
   * its turn. The delay lets the commit index reach the peers. Otherwise an idle member would mistake the silence of the
   * busy ones for a failure.
   */
  postponeIfSlow(entry: Entry): boolean {
    const { index } = entry
    if (index <= this.#postponedIndex) return false
    const found = this.#host.classify?.(entry, index > this.#mayBeLongIndex ? 'expensive' : undefined) ?? 'ordinary'
    if (found === 'ordinary') return false
    this.#postponedIndex = index
    if (found === 'expensive') return true
    // The entry may be from an earlier run of the process, so this process need not have appended it.
    this.#expect(index, found.stallMsMax)
    this.#longIndex = index
    this.#host.beforeStall?.()
    return true
  }

  /** Whether the next entry to apply is long. `postponeIfSlow` must have seen it. */
  isLong(index: LogIndex): boolean {
    return index === this.#longIndex
  }

  /** A resent frame is applied at once, and must not shorten the excuse of the original. */
  appliedLong(stallMs: number, responsivePeers: readonly NodeId[]): void {
    const untilMs = this.#clock.now() + AFTERMATH_FACTOR * stallMs
    this.#aftermathUntilMs = Math.max(this.#aftermathUntilMs, untilMs)
    this.#mayExcuse = true
    for (const id of responsivePeers) this.#peersUntilMs.set(id, Math.max(this.#peersUntilMs.get(id) ?? 0, untilMs))
    this.#host.afterStall?.(stallMs)
  }

  peerDown(id: NodeId): void {
    this.#peersUntilMs.delete(id)
  }

  /** Clears `mayExcuse` if the excuse has ended. */
  expire(appliedIndex: LogIndex): void {
    this.#mayExcuse = this.excusesSilence(appliedIndex)
  }

  excusesSilence(appliedIndex: LogIndex): boolean {
    return this.#mayExcuse && (this.#isPending(appliedIndex) || this.#clock.now() < this.#aftermathUntilMs)
  }

  /**
   * Whether a leader must assume that a peer is blocked right now. A peer that was silent before the stall does not
   * count, so a dead one counts for one stall at most.
   */
  isPeerStalled(appliedIndex: LogIndex, responsivePeers: readonly NodeId[]): boolean {
    if (this.#isPending(appliedIndex)) return true
    const nowMs = this.#clock.now()
    for (const [id, untilMs] of this.#peersUntilMs) if (nowMs < untilMs && !responsivePeers.includes(id)) return true
    return false
  }

  #expect(index: LogIndex, stallMsMax: number): void {
    this.#mayExcuse = true
    this.#pendingIndex = Math.max(this.#pendingIndex, index)
    this.#pendingUntilMs = Math.max(this.#pendingUntilMs, this.#clock.now() + stallMsMax)
  }

  #isPending(appliedIndex: LogIndex): boolean {
    return appliedIndex < this.#pendingIndex && this.#clock.now() < this.#pendingUntilMs
  }
}
