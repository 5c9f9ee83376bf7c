/**
 * Decides when a member campaigns. The timeout is random, so that split votes are rare (§5.2). It is short if the
 * leader's process is known to be dead, or if a peer reconnects while there is no leader.
 *
 * Ticks and randomness are passed in.
 */

/** After a short timeout a member retries quickly this many times. Then it uses the ordinary timeout. */
const FAST_RETRIES_MAX = 3

interface TickRange {
  readonly min: number
  readonly count: number
}

/** The first fast campaign begins after 1 to 5 ticks. */
const FAST_START: TickRange = { min: 1, count: 5 }

/** Retries begin after 5 to 14 ticks: the vote was split, or the others did not know yet that the leader is dead. */
const FAST_RETRY: TickRange = { min: 5, count: 10 }

/**
 * After a short timeout, a candidate waits 15 to 29 ticks for its votes. A vote needs a sync on two disks, which are
 * slow right after a power failure. A candidate that gives up earlier discards votes that are in flight.
 */
const FAST_VOTE: TickRange = { min: 15, count: 15 }

export class ElectionTimer {
  /** Ticks since the last message of a leader, the last vote granted or the start of a campaign. */
  elapsedTicks = 0
  #timeoutTicks: number
  #fastRetries = 0
  /** True while the running campaign began after a short timeout. */
  #isFast = false
  readonly #ordinary: TickRange
  readonly #random: () => number

  constructor(electionTicks: number, random: () => number) {
    this.#ordinary = { min: electionTicks, count: electionTicks }
    this.#random = random
    this.#timeoutTicks = this.#draw(this.#ordinary)
  }

  /** Counts ticks. Returns true when it is time to campaign. */
  tick(ticks: number): boolean {
    this.elapsedTicks += ticks
    return this.elapsedTicks >= this.#timeoutTicks
  }

  /** The number of ticks until it is time to campaign. */
  get dueTicks(): number {
    return this.#timeoutTicks - this.elapsedTicks
  }

  /** Starts an ordinary timeout, since there is a leader or soon will be. */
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

  /** A campaign begins. If it has not been won when the timeout ends, the next campaign begins. */
  campaign(): void {
    this.#isFast = this.#fastRetries > 0
    if (!this.#isFast) {
      this.#start(this.#ordinary)
      return
    }
    this.#fastRetries--
    this.#start(FAST_RETRY)
  }

  /** The pre-vote is won, and the vote begins. */
  beginVote(): void {
    if (this.#isFast) this.#start(FAST_VOTE)
  }

  /** The vote is lost. After a short timeout the next campaign begins soon. */
  loseVote(): void {
    if (this.#isFast) this.#start(FAST_RETRY)
  }

  /** Makes the next tick start a campaign. For a single voter, whose election cannot disrupt another member. */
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
