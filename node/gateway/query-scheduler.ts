/**
 * Spreads the queries of one session over event-loop turns, so that they do not block the node's other work. The number
 * of pending queries is bounded.
 */
import type { Clock } from '../../raft/index.ts'
import { limits } from '../../wire/limits.ts'

/** The maximum number of queries of one session that may wait for answers. Further ones are rejected as Overloaded. */
export const QUERIES_OPEN_MAX = 1_024
/** A session's long polls have their own limit, so that they do not crowd out its other queries. */
export const LONG_POLLS_OPEN_MAX = 16_384
export const QUERIES_PER_TURN_MAX = 16
/**
 * The most long polls of a session that are answered in one event-loop turn. The limit is higher than for other
 * queries, because their answers are already read, and each further turn costs a socket write.
 */
export const LONG_POLLS_PER_TURN_MAX = 256
/** Once a session's answers in one event-loop turn total this many bytes, its other queries wait for the next turn. */
const ANSWER_BYTES_PER_TURN = limits.frameBytesTarget

/** Answers a query, and returns the length of the answer in bytes. An error that it throws ends the process. */
export type Answering = () => number

export class QueryScheduler {
  readonly #clock: Clock
  readonly #openMax: number
  readonly #perTurnMax: number
  readonly #ready: Answering[] = []
  #open = 0
  #scheduled = false

  constructor(clock: Clock, openMax = QUERIES_OPEN_MAX, perTurnMax = QUERIES_PER_TURN_MAX) {
    this.#perTurnMax = perTurnMax
    this.#openMax = openMax
    this.#clock = clock
  }

  /** Admits a query. Returns false when too many are pending; the caller then rejects it. */
  take(): boolean {
    if (this.#open >= this.#openMax) return false
    this.#open++
    return true
  }

  /** Ends an admitted query that was answered without `ready`. */
  release(): void {
    this.#open--
  }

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
    while (count < this.#perTurnMax && bytes < ANSWER_BYTES_PER_TURN) {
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
