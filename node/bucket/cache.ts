/**
 * The downloads of a node, running and finished, in a bounded amount of memory. Those that no reader has used yet are
 * evicted last, and read-ahead stops when they fill their share. So many readers do not evict each other's next blocks.
 */
import type { Clock } from '../../raft/index.ts'
import { BucketError } from './store.ts'

const CACHE_BYTES = 64 * 1024 * 1024
export const READ_AHEAD_BYTES = CACHE_BYTES / 2
/** The estimated memory of an entry without its content. */
const ENTRY_BYTES = 1_024
/** A download that was not used for this long loses its priority: its reader has probably gone. */
const UNUSED_MS = 15_000
/** A failure is cached for this long, so that readers that retry do not flood a store that is down. */
const FAILURE_MS = 1_000

export interface Download<Value> {
  /** Undefined while the download runs. */
  result: Value | BucketError | undefined
  /** Resolves when `result` is set. */
  readonly done: Promise<void>
}

interface CacheEntry extends Download<unknown> {
  readonly bytes: number
  /** When the download began, and later when it ended. */
  atMs: number
}

export class DownloadCache {
  readonly #clock: Clock
  /** Both maps have their oldest entries first. */
  readonly #unused = new Map<string, CacheEntry>()
  readonly #used = new Map<string, CacheEntry>()
  #bytes = 0
  #unusedBytes = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get<Value>(key: string): Download<Value> | undefined {
    const entry = this.#unused.get(key) ?? this.#used.get(key)
    const isExpired = entry?.result instanceof BucketError && this.#clock.now() - entry.atMs >= FAILURE_MS
    return isExpired ? undefined : (entry as Download<Value> | undefined)
  }

  /** `loading` must not reject. */
  add<Value>(key: string, bytes: number, loading: Promise<Value | BucketError>): Download<Value> {
    this.#remove(key)
    const done = loading.then((result) => {
      Object.assign(entry, { result, atMs: this.#clock.now() })
      if (result instanceof BucketError) this.markUsed(key)
    })
    const entry: CacheEntry = { result: undefined, done, bytes: bytes + ENTRY_BYTES, atMs: this.#clock.now() }
    this.#unused.set(key, entry)
    this.#bytes += entry.bytes
    this.#unusedBytes += entry.bytes
    while (this.#bytes > CACHE_BYTES)
      this.#remove((this.#used.size > 0 ? this.#used : this.#unused).keys().next().value!)
    return entry as Download<Value>
  }

  markUsed(key: string): void {
    const entry = this.#remove(key)
    if (entry === undefined) return
    this.#used.set(key, entry)
    this.#bytes += entry.bytes
  }

  /** Whether this many bytes may be downloaded before a reader needs them. */
  hasRoomFor(bytes: number): boolean {
    for (const [key, { atMs }] of this.#unused) {
      if (this.#clock.now() - atMs < UNUSED_MS) break
      this.markUsed(key)
    }
    return this.#unusedBytes + bytes <= READ_AHEAD_BYTES
  }

  #remove(key: string): CacheEntry | undefined {
    const entry = this.#unused.get(key) ?? this.#used.get(key)
    if (entry === undefined) return undefined
    if (this.#unused.delete(key)) this.#unusedBytes -= entry.bytes
    this.#used.delete(key)
    this.#bytes -= entry.bytes
    return entry
  }
}
