/** Keeps a link and the other links of its destination's cluster from delivering the same message to one stream. */
import { MeshError } from '../../wire/errors.ts'
import { COPY_GUARDS_VERSION } from '../../wire/message/attributes.ts'
import { clusterOf, type LinkRecord } from '../../wire/model/links/link.ts'
import { endsOf } from '../../wire/model/stream.ts'
import type { LinkRecords } from '../admin/links.ts'
import { matchesAny, topicOf } from './copy.ts'
import { findDuplicate } from './duplicates.ts'
import { type EndState, type LinkEnd, lagOf, type StoredMessage, streamIdOf } from './link-end.ts'
import { isRefusal, Stop } from './stop.ts'

/** If no record tells of earlier copies, only so many of the newest offsets of each partition are searched. */
const TAIL_OFFSETS = 4_096
/** The list of links is reused for this long for each link in it, since listing reads each record. */
const CACHE_MS_PER_LINK = 1_000

const OVERLAP = 'get the same messages by their bindings'

type Named = readonly [name: string, record: LinkRecord]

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
    const overlaps = (some: readonly string[], others: readonly string[]) =>
      some.some((each) => matchesAny(others, each))
    for (const { stream } of await this.#merged(record)) {
      const bindings = await this.#bindingsAtSource(stream)
      if (overlaps(bindings, from.bindings) || overlaps(from.bindings, bindings))
        throw new MeshError('Precondition', `${overlapText(record, stream)}; copy them into different streams`)
    }
    const hasCopies = related.some(([, { copied }]) => copied > 0)
    const searchFrom = to.partitions.map(({ next }) => (hasCopies ? 0 : Math.max(0, next - TAIL_OFFSETS)))
    const found = await this.#find(record, searchFrom, () => true, from, to)
    if (found !== undefined)
      throw new MeshError('Precondition', `${found}; start the link after them, or copy into an empty stream`)
  }

  /** Stops the link if another one has delivered its messages at the offsets `unchecked`, or copies the same stream. */
  async checkOpened(record: LinkRecord, from: EndState, to: EndState): Promise<void> {
    const others = await this.#list()
    const stop = (message: string) => new Stop('setup', message, { lag: lagOf(from, record.offsets) })
    const same = others.find(([, it]) => !it.isRemoved && it.source === record.source && it.into === record.into)
    if (same) throw stop(`the link '${same[0]}' copies the same stream into '${record.into}'; remove one of the two`)
    const suspects = sourceIdsOf(others.filter(([, it]) => clusterOf(it) === from.cluster))
    if (suspects.size === 0) return
    const found = await this.#find(record, record.unchecked ?? [], (id) => suspects.has(id), from, to)
    if (found !== undefined)
      throw stop(`${found}; reset the link to a later position, or create the stream again and reset it to 'first'`)
  }

  /** Stops the link if the source of another link into its destination is bound to the topic of one of these messages. */
  async checkMerged(record: LinkRecord, messages: readonly StoredMessage[], from: EndState, to: EndState) {
    if (messages.length === 0) return
    const topics = [...new Set(messages.map(({ row }) => row.topic))]
    for (const { stream } of await this.#merged(record)) {
      const bindings = await this.#bindingsAtSource(stream)
      if (!topics.some((topic) => matchesAny(bindings, topic))) continue
      const message = `${overlapText(record, stream)}; remove one of the two links`
      throw new Stop('setup', message, { lag: lagOf(from, record.offsets) })
    }
    // While the link was stopped for this reason, the other one may have brought the messages.
    if (record.problem?.message.includes(OVERLAP)) await this.checkOpened(record, from, to)
  }

  /** The links that copy other streams of the same cluster into the same destination. */
  async #merged(record: LinkRecord): Promise<LinkRecord[]> {
    return (await this.into(record.into, clusterOf(record))).filter(({ stream }) => stream !== record.stream)
  }

  /**
   * For a destination whose machine knows no markers: stops the link if its stream gets one of these messages by its
   * bindings too.
   */
  async checkBindings(record: LinkRecord, messages: readonly StoredMessage[], from: EndState, to: EndState) {
    if (messages.length === 0) return
    const rows = [...new Map(messages.map(({ row }) => [row.topic, row])).values()]
    for (const [name, other] of await this.#recent()) {
      if (other.isRemoved || other.into === record.into || clusterOf(other) !== from.cluster) continue
      const arriving = rows.filter((row) => matchesAny(to.bindings, topicOf(row, other.stream, other.into)))
      if (arriving.length === 0) continue
      const bindings = other.stream === record.stream ? ['#'] : await this.#bindingsAtSource(other.stream)
      if (!arriving.some(({ topic }) => matchesAny(bindings, topic))) continue
      const cause = `'${record.into}' also gets its messages from the link '${name}', by its bindings`
      const message = `${cause}; unbind it, or upgrade this cluster to machine version ${COPY_GUARDS_VERSION}`
      throw new Stop('setup', message, { lag: lagOf(from, record.offsets) })
    }
    // While the link was stopped for this reason, its stream has got messages by its bindings.
    if (record.problem?.kind === 'setup') await this.checkOpened(record, from, to)
  }

  /** Whether another link leads into this stream, or did until it was removed. */
  async leadInto(into: string): Promise<boolean> {
    return (await this.#recent()).some(([, other]) => other.into === into)
  }

  /** The other links from this cluster into this stream. */
  async into(stream: string, cluster: string): Promise<LinkRecord[]> {
    const records = (await this.#recent()).map(([, record]) => record)
    return records.filter((each) => !each.isRemoved && each.into === stream && clusterOf(each) === cluster)
  }

  pruneMarkers(): Promise<void> {
    return this.#records.pruneMarkers()
  }

  /** Makes the next call read the records again. */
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

  /** Returns none if the stream is gone, or the runner may not read it. */
  async #bindingsAtSource(stream: string): Promise<readonly string[]> {
    try {
      return (await this.#source.sibling(stream).state()).bindings
    } catch (error) {
      if (!isRefusal(error)) throw error
      return []
    }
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

/** The value of `unchecked` for a link that has dealt with all that its destination has now. */
export function uncheckedFrom({ partitions }: EndState): number[] {
  return partitions.map((each) => endsOf(each).stable)
}

function overlapText({ stream, into }: LinkRecord, other: string): string {
  return `'${stream}' and '${other}' ${OVERLAP}, so their links would store them twice in '${into}'`
}

function sourceIdsOf(links: readonly Named[]): Set<number> {
  return new Set(links.map(([, record]) => streamIdOf(record.source.slice(clusterOf(record).length))))
}
