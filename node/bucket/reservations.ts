/**
 * Reserves space in the download cache. A reader reserves all blocks of a read before it downloads any, and they stay
 * pinned until the read ends. When the reserved space reaches its limit, further readers wait in FIFO order.
 *
 * A polling reader may disappear at any time, so its reservation expires unless it keeps polling.
 */
import { pause } from '../base/clock.ts'
import { CACHE_BYTES, type DownloadCache, READ_AHEAD_BYTES, type Sizes } from './cache.ts'
import type { BucketContext } from './context.ts'

/** A reader that waits for cache space polls at this interval. Its reservation expires after two intervals. */
export const ASK_AGAIN_MS = 2_000
/** A granted reservation expires this long after its downloads have ended, unless the reader renews it. */
const UNCLAIMED_MS = 1_000
const EXPIRY_CHECK_MS = 250
const RESERVED_BYTES = CACHE_BYTES - READ_AHEAD_BYTES

export interface Reservation {
  readonly key: string | symbol
  readonly sizes: Sizes
  readonly granted: Promise<void>
  readonly grant: () => void
  isGranted: boolean
  /** The number of reads and downloads that keep the reservation from expiring. */
  users: number
  renewedMs: number
}

export class Reservations {
  readonly #context: Pick<BucketContext, 'clock' | 'signal'>
  readonly #cache: DownloadCache
  readonly #all = new Map<Reservation['key'], Reservation>()
  readonly #waiting = new Set<Reservation>()
  readonly #urgent = new Set<Reservation>()
  #isExpiring = false

  constructor(context: Pick<BucketContext, 'clock' | 'signal'>, cache: DownloadCache) {
    this.#context = context
    this.#cache = cache
  }

  get hasWaiting(): boolean {
    return this.#waiting.size + this.#urgent.size > 0
  }

  /** The reservation is granted at once if all its blocks are already in the cache. */
  reserve(key: string, sizes: Sizes): Reservation {
    const reservation = this.#all.get(key) ?? this.#add(key, sizes, this.#waiting)
    reservation.renewedMs = this.#context.clock.now()
    return reservation
  }

  /**
   * Reserves cache space with priority over the waiting readers, and beyond the limit of ordinary reservations. The
   * caller may already hold a reservation that was too small, so waiting behind those readers could deadlock.
   */
  reserveUrgently(sizes: Sizes): Reservation {
    return this.#add(Symbol(), sizes, this.#urgent)
  }

  /** Keeps the cache reservation from expiring during a download, and restarts its expiry timer afterwards. */
  async keepDuring(reservation: Reservation, download: Promise<void>): Promise<void> {
    reservation.users++
    await download
    reservation.users--
    reservation.renewedMs = this.#context.clock.now()
  }

  /**
   * Keeps the reservation from expiring during a read. Call the returned function when the read ends. It frees the
   * reserved cache space, unless other reads or downloads still use the reservation.
   */
  use(reservation: Reservation): () => void {
    reservation.users++
    return () => {
      if (--reservation.users > 0) return
      this.#remove(reservation)
      this.#grantWaiting()
    }
  }

  #add(key: Reservation['key'], sizes: Sizes, queue: Set<Reservation>): Reservation {
    const { promise: granted, resolve: grant } = Promise.withResolvers<void>()
    const reservation = { key, sizes, granted, grant, isGranted: false, users: 0, renewedMs: this.#context.clock.now() }
    this.#all.set(key, reservation)
    const isCached = [...sizes.keys()].every((each) => this.#cache.get(each) !== undefined)
    if (isCached || this.#cache.bytesToPin(sizes) === 0) this.#grant(reservation)
    else queue.add(reservation)
    this.#grantWaiting()
    if (!this.#isExpiring) void this.#expire()
    return reservation
  }

  #grantWaiting(): void {
    if (this.#grantFrom(this.#urgent, CACHE_BYTES)) this.#grantFrom(this.#waiting, RESERVED_BYTES)
  }

  /**
   * Grants the waiting reservations in order, as long as the pinned bytes of the cache stay within `limit`. If nothing
   * is pinned, the first reservation is granted whatever its size. Returns true if none is left waiting.
   */
  #grantFrom(queue: Set<Reservation>, limit: number): boolean {
    for (const reservation of queue) {
      const { pinnedBytes } = this.#cache
      if (pinnedBytes > 0 && pinnedBytes + this.#cache.bytesToPin(reservation.sizes) > limit) return false
      queue.delete(reservation)
      this.#grant(reservation)
    }
    return true
  }

  #grant(reservation: Reservation): void {
    this.#cache.pin(reservation.sizes)
    reservation.isGranted = true
    reservation.renewedMs = this.#context.clock.now()
    reservation.grant()
  }

  #remove(reservation: Reservation): void {
    this.#all.delete(reservation.key)
    this.#waiting.delete(reservation)
    this.#urgent.delete(reservation)
    if (reservation.isGranted) this.#cache.unpin(reservation.sizes)
    reservation.isGranted = false
  }

  async #expire(): Promise<void> {
    const { clock, signal } = this.#context
    this.#isExpiring = true
    while (this.#all.size > 0 && !signal.aborted) {
      await pause(clock, EXPIRY_CHECK_MS, signal)
      for (const each of this.#all.values()) {
        const limitMs = each.isGranted ? UNCLAIMED_MS : 2 * ASK_AGAIN_MS
        if (each.users === 0 && clock.now() - each.renewedMs >= limitMs) this.#remove(each)
      }
      this.#grantWaiting()
    }
    this.#isExpiring = false
  }
}
