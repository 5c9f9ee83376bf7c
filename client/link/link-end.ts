/** The source or destination stream of a link, with the history of Raft terms of its cluster. */

import { MeshError } from '../../wire/errors.ts'
import { decodeDeliverFrame, type OutgoingDelivery } from '../../wire/frames/deliver.ts'
import type { QueryAnswer, QueryKind, QueryRequest } from '../../wire/frames/queries.ts'
import type { Coverage, LinkRecord } from '../../wire/model/links/link.ts'
import { endOfLog, TERMS_KEPT_MAX, type TermSpan } from '../../wire/model/links/term-history.ts'
import { endsOf, offsetsAfter, type StreamCursor, type StreamInfo, type StreamPage } from '../../wire/model/stream.ts'
import { Client } from '../client.ts'
import type { Session } from '../session.ts'
import { startOffsets } from '../stream/page-source.ts'
import type { Start } from '../stream/read-options.ts'

/** How long a read of messages may wait for the node to catch up, or to download them from the bucket. */
const SEARCH_WAIT_MS = 2_000
/** Limits how many of the source stream's bindings a link's record lists, since each batch rewrites the record. */
const COVERAGE_PATTERNS_MAX = 32

/** The state of a link's source or destination stream, from a linearizable read. */
export interface EndState extends StreamInfo {
  readonly terms: readonly TermSpan[]
  /** The prefix of the cluster's message ids. A restored cluster keeps the prefix of the cluster that was backed up. */
  readonly cluster: string
}

export interface StoredMessage {
  readonly partition: number
  readonly offset: number
  readonly row: OutgoingDelivery
}

export type LinkPosition = Pick<
  LinkRecord,
  'source' | 'offsets' | 'seen' | 'coverage' | 'startedMs' | 'deletionsFrom' | 'deletedBelow' | 'deletedAhead' | 'lag'
>

export class LinkEnd {
  readonly session: Session
  readonly #role: 'source' | 'destination'
  readonly #client: Client
  readonly #name: string
  readonly #signal: AbortSignal | undefined
  #terms: readonly TermSpan[] = []

  constructor(role: 'source' | 'destination', client: Client, name: string, signal: AbortSignal | undefined) {
    this.session = Client.sessionOf(client)
    this.#role = role
    this.#client = client
    this.#name = name
    this.#signal = signal
  }

  sibling(name: string): LinkEnd {
    const sibling = new LinkEnd(this.#role, this.#client, name, this.#signal)
    sibling.#terms = this.#terms
    return sibling
  }

  /** The history of Raft terms is cached, and fetched again only after an election. */
  async state(timeMs?: number): Promise<EndState> {
    let info = await this.#info(1, timeMs)
    if (info.terms[0]!.firstMs === this.#terms.at(-1)?.firstMs) this.#terms = this.#terms.with(-1, info.terms[0]!)
    else {
      info = await this.#info(TERMS_KEPT_MAX, timeMs)
      this.#terms = info.terms
    }
    return { ...info, terms: this.#terms }
  }

  async positionAt(start: Start): Promise<LinkPosition> {
    const state = await this.state(start.kind === 'time' ? start.timeMs : undefined)
    const source = sourceOf(state)
    const offsets = startOffsets(state, start, source)
    return {
      source,
      offsets,
      seen: endOfLog(state.terms),
      coverage: coverageOf(state),
      startedMs: state.terms.at(-1)!.lastMs,
      deletionsFrom: state.completeFrom,
      deletedBelow: state.deletedEnd,
      deletedAhead: state.deletedEnd && (await this.deletedFrom(offsets))[0],
      lag: lagOf(state, offsets),
    }
  }

  /** Counts the entries that Redis's XDEL has deleted at or after a stream position. Takes up to two positions. */
  async deletedFrom(...positions: (readonly number[])[]): Promise<readonly number[]> {
    const query = { consistent: true, countWaitMs: 0, terms: 1, deletedFrom: positions.map(([first = 0]) => first) }
    return (await this.#query('stream', query)).deletedCounts ?? []
  }

  async page(cursor: StreamCursor): Promise<StreamPage> {
    return await this.#query('readStream', { cursor: { ...cursor, keepsTombstones: true } })
  }

  /** For each partition, the first offset that was stored at this time or later. */
  async offsetsAt(timeMs: number): Promise<readonly number[]> {
    return (await this.state(timeMs)).offsetsAtTime!
  }

  /** Reads the confirmed messages from `start` to `end` in pages. A compacted stream may also yield later messages. */
  async *pages(state: EndState, start: readonly number[], end: readonly number[]): AsyncIterable<StoredMessage[]> {
    const { identity, partitions, completeFrom } = state
    const ends = partitions.map((each, number) => Math.min(endsOf(each).stable, end[number] ?? 0))
    let offsets = partitions.map(({ first }, number) => Math.max(first, start[number] ?? 0))
    while (distance(offsets, ends) > 0) {
      const cursor = {
        identity,
        offsets,
        ends,
        waitMs: SEARCH_WAIT_MS,
        ...(completeFrom && { deletionsFrom: completeFrom }),
      }
      const page = await this.#query('readStream', { cursor })
      const after = offsetsAfter(page.gap ? { offsets: page.offsets, ranges: [page.gap] } : page)
      if (distance(offsets, after) === 0)
        throw new MeshError('Overloaded', `at the ${this.#role}: the next messages of '${this.#name}' are not ready`)
      offsets = after
      yield messagesOf(page)
    }
  }

  /**
   * Asks the cluster which of this stream's `messages` were also stored in the stream `name`. The query needs no
   * permission for the stream `name`.
   */
  async sharedWith(name: string, id: number, state: EndState, messages: readonly StoredMessage[]) {
    const { identity, partitions, completeFrom } = state
    const open = new Map(messages.map((each) => [`${each.partition} ${each.offset}`, each]))
    const result = { shared: new Set<StoredMessage>(), isSameStream: true }
    while (open.size > 0) {
      const ends = partitions.map(({ next }) => next)
      const offsets = [...ends]
      for (const { partition, offset } of open.values()) {
        offsets[partition] = Math.min(offsets[partition]!, offset)
        ends[partition] = offset + 1
      }
      const deletions = { keepsTombstones: true, ...(completeFrom && { deletionsFrom: completeFrom }) }
      const cursor = { identity, offsets, ends, waitMs: SEARCH_WAIT_MS, ...deletions }
      const query = { consistent: true, cursor, other: { name, id } }
      const { verdicts, isSameStream } = await this.#query('sharedMessages', query)
      const sizeBefore = open.size
      for (const [partition, offset, isShared] of verdicts) {
        const message = open.get(`${partition} ${offset}`)
        if (open.delete(`${partition} ${offset}`) && isShared) result.shared.add(message!)
      }
      if (open.size === sizeBefore)
        throw new MeshError('Overloaded', `at the ${this.#role}: '${this.#name}' has changed while it was read`)
      result.isSameStream = isSameStream
    }
    return result
  }

  async #info(terms: number, timeMs: number | undefined): Promise<EndState> {
    const query = { consistent: true, countWaitMs: 0, terms, ...(timeMs !== undefined && { timeMs }) }
    const info = await this.#query('stream', query)
    if (info.maxBytes !== undefined)
      throw new MeshError('Precondition', `the ${this.#role} '${this.#name}' is a store, and links copy only streams`)
    return { ...info, terms: info.terms!, cluster: this.session.settles.idPrefix }
  }

  async #query<Kind extends QueryKind>(what: Kind, fields: QueryRequest<Kind>): Promise<QueryAnswer<Kind>> {
    try {
      return await this.session.queries.ask(what, { name: this.#name, ...fields }, { signal: this.#signal })
    } catch (cause) {
      if (!(cause instanceof MeshError)) throw cause
      throw new MeshError(cause.code, `at the ${this.#role}: ${cause.message}`, { cause })
    }
  }
}

export function sourceOf({ cluster, identity }: EndState): string {
  return cluster + identity
}

export function coverageOf({ terms, bindings }: EndState): Coverage {
  return [terms.at(-1)!.lastMs, bindings.slice(0, COVERAGE_PATTERNS_MAX)]
}

/** Identifies a link's destination stream by its cluster and stream id. A restore from a backup keeps both. */
export function destinationOf({ cluster, identity }: EndState): string {
  return cluster + streamIdOf(identity)
}

/** Extracts the stream's id from its identity, which consists of the id and the epoch. */
export function streamIdOf(identity: string): number {
  return Number.parseInt(identity, 10)
}

export function messagesOf({ messages, ranges }: StreamPage): StoredMessage[] {
  const rows = messages === undefined ? [] : decodeDeliverFrame(messages).deliveries
  const all: StoredMessage[] = []
  for (const [partition, first, count] of ranges) {
    for (let i = 0; i < count; i++) all.push({ partition, offset: first + i, row: rows[all.length]! })
  }
  return all
}

export function isSameTerm(a: EndState, b: EndState): boolean {
  return a.cluster === b.cluster && a.terms.at(-1)!.firstMs === b.terms.at(-1)!.firstMs
}

export function lagOf({ partitions }: StreamInfo, offsets: readonly number[]): number {
  return distance(
    offsets,
    partitions.map((each) => each.confirmedEnd ?? endsOf(each).readableEnd),
  )
}

export function distance(from: readonly number[], to: readonly number[]): number {
  return to.reduce((sum, offset, partition) => sum + Math.max(0, offset - (from[partition] ?? 0)), 0)
}
