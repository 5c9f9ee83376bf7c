/** Keeps two links into the same cluster from delivering the same message to one stream. */

import { MeshError } from '../../wire/errors.ts'
import { clusterOf, type LinkRecord } from '../../wire/model/links/link.ts'
import { includesPoint } from '../../wire/model/links/term-history.ts'
import { endsOf } from '../../wire/model/stream.ts'
import type { LinkRecords } from '../admin/links.ts'
import { matchesAny } from './copy.ts'
import { findDuplicate } from './duplicates.ts'
import { type EndState, type LinkEnd, lagOf, type StoredMessage, streamIdOf } from './link-end.ts'
import { ignoreRefusal, Stop } from './stop.ts'

/**
 * How many of the destination's newest offsets a new link searches for duplicates. The link searches the whole stream
 * instead if another link from the same source cluster has copied any message.
 */
const TAIL_OFFSETS = 4_096
/** The list of links is cached for this many milliseconds per link, because listing reads every link's record. */
const CACHE_MS_PER_LINK = 1_000

export type Named = readonly [name: string, record: LinkRecord]

export class OtherLinks {
  readonly #name: string
  readonly #records: LinkRecords
  readonly #source: LinkEnd
  readonly #destination: LinkEnd
  #cached: readonly Named[] = []
  #cachedUntilMs = Number.NEGATIVE_INFINITY

  constructor(name: string, records: LinkRecords, source: LinkEnd, destination: LinkEnd) {
    this.#name = name
    this.#records = records
    this.#source = source
    this.#destination = destination
  }

  /** Throws Precondition if the destination of this new link has any of the messages that the link would copy. */
  async checkNew(record: LinkRecord, from: EndState, to: EndState): Promise<void> {
    const related = (await this.#list()).filter(([, other]) => clusterOf(other) === from.cluster)
    const hasCopies = related.some(([, { copied }]) => copied > 0)
    const searchFrom = to.partitions.map(({ next }) => (hasCopies ? 0 : Math.max(0, next - TAIL_OFFSETS)))
    const found = await this.#find(record, searchFrom, () => true, from, to)
    if (found !== undefined)
      throw new MeshError('Precondition', `${found}; start the link after them, or copy into an empty stream`)
  }

  /**
   * Stops this link if it would create duplicates. That happens if another link connects the same two streams, or has
   * already copied some of this link's messages. The destination is searched from the offsets `record.unchecked` on.
   */
  async checkOpened(record: LinkRecord, from: EndState, to: EndState): Promise<void> {
    const others = await this.#list()
    const stop = (message: string) => new Stop('setup', message, { lag: lagOf(from, record.offsets) })
    const same = others.find(([, it]) => !it.isRemoved && it.source === record.source && it.into === record.into)
    if (same) throw stop(`the link '${same[0]}' copies the same stream into '${record.into}'; remove one of the two`)
    const suspects = new Set(others.flatMap(([, it]) => (clusterOf(it) === from.cluster ? sourceIdOf(it) : [])))
    if (suspects.size === 0) return
    const found = await this.#find(record, record.unchecked ?? [], (id) => suspects.has(id), from, to)
    if (found !== undefined)
      throw stop(`${found}; reset the link to a later position, or create the stream again and reset it to 'first'`)
  }

  /**
   * Announces a new link to the other links with the same source cluster and destination stream. It changes their
   * records, so that their pending batches fail and their runners reload the list of links.
   */
  async announce({ into, source }: LinkRecord, revision: number): Promise<void> {
    this.forget()
    for (const [name, { unchecked }] of await this.into(into, clusterOf({ source }))) {
      if (unchecked !== undefined) continue
      await this.#records.change(name, (other) => ({ ...other, lastJoin: revision })).catch(ignoreRefusal)
    }
  }

  /**
   * Returns the messages that another link also copies to the same destination, from a different stream of the same
   * source cluster.
   */
  async merged({ into }: LinkRecord, messages: readonly StoredMessage[], from: EndState): Promise<Set<StoredMessage>> {
    const merged = new Set<StoredMessage>()
    for (const link of messages.length > 0 ? await this.#recent() : []) {
      const [, other] = link
      if (other.into !== into || other.stream === from.stream || clusterOf(other) !== from.cluster) continue
      const asked = other.isRemoved ? messages.filter(({ row }) => row.wallMs <= (other.coverage?.[0] ?? 0)) : messages
      for (const each of await this.carriedBy(link, asked, from)) merged.add(each)
    }
    return merged
  }

  /** Returns those of `messages` that another link from the same source cluster has copied or will copy. */
  async carriedBy(link: Named, messages: readonly StoredMessage[], from: EndState): Promise<Set<StoredMessage>> {
    const [, other] = link
    if (other.stream === from.stream || messages.length === 0) return new Set(messages)
    const { shared, isSameStream } = await this.#source.sharedWith(other.stream, sourceIdOf(other), from, messages)
    const coverages = [other.formerCoverage, isSameStream ? undefined : await this.#finalCoverage(link, from)]
    for (const [untilMs, patterns] of coverages.filter((each) => each !== undefined)) {
      for (const each of messages)
        if (each.row.wallMs <= untilMs && matchesAny(patterns, each.row.topic)) shared.add(each)
    }
    return shared
  }

  /**
   * Called when another link's source stream was deleted. Marks that link as stopped, which makes its pending batch
   * fail. Returns the deleted stream's last known bindings, and the time until which they applied.
   */
  async #finalCoverage([name, { source }]: Named, from: EndState) {
    const entry = await this.#records.get(name)
    if (entry?.value.source !== source) return entry?.value.formerCoverage
    const { value, revision } = entry
    if (!value.problem && !value.isRemoved && includesPoint(from.terms, value.seen)) {
      const problem = { kind: 'setup', message: `the source '${value.stream}' was deleted` } as const
      await this.#records.set(name, { ...value, problem }, revision)
    }
    return value.coverage
  }

  /** Whether any other link, including a removed one, has the stream `into` as its destination. */
  async leadInto(into: string): Promise<boolean> {
    return (await this.#recent()).some(([, other]) => other.into === into)
  }

  async into(stream: string, cluster: string): Promise<Named[]> {
    const links = await this.#recent()
    return links.filter(([, each]) => !each.isRemoved && each.into === stream && clusterOf(each) === cluster)
  }

  pruneMarkers(): Promise<void> {
    return this.#records.pruneMarkers()
  }

  forget(): void {
    this.#cachedUntilMs = Number.NEGATIVE_INFINITY
  }

  #find(
    { offsets }: LinkRecord,
    searchFrom: readonly number[],
    isSuspect: (id: number) => boolean,
    from: EndState,
    to: EndState,
  ): Promise<string | undefined> {
    const ends = { source: this.#source, destination: this.#destination }
    return findDuplicate({ ...ends, offsets, searchFrom, isSuspect }, from, to)
  }

  async #list(): Promise<readonly Named[]> {
    this.#cached = (await this.#records.all()).filter(([name]) => name !== this.#name)
    this.#cachedUntilMs = this.#destination.session.clock.now() + this.#cached.length * CACHE_MS_PER_LINK
    return this.#cached
  }

  async #recent(): Promise<readonly Named[]> {
    return this.#destination.session.clock.now() < this.#cachedUntilMs ? this.#cached : await this.#list()
  }
}

/**
 * Returns the offsets at which the link's next search for duplicates in its destination will begin. Each is the end of
 * a partition, or the start of its first open Kafka transaction.
 */
export function uncheckedFrom({ partitions }: EndState): number[] {
  return partitions.map((each) => endsOf(each).stable)
}

function sourceIdOf(record: LinkRecord): number {
  return streamIdOf(record.source.slice(clusterOf(record).length))
}
