/**
 * Tells when members are expected to be silent (ADR 67). Each member blocks while it applies a *long* entry. So from the
 * append of such an entry until a while after applying it, the silence of a peer is no sign of a failure.
 */
import type { Clock } from './base/ports.ts'
import type { LogIndex, NodeId } from './base/types.ts'

/** After a stall, silence is excused for this many times its duration, since other members may be slower or later. */
const AFTERMATH_FACTOR = 2

export class ExpectedStalls {
  /** False while no stall is pending or recent. The driver checks this at each input, so it must be cheap. */
  mayExcuse = false
  readonly #clock: Pick<Clock, 'now'>
  /** The long entries that this member has proposed, and that are not committed yet. */
  #proposals: { readonly index: LogIndex; readonly stallMsMax: number }[] = []
  /** The last long entry that peers may be applying, and until when it excuses silence if it is not applied here. */
  #pendingIndex: LogIndex = 0
  #pendingUntilMs = 0
  /** 0 once it has passed, so that the usual check needs no clock. */
  #aftermathUntilMs = 0
  /** For the peers that were responsive before a stall of this leader: until when they may still be in that stall. */
  readonly #peersUntilMs = new Map<NodeId, number>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  expect(index: LogIndex, stallMsMax: number): void {
    this.mayExcuse = true
    this.#pendingIndex = Math.max(this.#pendingIndex, index)
    this.#pendingUntilMs = Math.max(this.#pendingUntilMs, this.#clock.now() + stallMsMax)
  }

  /**
   * No peer applies a leader's own entry before the leader has committed it, so it excuses nothing until then.
   * Otherwise each resend of the entry would keep an isolated leader in its role.
   */
  proposed(index: LogIndex, stallMsMax: number): void {
    this.#proposals.push({ index, stallMsMax })
  }

  committed(commitIndex: LogIndex): void {
    if (this.#proposals.length === 0) return
    for (const { index, stallMsMax } of this.#proposals) if (index <= commitIndex) this.expect(index, stallMsMax)
    this.#proposals = this.#proposals.filter(({ index }) => index > commitIndex)
  }

  /** A resent frame is applied at once, and must not shorten the excuse of the original. */
  applied(stallMs: number, responsivePeers: readonly NodeId[]): void {
    const untilMs = this.#clock.now() + AFTERMATH_FACTOR * stallMs
    this.#aftermathUntilMs = Math.max(this.#aftermathUntilMs, untilMs)
    this.mayExcuse = true
    for (const id of responsivePeers) this.#peersUntilMs.set(id, Math.max(this.#peersUntilMs.get(id) ?? 0, untilMs))
  }

  peerDown(id: NodeId): void {
    this.#peersUntilMs.delete(id)
  }

  excusesSilence(appliedIndex: LogIndex): boolean {
    if (this.#isPending(appliedIndex)) return true
    if (this.#aftermathUntilMs > 0 && this.#clock.now() >= this.#aftermathUntilMs) this.#aftermathUntilMs = 0
    this.mayExcuse = this.#aftermathUntilMs > 0
    return this.mayExcuse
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

  #isPending(appliedIndex: LogIndex): boolean {
    return appliedIndex < this.#pendingIndex && this.#clock.now() < this.#pendingUntilMs
  }
}
