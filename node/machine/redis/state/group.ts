/**
 * A Redis group (a consumer group of XGROUP): a position in a stream, and the entries that were read but not
 * acknowledged. Such a pending entry belongs to a consumer, which is only a name. A pending entry has no deadline,
 * changes its consumer only by a claim, and does not keep its body from being trimmed.
 */
import { userNameOf } from '../../../../wire/model/permissions/principal.ts'
import { partitionPoint } from '../../base/binary-search.ts'
import { NO_PROGRESS } from '../../stream/group-progress.ts'

/** An entry that a consumer has read but not acknowledged. It is immutable, so a checkpoint needs no copy of it. */
export interface PendingEntry {
  readonly id: bigint
  readonly offset: number
  readonly consumer: RedisConsumer
  readonly deliveredMs: number
  readonly deliveries: number
}

export interface RedisConsumer {
  readonly name: string
  readonly pending: PendingList
  /**
   * The machine times of the consumer's last attempt to get an entry, and of its last success. Infinity means never.
   */
  seenMs: number
  activeMs: number
}

export class RedisGroupTotals {
  groups = 0
  consumers = 0
  pending = 0
  /** The numbers of groups, consumers and pending entries, by the user who created the group. Quotas limit them. */
  readonly byCreator = new Map<string, { groups: number; consumers: number; pending: number }>()

  count(group: RedisGroup, change: 1 | -1): void {
    const { consumers, pending } = group
    const creator = userNameOf(group.creator)
    this.groups += change
    this.consumers += change * consumers.size
    if (!this.byCreator.has(creator)) this.byCreator.set(creator, { groups: 0, consumers: 0, pending: 0 })
    const ofCreator = this.byCreator.get(creator)!
    this.pending += change * pending.size
    ofCreator.pending += change * pending.size
    ofCreator.consumers += change * consumers.size
    ofCreator.groups += change
    if (ofCreator.groups === 0) this.byCreator.delete(creator)
  }
}

export class RedisGroup {
  readonly name: string
  /** The id of the last entry that was delivered to the group. The next read begins after it. */
  lastId = 0n
  /** See `entriesReadAt`. Undefined if the group has not moved since machine version 10. */
  entriesRead: number | undefined
  /**
   * The first offset whose id is above `lastId`. Undefined if `lastId` was set to an id that the stream had not reached
   * yet.
   */
  offset: number | undefined
  progress = NO_PROGRESS
  /** The user who created the group. Empty if it was created without a user, or before machine version 6. */
  readonly creator: string
  readonly consumers = new Map<string, RedisConsumer>()
  readonly pending = new PendingList()
  readonly #totals: RedisGroupTotals
  readonly #ofCreator: { consumers: number; pending: number }

  constructor(name: string, totals: RedisGroupTotals, creator: string) {
    this.name = name
    this.creator = creator
    this.#totals = totals
    totals.count(this, 1)
    this.#ofCreator = totals.byCreator.get(userNameOf(creator))!
  }

  addConsumer(name: string, seenMs: number, activeMs = Number.POSITIVE_INFINITY): RedisConsumer {
    const consumer = { name, pending: new PendingList(), seenMs, activeMs }
    this.consumers.set(name, consumer)
    this.#totals.consumers++
    this.#ofCreator.consumers++
    return consumer
  }

  deleteConsumer({ name, pending }: RedisConsumer): void {
    for (const { id } of pending.toArray()) this.release(id)
    this.consumers.delete(name)
    this.#totals.consumers--
    this.#ofCreator.consumers--
  }

  /** Adds a pending entry, or replaces the one with the same id. */
  hold(entry: PendingEntry): void {
    const previous = this.pending.put(entry)
    if (previous === undefined) this.#countPending(1)
    else if (previous.consumer !== entry.consumer) previous.consumer.pending.remove(entry.id)
    entry.consumer.pending.put(entry)
  }

  release(id: bigint): boolean {
    const entry = this.pending.remove(id)
    if (entry === undefined) return false
    entry.consumer.pending.remove(id)
    this.#countPending(-1)
    return true
  }

  #countPending(change: 1 | -1): void {
    this.#totals.pending += change
    this.#ofCreator.pending += change
  }
}

const CHUNK_ENTRIES_MAX = 256

/**
 * Pending entries in the order of their ids. They are kept in chunks, so that an insertion or a removal moves few of
 * them.
 */
export class PendingList {
  /** The pending entries, divided into sorted arrays. None of these arrays is empty. */
  readonly #chunks: PendingEntry[][] = []
  #size = 0

  get size(): number {
    return this.#size
  }

  get first(): PendingEntry | undefined {
    return this.#chunks[0]?.[0]
  }

  get last(): PendingEntry | undefined {
    return this.#chunks.at(-1)?.at(-1)
  }

  get(id: bigint): PendingEntry | undefined {
    const chunk = this.#chunks[this.#chunkOf(id)]
    const entry = chunk?.[rowOf(chunk, id)]
    return entry?.id === id ? entry : undefined
  }

  /** Adds the entry. Returns the previous entry with the same id, if there was one. */
  put(entry: PendingEntry): PendingEntry | undefined {
    const chunks = this.#chunks
    const isLast = entry.id > (this.last?.id ?? -1n)
    if (chunks.length === 0) chunks.push([])
    const number = isLast ? chunks.length - 1 : this.#chunkOf(entry.id)
    const chunk = chunks[number]!
    const row = isLast ? chunk.length : rowOf(chunk, entry.id)
    const previous = chunk[row]
    if (previous?.id === entry.id) {
      chunk[row] = entry
      return previous
    }
    if (isLast) chunk.push(entry)
    else chunk.splice(row, 0, entry)
    if (chunk.length > CHUNK_ENTRIES_MAX) chunks.splice(number + 1, 0, chunk.splice(CHUNK_ENTRIES_MAX / 2))
    this.#size++
    return undefined
  }

  remove(id: bigint): PendingEntry | undefined {
    const chunks = this.#chunks
    const number = this.#chunkOf(id)
    const chunk = chunks[number] ?? []
    const row = rowOf(chunk, id)
    const entry = chunk[row]
    if (entry?.id !== id) return undefined
    if (row === 0) chunk.shift()
    else chunk.splice(row, 1)
    this.#size--
    const before = chunks[number - 1]
    const fitsBefore = before !== undefined && before.length + chunk.length <= CHUNK_ENTRIES_MAX / 2
    if (fitsBefore) before.push(...chunk)
    if (fitsBefore || chunk.length === 0) chunks.splice(number, 1)
    return entry
  }

  /** Iterates over the entries whose id is `id` or higher. The list must not change during the iteration. */
  *from(id: bigint): IterableIterator<PendingEntry> {
    const chunks = this.#chunks
    for (let number = this.#chunkOf(id); number < chunks.length; number++) {
      const chunk = chunks[number]!
      for (let row = rowOf(chunk, id); row < chunk.length; row++) yield chunk[row]!
    }
  }

  slice(id: bigint, max: number): PendingEntry[] {
    const entries: PendingEntry[] = []
    for (const entry of this.from(id)) {
      if (entries.length >= max) break
      entries.push(entry)
    }
    return entries
  }

  toArray(): PendingEntry[] {
    const entries: PendingEntry[] = []
    for (const chunk of this.#chunks) entries.push(...chunk)
    return entries
  }

  #chunkOf(id: bigint): number {
    const chunks = this.#chunks
    return partitionPoint(chunks.length, (each) => chunks[each]!.at(-1)!.id < id)
  }
}

function rowOf(chunk: readonly PendingEntry[], id: bigint): number {
  return chunk[0]?.id === id ? 0 : partitionPoint(chunk.length, (each) => chunk[each]!.id < id)
}
