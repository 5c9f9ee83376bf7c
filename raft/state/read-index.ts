/**
 * The leader's open ReadIndex requests (dissertation §6.4): those that wait for a round, and the rounds that wait for a
 * majority.
 *
 * A round records the commit index. It is confirmed once a quorum has answered a heartbeat that was sent after that.
 * All requests of one turn share a round. A request that is repeated is a new request with a new round, so an old index
 * never answers it (trap 10).
 *
 * state.ts sends the answers.
 */
import type { Member } from '../base/membership.ts'
import type { LogIndex } from '../base/types.ts'

/** The most open requests. Beyond it the leader answers "ask again". */
const OPEN_READS_MAX = 10_000

/** A read request. `from` is undefined if the leader's own node asks. */
export interface ReadAsk {
  readonly requestId: number
  readonly from: Member | undefined
}

interface Round {
  readonly number: number
  /** The commit index when the round began. The readers must apply it before they read. */
  readonly index: LogIndex
  readonly asks: readonly ReadAsk[]
}

/** Invariant: round numbers rise, so that the answer to an earlier round is never taken for the answer to a later one. */
export class ReadBook {
  #waiting: ReadAsk[] = []
  readonly #rounds: Round[] = []
  #open = 0
  /** The number of the newest round; heartbeats carry it. */
  lastRound = 0

  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  /** Returns false if too many requests are open. */
  ask(ask: ReadAsk): boolean {
    if (this.#open >= OPEN_READS_MAX) return false
    this.#open++
    this.#waiting.push(ask)
    return true
  }

  /** Begins a round for all waiting requests. The heartbeats that carry its number must be sent after this call. */
  beginRound(commitIndex: LogIndex): void {
    this.lastRound++
    this.#rounds.push({ number: this.lastRound, index: commitIndex, asks: this.#waiting })
    this.#waiting = []
  }

  /** A quorum has confirmed all rounds up to `round`. Calls `answer` for each request of these rounds. */
  confirm(round: number, answer: (ask: ReadAsk, index: LogIndex) => void): void {
    while (this.#rounds.length > 0 && this.#rounds[0]!.number <= round) {
      const confirmed = this.#rounds.shift()!
      this.#open -= confirmed.asks.length
      for (const ask of confirmed.asks) answer(ask, confirmed.index)
    }
  }

  /** Leadership is lost: returns all open requests and forgets them. */
  abandon(): readonly ReadAsk[] {
    const abandoned = [...this.#rounds.flatMap((round) => round.asks), ...this.#waiting]
    this.#rounds.length = 0
    this.#waiting = []
    this.#open = 0
    return abandoned
  }
}
