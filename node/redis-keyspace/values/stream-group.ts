/** A consumer group of a stream in memory (ADR 73). Names are Latin-1, and times are machine time. */
import { idText, readId } from '../../../wire/redis/entry-id.ts'
import { bytesOfLatin1, latin1Of } from '../base/bytes.ts'
import { detached, type Item } from './collection.ts'
import { ascending, RankedTree } from './ranked-tree.ts'

export interface Consumer {
  readonly name: string
  /** The times of the last attempt to get an entry, and of the last success. Infinity means never. */
  readonly seenMs: number
  readonly activeMs: number
}

/** An entry that a consumer has read but not acknowledged. The stream may no longer have it. */
export interface PendingEntry {
  readonly id: bigint
  readonly consumer: string
  readonly deliveredMs: number
  readonly deliveries: number
}

export interface GroupCounts {
  readonly groups: number
  readonly consumers: number
  readonly pending: number
}

/** Estimates the memory of groups, without their names and those of their consumers. */
export function groupHeapBytes({ groups, consumers, pending }: GroupCounts): number {
  return 2_300 * groups + 140 * consumers + 180 * pending
}

function byConsumerAndId(a: PendingEntry, b: PendingEntry): number {
  return ascending(a.consumer, b.consumer) || ascending(a.id, b.id)
}

export class StreamGroup {
  readonly name: string
  /** The user toward whose quotas the group counts. */
  readonly creator: string
  /** The next read begins after this id. */
  lastId = 0n
  /** For the metrics: the entries that the group has read, and those that were trimmed before it could. */
  read = 0
  missed = 0
  /** See `entriesReadAt`. Undefined if the group has not moved since machine version 10. */
  entriesRead: number | undefined
  readonly #consumers: RankedTree<string, Consumer>
  readonly #pending: RankedTree<bigint, PendingEntry>
  readonly #pendingByConsumer: RankedTree<PendingEntry>
  #consumerNameBytes: number

  constructor(name: string, creator: string, original?: StreamGroup) {
    this.name = original ? name : detached(name)
    this.creator = creator
    this.#consumers = original ? original.#consumers.clone() : RankedTree.orderedBy(ascending)
    this.#pending = original ? original.#pending.clone() : RankedTree.orderedBy(ascending)
    this.#pendingByConsumer = original ? original.#pendingByConsumer.clone() : RankedTree.orderedBy(byConsumerAndId)
    this.#consumerNameBytes = original ? original.#consumerNameBytes : 0
  }

  get consumerCount(): number {
    return this.#consumers.size
  }

  get pendingCount(): number {
    return this.#pending.size
  }

  get firstPendingId(): bigint | undefined {
    return this.#pending.firstKey
  }

  get lastPendingId(): bigint | undefined {
    return this.#pending.lastKey
  }

  get counts(): GroupCounts {
    return { groups: 1, consumers: this.consumerCount, pending: this.pendingCount }
  }

  get heapBytes(): number {
    return groupHeapBytes(this.counts) + this.name.length + this.#consumerNameBytes
  }

  clone(): StreamGroup {
    return Object.assign(new StreamGroup(this.name, this.creator, this), this)
  }

  consumer(name: string): Consumer | undefined {
    return this.#consumers.get(name)
  }

  /** Returns the first consumers, in the order of their names. */
  consumers(most = Infinity): Consumer[] {
    return this.#consumers.slice(0, Math.min(most, this.consumerCount), (_, consumer) => consumer)
  }

  /** Adds or updates a consumer. Without `activeMs`, that time stays as it is. */
  touch(name: string, seenMs: number, activeMs?: number): void {
    const known = this.#consumers.get(name)
    const consumer = { name: known?.name ?? detached(name), seenMs, activeMs: activeMs ?? known?.activeMs ?? Infinity }
    if (this.#consumers.set(consumer.name, consumer)) this.#consumerNameBytes += name.length
  }

  /** Deletes a consumer, which must exist, with its pending entries. */
  deleteConsumer(name: string): void {
    for (const { id } of this.pendingFrom(0n, Infinity, name)) this.#pending.delete(id)
    this.#pendingByConsumer.removeRange(...this.#ranksOf(name, 0n))
    this.#consumers.delete(name)
    this.#consumerNameBytes -= name.length
  }

  pendingEntry(id: bigint): PendingEntry | undefined {
    return this.#pending.get(id)
  }

  pendingCountOf(consumer: string): number {
    const [start, end] = this.#ranksOf(consumer, 0n)
    return end - start
  }

  /** Returns up to `most` pending entries from this id on, of one consumer or of all. */
  pendingFrom(id: bigint, most: number, consumer?: string): PendingEntry[] {
    if (consumer === undefined) {
      const start = this.#pending.countBefore((each) => each < id)
      return this.#pending.slice(start, Math.min(start + most, this.pendingCount), (_, entry) => entry)
    }
    const [start, end] = this.#ranksOf(consumer, id)
    return this.#pendingByConsumer.slice(start, Math.min(start + most, end), (entry) => entry)
  }

  #ranksOf(name: string, from: bigint): [start: number, end: number] {
    return [
      this.#pendingByConsumer.countBefore(({ consumer, id }) => consumer < name || (consumer === name && id < from)),
      this.#pendingByConsumer.countBefore(({ consumer }) => consumer <= name),
    ]
  }

  /** Adds a pending entry, or replaces the one with this id. The consumer must exist. */
  hold(id: bigint, consumer: string, deliveredMs: number, deliveries: number): void {
    this.release(id)
    // All pending entries of a consumer share one copy of its name.
    const entry = { id, consumer: this.#consumers.get(consumer)!.name, deliveredMs, deliveries }
    this.#pending.set(id, entry)
    this.#pendingByConsumer.set(entry, undefined)
  }

  /** Removes a pending entry, and returns whether it existed. */
  release(id: bigint): boolean {
    const entry = this.#pending.get(id)
    return entry !== undefined && this.#pending.delete(id) && this.#pendingByConsumer.delete(entry)
  }

  /** Serializes the group as records that begin with their tags. The last one is `end`. */
  *items(): Iterable<Item> {
    yield* ['group', this.name, latin1Of(Buffer.from(this.creator))]
    for (const [name, { seenMs, activeMs }] of this.#consumers.entries()) yield* ['consumer', name, seenMs, activeMs]
    for (const [id, { consumer, deliveredMs, deliveries }] of this.#pending.entries())
      yield* ['pending', idText(id), consumer, deliveredMs, deliveries]
    if (this.entriesRead !== undefined) yield* ['position', this.entriesRead]
    yield* ['end', idText(this.lastId), this.read, this.missed]
  }

  /** Creates the group from its first record. */
  static restored([, name, creator]: readonly Item[]): StreamGroup {
    return new StreamGroup(name as string, bytesOfLatin1(creator as string).toString())
  }

  /** Adds one of the later records. */
  restore([tag, text, first, second, third]: readonly Item[]): void {
    if (tag === 'consumer') this.touch(text as string, first as number, second as number)
    else if (tag === 'pending') this.hold(readId(text as string), first as string, second as number, third as number)
    else if (tag === 'position') this.entriesRead = text as number
    else Object.assign(this, { lastId: readId(text as string), read: first, missed: second })
  }
}

/** The number of items in each record of a group, by its tag. */
export const GROUP_RECORD_LENGTHS: ReadonlyMap<Item, number> = new Map([
  ['group', 3],
  ['consumer', 4],
  ['pending', 5],
  ['position', 2],
  ['end', 4],
])

/**
 * The `entries-read` that a group stores when it reads or is moved to `lastId`, on disk or in memory. It is 0, which
 * clients see as nil, if a deleted entry lies ahead: a stream in memory does not know how many of those were passed.
 */
export function entriesReadAt(lastId: bigint, maxDeletedId: bigint, position: number | undefined): number {
  return maxDeletedId > lastId ? 0 : (position ?? 0)
}
