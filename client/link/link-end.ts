/** The stream at one end of a link, with the terms of its cluster. */
import { MeshError } from '../../wire/errors.ts'
import { LINKS_VERSION, type LinkRecord } from '../../wire/model/links/link.ts'
import { endOfLog, TERMS_KEPT_MAX, type TermSpan } from '../../wire/model/links/term-history.ts'
import { endsOf, type StreamCursor, type StreamInfo, type StreamPage } from '../../wire/model/stream.ts'
import { Client } from '../client.ts'
import type { Session } from '../session.ts'
import { startOffsets } from '../stream/page-source.ts'
import type { Start } from '../stream/read-options.ts'

/** The result of a linearizable read. */
export interface EndState extends StreamInfo {
  readonly terms: readonly TermSpan[]
  /** The prefix of the cluster's message ids. A restored cluster has that of its original. */
  readonly cluster: string
}

export type LinkPosition = Pick<LinkRecord, 'source' | 'offsets' | 'seen' | 'deletionsFrom' | 'lag'>

export class LinkEnd {
  readonly session: Session
  readonly #role: 'source' | 'destination'
  readonly #name: string
  readonly #signal: AbortSignal | undefined
  #terms: readonly TermSpan[] = []

  constructor(role: 'source' | 'destination', client: Client, name: string, signal: AbortSignal | undefined) {
    this.session = Client.sessionOf(client)
    this.#role = role
    this.#name = name
    this.#signal = signal
  }

  /** Reads the stream's state. The earlier terms are fetched only after an election. */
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
      deletionsFrom: state.completeFrom,
      lag: lagOf(state, offsets),
    }
  }

  async page(cursor: StreamCursor): Promise<StreamPage> {
    return (await this.#query('readStream', { cursor: { ...cursor, keepsTombstones: true } })) as StreamPage
  }

  async #info(terms: number, timeMs: number | undefined): Promise<EndState> {
    const query = { consistent: true, countWaitMs: 0, terms, ...(timeMs !== undefined && { timeMs }) }
    const info = (await this.#query('stream', query)) as StreamInfo
    if (!info.terms?.length)
      throw new MeshError(
        'Unsupported',
        `links need machine version ${LINKS_VERSION}: upgrade all nodes of the ${this.#role}`,
      )
    if (info.maxBytes !== undefined)
      throw new MeshError('Precondition', `the ${this.#role} '${this.#name}' is a store, and links copy only streams`)
    return { ...info, terms: info.terms, cluster: this.session.settles.idPrefix }
  }

  async #query(what: 'stream' | 'readStream', fields: object): Promise<unknown> {
    try {
      return await this.session.requests.query(what, { name: this.#name, ...fields }, { signal: this.#signal })
    } catch (cause) {
      if (!(cause instanceof MeshError)) throw cause
      throw new MeshError(cause.code, `at the ${this.#role}: ${cause.message}`, { cause })
    }
  }
}

export function sourceOf({ cluster, identity }: EndState): string {
  return cluster + identity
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

/** The number of offsets from one position to a later one. */
export function distance(from: readonly number[], to: readonly number[]): number {
  return to.reduce((sum, offset, partition) => sum + Math.max(0, offset - (from[partition] ?? 0)), 0)
}
