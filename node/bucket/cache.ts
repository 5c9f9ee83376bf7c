/**
 * A size-limited cache of a node's running and finished downloads. Pinned entries are never evicted, and
 * reservations.ts limits their total size. Other entries are evicted in the order of `PRIORITIES`, and oldest first
 * within a priority.
 */
import type { Clock } from '../../raft/index.ts'
import { BucketError } from './store.ts'

export const CACHE_BYTES = 64 * 1024 * 1024
export const READ_AHEAD_BYTES = CACHE_BYTES / 2
/** The estimated memory overhead of one cache entry, in addition to its downloaded bytes. */
const ENTRY_BYTES = 1_024
/**
 * A cached download that nobody has read for this long is among the first to be evicted. Its reader has probably gone.
 */
const UNUSED_MS = 15_000
/** A failure is cached for this long, so that readers that retry do not flood a store that is down. */
const FAILURE_MS = 1_000

/**
 * The order in which blocks are evicted. First those that were read to their end (`used`), then those in which a reader has
 * stopped (`current`), and last those that were downloaded ahead of their reader (`unused`).
 */
const PRIORITIES = ['used', 'current', 'unused'] as const
export type Priority = (typeof PRIORITIES)[number]

/** The sizes of downloads in bytes, by cache key. The downloads need not have begun. */
export type Sizes = ReadonlyMap<string, number>

export interface Download<Value> {
  /** Undefined while the download runs. */
  result: Value | BucketError | undefined
  readonly done: Promise<void>
}

interface CacheEntry extends Download<unknown> {
  readonly bytes: number
  priority: Priority
  endedMs: number
}

export class DownloadCache {
  readonly #clock: Clock
  readonly #entries = new Map<string, CacheEntry>()
  /**
   * The entries that may be evicted, by priority. Each map has their keys and the time at which they got that priority,
   * oldest first.
   */
  readonly #evictable: Record<Priority, Map<string, number>> = {
    used: new Map(),
    current: new Map(),
    unused: new Map(),
  }
  readonly #pins = new Map<string, { count: number; readonly bytes: number }>()
  #bytes = 0
  #unusedBytes = 0
  #pinnedBytes = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get pinnedBytes(): number {
    return this.#pinnedBytes
  }

  get<Value>(key: string): Download<Value> | undefined {
    const entry = this.#entries.get(key)
    const isExpired = entry?.result instanceof BucketError && this.#clock.now() - entry.endedMs >= FAILURE_MS
    return isExpired ? undefined : (entry as Download<Value> | undefined)
  }

  /** Adds a running download to the cache, replacing any with the same key. `loading` must not reject. */
  add<Value>(key: string, bytes: number, loading: Promise<Value | BucketError>): Download<Value> {
    this.#remove(key)
    const done = loading.then((result) => {
      Object.assign(entry, { result, endedMs: this.#clock.now() })
      if (result instanceof BucketError) this.mark(key, 'used')
    })
    const entry: CacheEntry = { result: undefined, done, bytes: bytes + ENTRY_BYTES, priority: 'unused', endedMs: 0 }
    this.#entries.set(key, entry)
    this.#bytes += entry.bytes
    this.#list(key)
    this.#evict()
    return entry as Download<Value>
  }

  mark(key: string, priority: Priority): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    this.#unlist(key)
    entry.priority = priority
    this.#list(key)
  }

  /** Returns how many more bytes of the cache would be pinned if these blocks were pinned. */
  bytesToPin(sizes: Sizes): number {
    let sum = 0
    for (const [key, bytes] of sizes) if (!this.#pins.has(key)) sum += bytes + ENTRY_BYTES
    return sum
  }

  pin(sizes: Sizes): void {
    this.#pinnedBytes += this.bytesToPin(sizes)
    for (const [key, bytes] of sizes) {
      const pin = this.#pins.getOrInsertComputed(key, () => ({ count: 0, bytes: bytes + ENTRY_BYTES }))
      pin.count++
      this.#unlist(key)
    }
  }

  unpin(sizes: Sizes): void {
    for (const key of sizes.keys()) {
      const pin = this.#pins.get(key)!
      if (--pin.count > 0) continue
      this.#pins.delete(key)
      this.#pinnedBytes -= pin.bytes
      this.#list(key)
    }
    this.#evict()
  }

  /** Whether this many more bytes fit into the part of the cache that read-ahead may use. */
  hasRoomFor(bytes: number): boolean {
    this.#demoteAbandoned()
    return this.#unusedBytes + bytes <= READ_AHEAD_BYTES
  }

  #demoteAbandoned(): void {
    for (const keys of [this.#evictable.current, this.#evictable.unused]) {
      for (const [key, sinceMs] of keys) {
        if (this.#clock.now() - sinceMs < UNUSED_MS) break
        this.mark(key, 'used')
      }
    }
  }

  #evict(): void {
    if (this.#bytes <= CACHE_BYTES) return
    this.#demoteAbandoned()
    for (const priority of PRIORITIES) {
      for (const key of this.#evictable[priority].keys()) {
        if (this.#bytes <= CACHE_BYTES) return
        this.#remove(key)
      }
    }
  }

  #list(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined || this.#pins.has(key)) return
    this.#evictable[entry.priority].set(key, this.#clock.now())
    if (entry.priority === 'unused') this.#unusedBytes += entry.bytes
  }

  #unlist(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined || !this.#evictable[entry.priority].delete(key)) return
    if (entry.priority === 'unused') this.#unusedBytes -= entry.bytes
  }

  #remove(key: string): void {
    this.#unlist(key)
    this.#bytes -= this.#entries.get(key)?.bytes ?? 0
    this.#entries.delete(key)
  }
}
