/**
 * A reader group: a position in a stream, and the messages that were read and not acknowledged. Such a pending entry
 * belongs to a consumer, which is only a name. It has no deadline, moves only by a claim, and keeps no body in the log.
 */
import { partitionPoint } from '../../base/binary-search.ts'
import { NO_PROGRESS } from '../../stream/group-progress.ts'

/** Entries are replaced and never changed, so a checkpoint shares them. */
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
  /** When it last tried to get a message, and when it last got one. Infinity: never. */
  seenMs: number
  activeMs: number
}

/** What all groups have together. */
export class RedisGroupTotals {
  groups = 0
  consumers = 0
  pending = 0

  /** Call it with 1 for a new group, and with -1 for one that is deleted. */
  count({ consumers, pending }: RedisGroup, change: 1 | -1): void {
    this.groups += change
    this.consumers += change * consumers.size
    this.pending += change * pending.size
  }
}

export class RedisGroup {
  readonly name: string
  /** The group goes on after this id. */
  lastId = 0n
  /** The first offset with a higher id. Undefined: the stream had not reached the id when it was set. */
  offset: number | undefined
  progress = NO_PROGRESS
  readonly consumers = new Map<string, RedisConsumer>()
  readonly pending = new PendingList()
  readonly #totals: RedisGroupTotals

  constructor(name: string, totals: RedisGroupTotals) {
    this.name = name
    this.#totals = totals
    totals.count(this, 1)
  }

  addConsumer(name: string, seenMs: number, activeMs = Number.POSITIVE_INFINITY): RedisConsumer {
    const consumer = { name, pending: new PendingList(), seenMs, activeMs }
    this.consumers.set(name, consumer)
    this.#totals.consumers++
    return consumer
  }

  deleteConsumer({ name, pending }: RedisConsumer): void {
    for (const { id } of pending.toArray()) this.release(id)
    this.consumers.delete(name)
    this.#totals.consumers--
  }

  /** Replaces the entry with the same id, if there is one. */
  hold(entry: PendingEntry): void {
    const former = this.pending.put(entry)
    if (former === undefined) this.#totals.pending++
    else if (former.consumer !== entry.consumer) former.consumer.pending.remove(entry.id)
    entry.consumer.pending.put(entry)
  }

  /** Returns false if the entry is not pending. */
  release(id: bigint): boolean {
    const entry = this.pending.remove(id)
    if (entry === undefined) return false
    entry.consumer.pending.remove(id)
    this.#totals.pending--
    return true
  }
}

const CHUNK_ENTRIES_MAX = 256

/** Entries in the order of their ids. They are kept in chunks, so that a change moves few of them. */
export class PendingList {
  /** None is empty. */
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

  /** Returns the entry that it replaces. */
  put(entry: PendingEntry): PendingEntry | undefined {
    const chunks = this.#chunks
    const isLast = entry.id > (this.last?.id ?? -1n)
    if (chunks.length === 0) chunks.push([])
    const number = isLast ? chunks.length - 1 : this.#chunkOf(entry.id)
    const chunk = chunks[number]!
    const row = isLast ? chunk.length : rowOf(chunk, entry.id)
    const former = chunk[row]
    if (former?.id === entry.id) {
      chunk[row] = entry
      return former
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

  /** The entries from this id on. The list must not change meanwhile. */
  *from(id: bigint): IterableIterator<PendingEntry> {
    const chunks = this.#chunks
    for (let number = this.#chunkOf(id); number < chunks.length; number++) {
      const chunk = chunks[number]!
      for (let row = rowOf(chunk, id); row < chunk.length; row++) yield chunk[row]!
    }
  }

  /** The first `max` entries from this id on. */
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

  /** The first chunk that ends with this id or a higher one. */
  #chunkOf(id: bigint): number {
    const chunks = this.#chunks
    return partitionPoint(chunks.length, (each) => chunks[each]!.at(-1)!.id < id)
  }
}

function rowOf(chunk: readonly PendingEntry[], id: bigint): number {
  return chunk[0]?.id === id ? 0 : partitionPoint(chunk.length, (each) => chunk[each]!.id < id)
}
