/**
 * Spreads the queries of one session over the turns of the event loop, so that no client's queries hold up the node's
 * other work. The number of queries that wait is bounded.
 */
import type { Clock } from '../../raft/index.ts'
import { limits } from '../../wire/limits.ts'

/** Most queries of one session that may wait for answers. Further ones are refused as Overloaded. */
export const QUERIES_OPEN_MAX = 1_024
/** Most queries of one session that are answered in one turn. */
export const QUERIES_PER_TURN_MAX = 16
/** When the answers of a turn reach this many bytes, the other queries wait for the next turn. */
const ANSWER_BYTES_PER_TURN = limits.frameBytesTarget

/** Answers a query, and returns the length of the answer in bytes. An error that it throws ends the process. */
export type Answering = () => number

export class QueryTurns {
  readonly #clock: Clock
  readonly #ready: Answering[] = []
  #open = 0
  #scheduled = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Counts a query that has come. Returns false when too many wait already; the query is then refused. */
  take(): boolean {
    if (this.#open >= QUERIES_OPEN_MAX) return false
    this.#open++
    return true
  }

  /** A query that was taken can be answered, in this turn or a later one. */
  ready(answer: Answering): void {
    this.#ready.push(answer)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.#clock.defer(() => this.#run())
  }

  #run(): void {
    this.#scheduled = false
    let bytes = 0
    let count = 0
    while (count < QUERIES_PER_TURN_MAX && bytes < ANSWER_BYTES_PER_TURN) {
      const answer = this.#ready[count]
      if (answer === undefined) break
      count++
      bytes += answer()
    }
    this.#ready.splice(0, count)
    this.#open -= count
    if (this.#ready.length > 0) this.#schedule()
  }
}
