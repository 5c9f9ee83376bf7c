/**
 * Keeps messages from circulating between linked clusters. A message that has already been in the destination's cluster
 * is not copied there again, unless that cluster has lost it (ADR 54). Each page of messages gets a new instance.
 */
import { limits } from '../../wire/limits.ts'
import { includesPoint, isForgotten } from '../../wire/model/links/term-history.ts'
import { endsOf } from '../../wire/model/stream.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import { type Decoded, decode, type Hop, hopOf, hopsIn, type Place } from './hops.ts'
import { type EndState, isSameTerm, type LinkEnd, type StoredMessage, streamIdOf } from './link-end.ts'
import { isRefusal, Stop } from './stop.ts'

export interface FilterResult {
  readonly message: StoredMessage
  readonly decoded: Decoded | Error
  readonly isFiltered: boolean
  /** Where and when the message was first stored in the destination's cluster. Undefined if it has not been there. */
  readonly returnsTo: Hop | undefined
}

/** A stream in the destination's cluster that had a message before links carried it to this link's source. */
interface Origin {
  readonly end: LinkEnd
  readonly state: EndState
}

/** A message that the destination's cluster stored before a restore. Only a read can tell if it is still there. */
interface UnconfirmedHop {
  readonly message: StoredMessage
  readonly partition: number
  readonly offset: number
  readonly wallMs: number
  readonly id: Place[5]
  /** The time to which the cluster was restored. It is the end of the Raft term in which the message was stored. */
  readonly restoredMs: number
}

export class CycleFilter {
  readonly #destination: Origin
  readonly #from: EndState
  /** Caches the streams of the destination's cluster that once had the messages. `unknown` means no permission. */
  readonly #origins = new Map<string, Origin | 'gone' | 'unknown'>()
  readonly #unconfirmedHops = new Map<Origin, UnconfirmedHop[]>()
  /** The messages that the destination's cluster still has, and that the link therefore must not copy back. */
  readonly #kept = new Set<StoredMessage>()

  constructor(from: EndState, destination: LinkEnd, to: EndState) {
    this.#from = from
    this.#destination = { end: destination, state: to }
  }

  async filter(messages: readonly StoredMessage[], maxHops: number): Promise<FilterResult[]> {
    const [from, to] = [this.#from, this.#destination.state]
    const [ids, isOneCluster] = [[from, to].map(({ identity }) => streamIdOf(identity)), isSameTerm(from, to)]
    // If one cluster was restored from the other's backup, source and destination have the same older messages.
    const sharesHistory = !isOneCluster && from.cluster === to.cluster && ids[0] === ids[1]
    const results: Omit<FilterResult, 'isFiltered'>[] = []
    for (const message of messages) {
      const decoded = decode(message)
      const visits = hopsIn(decoded).filter(([cluster]) => cluster === to.cluster)
      results.push({ message, decoded, returnsTo: isOneCluster ? undefined : visits[0] })
      for (const hop of sharesHistory ? [...visits, hopOf(message, from)] : visits) {
        if (isOneCluster ? ids.includes(streamIdOf(hop[1])) : await this.#isKept(message, hop)) this.#kept.add(message)
      }
    }
    for (const [origin, unconfirmedHops] of this.#unconfirmedHops) await this.#resolve(origin, unconfirmedHops)
    return results.map(({ message, decoded, returnsTo }) => {
      const hops = hopsIn(decoded)
      const isTooFar = hops.length >= maxHops && returnsTo !== hops[0]
      return { message, decoded, returnsTo, isFiltered: isTooFar || this.#kept.has(message) }
    })
  }

  /**
   * Whether the destination's cluster still has a message that it stored earlier. Sometimes only reading the stream can
   * tell. The result is then false for now, and `#resolve` does the read later.
   */
  async #isKept(message: StoredMessage, hop: Hop): Promise<boolean> {
    const [, identity, termFirstMs, wallMs, place] = hop
    const to = this.#destination.state
    const term = to.terms.findLast(({ firstMs }) => firstMs === termFirstMs)
    const wasConfirmed = place !== undefined && includesPoint(to.terms, place[3])
    const wasStored = term === undefined ? isForgotten(to.terms, termFirstMs) : wallMs <= term.lastMs
    if (!wasConfirmed && !wasStored) return false
    const isOtherStream = streamIdOf(identity) !== streamIdOf(to.identity)
    const latestIndex = Math.min((term ?? to.terms[0]!).lastIndex, place?.[3][1] ?? Number.POSITIVE_INFINITY)
    if (isOtherStream && isCreatedAfter(to, latestIndex, wallMs)) return false
    if (place === undefined) return true
    const origin = isOtherStream ? await this.#originOf(place[0], streamIdOf(identity)) : this.#destination
    if (origin === 'gone') return to.bindings.some((pattern) => topicMatches(pattern, message.row.topic))
    if (wasConfirmed || origin === 'unknown') return true
    const unconfirmedHops = this.#unconfirmedHops.get(origin) ?? []
    const restoredMs = term?.lastMs ?? 0
    unconfirmedHops.push({ message, partition: place[1], offset: place[2], wallMs, id: place[5], restoredMs })
    this.#unconfirmedHops.set(origin, unconfirmedHops)
    return false
  }

  async #originOf(name: string, id: number): Promise<Origin | 'gone' | 'unknown'> {
    let origin = this.#origins.get(name)
    if (origin === undefined) {
      const end = this.#destination.end.sibling(name)
      origin = await end.state().then(
        (state) => ({ end, state }),
        (error: unknown) => {
          if (!isRefusal(error)) throw error
          return error.code === 'Forbidden' ? ('unknown' as const) : ('gone' as const)
        },
      )
      this.#origins.set(name, origin)
    }
    return typeof origin === 'string' || streamIdOf(origin.state.identity) === id ? origin : 'gone'
  }

  /**
   * Reads a stream of the restored destination cluster, to find which of these messages it still has. The messages were
   * stored before the backup, but their transactions may have been open then, and aborted after the restore.
   */
  async #resolve(origin: Origin, unconfirmedHops: readonly UnconfirmedHop[]): Promise<void> {
    const { stream, partitions } = origin.state
    for (const number of new Set(unconfirmedHops.map(({ partition }) => partition))) {
      const stats = partitions[number]
      if (stats === undefined) continue
      const stored = unconfirmedHops.filter(({ partition, offset }) => partition === number && offset < stats.next)
      if (stored.some(({ offset }) => offset >= endsOf(stats).stable))
        throw new Stop('setup', `'${stream}' has an open transaction, whose end decides which messages come back`)
      for (const { message, offset } of stored) if (offset < stats.first) this.#kept.add(message)
      if (stored.length > 0) await this.#readPartition(origin, number, stored)
    }
    const isOpen = ({ message, id }: UnconfirmedHop) => id && !this.#kept.has(message) && !isKafkaRecord(message)
    await this.#findDelayed(origin, unconfirmedHops.filter(isOpen))
  }

  /**
   * Searches a restored cluster for messages that were still delayed when the backup was taken. After the restore they
   * may have got other offsets.
   */
  async #findDelayed({ end, state }: Origin, unconfirmedHops: readonly UnconfirmedHop[]): Promise<void> {
    const sought = new Map<string, StoredMessage>()
    let sinceMs = Number.POSITIVE_INFINITY
    for (const { message, id, wallMs, restoredMs } of unconfirmedHops) {
      // A message that was stored before the backup's end must be in the backup. Timestamps cannot prove that if they
      // are equal, or if the cluster's clock was set back, so the stream is searched in those cases.
      const isInBackup = wallMs < restoredMs && restoredMs <= state.terms.at(-1)!.lastMs
      if (isInBackup && state.delayed > 0) this.#kept.add(message)
      else sought.set(`${id} ${wallMs}`, message)
      sinceMs = Math.min(sinceMs, restoredMs)
    }
    if (sought.size === 0) return
    const ends = state.partitions.map(({ next }) => next)
    for await (const page of end.pages(state, await end.offsetsAt(sinceMs), ends)) {
      for (const { row } of page) {
        const key = `${[row.session, row.sequence]} ${row.wallMs}`
        if (sought.has(key)) this.#kept.add(sought.get(key)!)
        if (sought.delete(key) && sought.size === 0) return
      }
    }
  }

  async #readPartition(
    { end, state }: Origin,
    partition: number,
    unconfirmedHops: readonly UnconfirmedHop[],
  ): Promise<void> {
    const offsets = unconfirmedHops.map(({ offset }) => offset)
    const stable = state.partitions.map((each) => endsOf(each).stable)
    const keys = new Set(unconfirmedHops.map(({ message }) => message.row.key))
    const [wanted, storedMs, lastOfKey] = [new Set(offsets), new Map<number, number>(), new Map<unknown, number>()]
    // Read a compacted stream to its end, to find newer messages with the same keys. Otherwise a message that
    // compaction has removed would seem lost in the restore. The link would copy it back, and overwrite a newer value.
    const ends = state.isCompacted ? stable : stable.with(partition, Math.max(...offsets) + 1)
    for await (const page of end.pages(state, stable.with(partition, Math.min(...offsets)), ends)) {
      for (const each of page) {
        const { offset, row } = each
        if (wanted.has(offset)) storedMs.set(offset, row.wallMs)
        if (!state.isCompacted || !keys.has(row.key)) continue
        if (!hopsIn(decode(each)).some(([cluster]) => cluster === state.cluster)) lastOfKey.set(row.key, offset)
      }
    }
    for (const { message, offset, wallMs } of unconfirmedHops) {
      if (storedMs.get(offset) === wallMs || (lastOfKey.get(message.row.key) ?? 0) > offset) this.#kept.add(message)
    }
  }
}

function isKafkaRecord(message: StoredMessage): boolean {
  const decoded = decode(message)
  return !(decoded instanceof Error) && decoded.properties?.kafka !== undefined
}

/**
 * Whether the stream was created after the log entry `index`, or after the time `wallMs`. The index of its creation is
 * derived from the stream's id. The time of its creation is the stream's epoch, unless a restore has changed that.
 */
function isCreatedAfter({ identity, terms }: EndState, index: number, wallMs: number): boolean {
  const createdIndex = Math.floor(streamIdOf(identity) / limits.entryFramesMax)
  if (createdIndex > index) return true
  const epoch = Number(identity.split('-')[1])
  return epoch > wallMs && epoch <= (terms.find(({ lastIndex }) => createdIndex <= lastIndex)?.lastMs ?? 0)
}
