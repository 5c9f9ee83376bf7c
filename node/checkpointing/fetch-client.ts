/**
 * Requests checkpoint chunks, log entries and segment pages from peers, and retries each query until it is answered.
 * The mesh may drop a query or its answer, and a peer without capacity for an answer does not respond.
 *
 * A query gets at most one answer. The callers, such as installer.ts and body-fetcher.ts, decide what to fetch.
 */
import type { Clock } from '../../raft/index.ts'
import type { FetchAnswer, FetchQuery, FetchRequest, FetchResponse } from '../peers/fetch-codec.ts'

/** An unanswered query is resent after this time, milliseconds. */
export const FETCH_RESEND_MS = 1_000

export interface FetchClientOptions {
  readonly clock: Clock
  readonly random: () => number
  /** Returns false when no connection to that peer is available. */
  readonly send: (to: string, request: FetchRequest) => boolean
}

interface PendingQuery {
  readonly peer: string
  readonly what: FetchQuery['what']
  /** How many times this query was sent since the peer last answered any query. */
  tries: number
  readonly settle: (answer: FetchAnswer | undefined) => void
}

export class FetchClient {
  readonly #options: FetchClientOptions
  readonly #open = new Map<number, PendingQuery>()
  /**
   * The id of the last request. It starts at a random value, so that an answer to an earlier process of this node is
   * not mistaken for an answer to this one (trap 10).
   */
  #lastId: number

  constructor(options: FetchClientOptions) {
    this.#options = options
    this.#lastId = Math.floor(options.random() * 2 ** 48)
  }

  /**
   * Sends the query to the peer, repeatedly, and resolves with the answer. Resolves with undefined when `signal` is
   * aborted, or after `triesMax` attempts during which the peer was completely silent. An answer to any other query
   * resets the count of attempts, because the awaited answer may be queued behind large bodies on a slow connection.
   */
  request(
    peer: string,
    query: FetchQuery,
    signal: AbortSignal,
    triesMax = Number.POSITIVE_INFINITY,
  ): Promise<FetchAnswer | undefined> {
    if (signal.aborted) return Promise.resolve(undefined)
    return new Promise((resolve) => {
      const { clock, send } = this.#options
      const id = ++this.#lastId
      let cancelTimer = () => {}
      const settle = (answer: FetchAnswer | undefined) => {
        cancelTimer()
        signal.removeEventListener('abort', abort)
        this.#open.delete(id)
        resolve(answer)
      }
      const abort = () => settle(undefined)
      const open: PendingQuery = { peer, what: query.what, tries: 0, settle }
      const attempt = () => {
        if (open.tries++ >= triesMax) return settle(undefined)
        send(peer, { id, query })
        cancelTimer = clock.setTimer(FETCH_RESEND_MS, attempt)
      }
      this.#open.set(id, open)
      signal.addEventListener('abort', abort)
      attempt()
    })
  }

  onResponse(from: string, { id, answer }: FetchResponse): void {
    for (const each of this.#open.values()) if (each.peer === from) each.tries = 0
    const open = this.#open.get(id)
    if (open === undefined || open.peer !== from) return
    if (answer.what === open.what || (answer.what === 'gone' && open.what === 'chunk')) open.settle(answer)
  }
}
