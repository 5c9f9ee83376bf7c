/**
 * Fetches log entries by index from one peer after the other. It stores them as retained entries, which are kept beside
 * the log for the message bodies in them. Committed entries are the same everywhere, so any peer that holds one can
 * serve it.
 *
 * Bounded: at most PULLS_MAX answers are in flight or being written, however many entries are wanted.
 */

import type { Entry, LogIndex } from '../../raft/index.ts'
import { FETCH_INDEXES_MAX } from '../peers/fetch-codec.ts'
import type { FetchClient } from './fetch-client.ts'

const PULLS_MAX = 3

/** A peer that leaves a query unanswered this many times gets no further query during the current call of `fetch`. */
const TRIES_MAX = 3

export interface BodyFetcherOptions {
  readonly client: FetchClient
  /** Stores fetched entries beside the log, and resolves when they are synced to disk. */
  readonly retain: (entries: readonly Entry[]) => Promise<void>
}

export class BodyFetcher {
  readonly #options: BodyFetcherOptions

  constructor(options: BodyFetcherOptions) {
    this.#options = options
  }

  /**
   * Fetches and stores the wanted log entries, asking each peer in turn for those that are still missing. Resolves with
   * the indexes that no peer returned. Rejects when the disk fails.
   */
  async fetch(wanted: Iterable<LogIndex>, peers: readonly string[], signal: AbortSignal): Promise<LogIndex[]> {
    let left = [...wanted].sort((a, b) => a - b)
    for (const peer of peers) {
      if (left.length === 0 || signal.aborted) break
      left = await this.#fetchFrom(peer, left, signal)
    }
    return left
  }

  /** Fetches and stores log entries from one peer. Resolves with the indexes that it lacks, or did not answer for. */
  async #fetchFrom(peer: string, wanted: readonly LogIndex[], signal: AbortSignal): Promise<LogIndex[]> {
    const queue = new Batches(wanted)
    const left: LogIndex[] = []
    let isUnresponsive = false
    const pull = async () => {
      for (let batch = queue.take(); batch !== undefined; batch = queue.take()) {
        const query = { what: 'entries', indexes: batch } as const
        const answer = isUnresponsive ? undefined : await this.#options.client.request(peer, query, signal, TRIES_MAX)
        if (answer?.what !== 'entries' || answer.covered === 0) {
          isUnresponsive = true
          left.push(...batch)
          continue
        }
        const requested = new Set(batch.slice(0, answer.covered))
        const entries = answer.entries.filter(({ index }) => requested.delete(index))
        left.push(...requested)
        queue.putBack(batch.slice(answer.covered))
        if (entries.length > 0) await this.#options.retain(entries)
      }
    }
    await Promise.all(Array.from({ length: PULLS_MAX }, pull))
    return left.sort((a, b) => a - b)
  }
}

/** The indexes that are still to be fetched, in order, in batches that each fit into one query. */
class Batches {
  #lists: (readonly LogIndex[])[] = []

  constructor(indexes: readonly LogIndex[]) {
    for (let from = 0; from < indexes.length; from += FETCH_INDEXES_MAX) {
      this.#lists.push(indexes.slice(from, from + FETCH_INDEXES_MAX))
    }
    this.#lists.reverse()
  }

  take(): readonly LogIndex[] | undefined {
    return this.#lists.pop()
  }

  putBack(indexes: readonly LogIndex[]): void {
    if (indexes.length > 0) this.#lists.push(indexes)
  }
}
