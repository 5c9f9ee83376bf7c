/**
 * Decides when a member campaigns. The timeout is random, so that split votes are rare (§5.2). It is short if the
 * leader's process is known to be dead, or if a peer reconnects while there is no leader.
 *
 * Ticks and randomness are passed in.
 */

/**
 * How many campaigns use short timeouts after the leader died or a peer reconnected. Further campaigns use the normal
 * election timeout.
 */
const FAST_RETRIES_MAX = 3

interface TickRange {
  readonly min: number
  readonly count: number
}

/** The delay of the first campaign after the leader died, or after a peer reconnected while there is no leader. */
const FAST_START: TickRange = { min: 1, count: 5 }

/**
 * The delay before a failed campaign with short timeouts is repeated. Such a campaign can fail because the vote was
 * split, or because the other members did not know yet that the leader is dead.
 */
const FAST_RETRY: TickRange = { min: 5, count: 10 }

/**
 * How long a candidate waits for its votes in a fast campaign, as after the leader's death. A vote needs a sync on two
 * disks, which are slow right after a power failure. A candidate that gives up earlier discards votes in flight.
 */
const FAST_VOTE: TickRange = { min: 15, count: 15 }

export class ElectionTimer {
  /** Ticks since the last message of a leader, the last vote granted or the start of a campaign. */
  elapsedTicks = 0
  #timeoutTicks: number
  #fastRetries = 0
  /** Whether the current campaign uses short timeouts, because the leader died or a peer reconnected. */
  #isFast = false
  readonly #ordinary: TickRange
  readonly #random: () => number

  constructor(electionTicks: number, random: () => number) {
    this.#ordinary = { min: electionTicks, count: electionTicks }
    this.#random = random
    this.#timeoutTicks = this.#draw(this.#ordinary)
  }

  /** Returns true when it is time to campaign. */
  tick(ticks: number): boolean {
    this.elapsedTicks += ticks
    return this.elapsedTicks >= this.#timeoutTicks
  }

  get dueTicks(): number {
    return this.#timeoutTicks - this.elapsedTicks
  }

  /** Called when there is a leader, or soon will be one. */
  reset(): void {
    this.#fastRetries = 0
    this.#start(this.#ordinary)
  }

  /**
   * Starts a short timeout, since the leader's process is gone, or a peer has reconnected and can vote again. The
   * timeout is random because the other members get the same signal, and should not campaign at the same moment.
   */
  shorten(): void {
    this.#fastRetries = FAST_RETRIES_MAX
    this.#start(FAST_START)
  }

  /**
   * Restarts the timer when a campaign begins. If the campaign is not won before the timeout, the next campaign begins.
   */
  campaign(): void {
    this.#isFast = this.#fastRetries > 0
    if (!this.#isFast) {
      this.#start(this.#ordinary)
      return
    }
    this.#fastRetries--
    this.#start(FAST_RETRY)
  }

  /**
   * Called when the pre-vote is won. If the campaign uses short timeouts, as after the leader's death, the timer
   * restarts with a longer timeout, since real votes need disk syncs.
   */
  beginVote(): void {
    if (this.#isFast) this.#start(FAST_VOTE)
  }

  loseVote(): void {
    if (this.#isFast) this.#start(FAST_RETRY)
  }

  /** Makes the next tick start a campaign. Used if this node is the only voter, and so need not wait for a timeout. */
  expire(): void {
    this.#timeoutTicks = 0
  }

  #start(range: TickRange): void {
    this.elapsedTicks = 0
    this.#timeoutTicks = this.#draw(range)
  }

  #draw(range: TickRange): number {
    return range.min + Math.floor(this.#random() * range.count)
  }
}
