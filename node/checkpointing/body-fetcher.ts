/**
 * Fetches log entries by index from one peer after the other. It stores them as retained entries, which are kept beside
 * the log for the message bodies in them. Committed entries are the same everywhere, so any peer that holds one can
 * serve it.
 *
 * Bounded: at most PULLS_MAX answers are in flight or being written, however many entries are wanted.
 */

import type { Entry, LogIndex } from '../../raft/index.ts'
import { FETCH_BYTES_MAX, FETCH_INDEXES_MAX } from '../peers/fetch-codec.ts'
import type { FetchClient } from './fetch-client.ts'

const PULLS_MAX = 3

/**
 * An entry above this size is a large answer by itself, and starts no further pulls. Several such answers at once would
 * fill a thin link, and the peer drops answers when its send buffer is full.
 */
const SHARED_ENTRY_BYTES_MAX = 2 * FETCH_BYTES_MAX

/** A peer that leaves a query unanswered this many times gets no further query during the current call of `fetch`. */
const TRIES_MAX = 3

export interface BodyFetcherOptions {
  readonly client: FetchClient
  /** Stores fetched entries beside the log, and resolves when they are synced to disk. */
  readonly retain: (entries: readonly Entry[]) => Promise<void>
}

type OnStored = (entries: readonly Entry[]) => void

export class BodyFetcher {
  readonly #options: BodyFetcherOptions

  constructor(options: BodyFetcherOptions) {
    this.#options = options
  }

  /**
   * Fetches and stores the wanted log entries, asking each peer in turn for those that are still missing. Resolves with
   * the indexes that no peer returned. Rejects when the disk fails. `onStored` gets the entries of each answer.
   */
  async fetch(
    wanted: Iterable<LogIndex>,
    peers: readonly string[],
    signal: AbortSignal,
    onStored?: OnStored,
  ): Promise<LogIndex[]> {
    let left = [...wanted].sort((a, b) => a - b)
    for (const peer of peers) {
      if (left.length === 0 || signal.aborted) break
      left = await this.#fetchFrom(peer, left, signal, onStored)
    }
    return left
  }

  /** Fetches and stores log entries from one peer. Resolves with the indexes that it lacks, or did not answer for. */
  async #fetchFrom(
    peer: string,
    wanted: readonly LogIndex[],
    signal: AbortSignal,
    onStored?: OnStored,
  ): Promise<LogIndex[]> {
    const queue = new Batches(wanted)
    const left: LogIndex[] = []
    let isUnresponsive = false
    const pulls = new Set<Promise<unknown>>()
    const pull = async (batch: readonly LogIndex[]) => {
      const query = { what: 'entries', indexes: batch } as const
      const answer = isUnresponsive ? undefined : await this.#options.client.request(peer, query, signal, TRIES_MAX)
      if (answer?.what !== 'entries' || answer.covered === 0) {
        isUnresponsive = true
        left.push(...batch)
        return
      }
      const requested = new Set(batch.slice(0, answer.covered))
      const entries = answer.entries.filter(({ index }) => requested.delete(index))
      left.push(...requested)
      if (entries.length > 0) await this.#options.retain(entries)
      onStored?.(entries)
      // One batch may need hundreds of answers, each a round trip. So its rest is shared with the idle pulls.
      const isLarge = entries.some(({ data }) => data.length > SHARED_ENTRY_BYTES_MAX)
      const idle = isLarge ? 0 : Math.max(0, PULLS_MAX - pulls.size - queue.size)
      queue.putBack(batch.slice(answer.covered), 1 + idle)
    }
    while (queue.size > 0 || pulls.size > 0) {
      while (queue.size > 0 && pulls.size < PULLS_MAX) {
        const running: Promise<unknown> = pull(queue.take()).then(() => pulls.delete(running))
        pulls.add(running)
      }
      await Promise.race(pulls)
    }
    return left.sort((a, b) => a - b)
  }
}

/** The indexes that are still to be fetched, in order, in batches that each fit into one query. */
class Batches {
  readonly #lists: (readonly LogIndex[])[] = []

  constructor(indexes: readonly LogIndex[]) {
    this.#push(indexes, FETCH_INDEXES_MAX)
  }

  get size(): number {
    return this.#lists.length
  }

  take(): readonly LogIndex[] {
    return this.#lists.pop()!
  }

  /** Puts the rest of a batch back, in at most this many parts. */
  putBack(indexes: readonly LogIndex[], parts: number): void {
    this.#push(indexes, Math.ceil(indexes.length / parts))
  }

  #push(indexes: readonly LogIndex[], length: number): void {
    const lists: (readonly LogIndex[])[] = []
    for (let from = 0; from < indexes.length; from += length) lists.push(indexes.slice(from, from + length))
    for (const list of lists.reverse()) this.#lists.push(list)
  }
}
