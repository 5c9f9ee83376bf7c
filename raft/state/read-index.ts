/**
 * The leader's pending ReadIndex requests (dissertation §6.4): those that wait for a round, and the rounds that wait
 * for a majority.
 *
 * A round records the commit index. It is confirmed once a quorum has responded to a heartbeat that was sent after
 * that. All requests of one event-loop turn share a round. A retry is a new request with a new round, so it never gets
 * a stale index (trap 10).
 *
 * state.ts sends the responses.
 */
import type { Member } from '../base/membership.ts'
import type { LogIndex } from '../base/types.ts'

/** The most linearizable reads that may wait at the leader. It rejects further ones, and the requester retries. */
const PENDING_READS_MAX = 10_000

/** A read request. `from` is undefined for a request of the leader's own node. */
export interface PendingRead {
  readonly requestId: number
  readonly from: Member | undefined
}

interface Round {
  readonly number: number
  /** The commit index when the round began. The readers must apply it before they read. */
  readonly index: LogIndex
  readonly requests: readonly PendingRead[]
}

/**
 * The linearizable reads that wait at the leader, in numbered rounds of heartbeats. Invariant: round numbers increase,
 * so that a response to an earlier round never confirms a later one.
 */
export class ReadIndexQueue {
  #waiting: PendingRead[] = []
  readonly #rounds: Round[] = []
  #open = 0
  /** The number of the newest round of reads. Heartbeats carry it, so that their responses confirm that round. */
  lastRound = 0

  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  add(request: PendingRead): boolean {
    if (this.#open >= PENDING_READS_MAX) return false
    this.#open++
    this.#waiting.push(request)
    return true
  }

  /**
   * Groups all waiting reads into a new round, which gets `commitIndex` once a quorum confirms the leadership. The
   * heartbeats that carry the round's number must be sent after this call.
   */
  beginRound(commitIndex: LogIndex): void {
    this.lastRound++
    this.#rounds.push({ number: this.lastRound, index: commitIndex, requests: this.#waiting })
    this.#waiting = []
  }

  /**
   * A quorum has confirmed the leadership for all rounds of reads up to `round`. Calls `respond` for each of their
   * requests, with the index that the reader must apply first.
   */
  confirm(round: number, respond: (request: PendingRead, index: LogIndex) => void): void {
    while (this.#rounds.length > 0 && this.#rounds[0]!.number <= round) {
      const confirmed = this.#rounds.shift()!
      this.#open -= confirmed.requests.length
      for (const request of confirmed.requests) respond(request, confirmed.index)
    }
  }

  /** Called when leadership is lost. */
  drain(): readonly PendingRead[] {
    const pending = [...this.#rounds.flatMap((round) => round.requests), ...this.#waiting]
    this.#rounds.length = 0
    this.#waiting = []
    this.#open = 0
    return pending
  }
}
