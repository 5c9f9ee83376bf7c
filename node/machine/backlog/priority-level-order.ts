/**
 * Orders the priority levels of a queue by the age of their first messages, and by their next expiry. A queue may have
 * hundreds of levels, and moving or expiring messages needs the first level in such an order for each message.
 *
 * A changed level is repositioned lazily, on the next lookup. So deliveries alone cause no sorting.
 */
import { Heap, type Slots, slotsAt } from '../base/heap.ts'
import { byOrder, type MessageRange } from './order-key.ts'
import type { PriorityLevel } from './priority-level.ts'

/**
 * The heap item for one priority level. It caches the level's first message and next expiry as they were when the item
 * was last sorted.
 */
interface Sorted extends Slots {
  readonly level: PriorityLevel
  first: MessageRange | undefined
  expiresMs: number
  isStale: boolean
}

export class PriorityLevelOrder {
  /** The heap item of each priority level, indexed by priority. */
  readonly #sorted: Sorted[] = []
  readonly #stale: Sorted[] = []
  readonly #byAge = new Heap<Sorted>(slotsAt(0), (a, b) => byOrder(a.first!, b.first!) < 0)
  readonly #byExpiry = new Heap<Sorted>(
    slotsAt(1),
    (a, b) => (a.expiresMs - b.expiresMs || b.level.priority - a.level.priority) < 0,
  )

  constructor(levels: Iterable<PriorityLevel>) {
    for (const level of levels) this.changed(level)
  }

  get oldest(): PriorityLevel | undefined {
    this.#sort()
    return this.#byAge.first?.level
  }

  /**
   * The level whose messages expire next; on a tie, the one with the highest priority. Undefined if no message expires.
   */
  get expiresFirst(): PriorityLevel | undefined {
    this.#sort()
    return this.#byExpiry.first?.level
  }

  /** Call it after messages were added to or removed from the level. */
  changed(level: PriorityLevel): void {
    this.#sorted[level.priority] ??= { level, slots: [-1, -1], first: undefined, expiresMs: 0, isStale: false }
    const sorted = this.#sorted[level.priority]!
    if (!sorted.isStale) this.#stale.push(sorted)
    sorted.isStale = true
  }

  #sort(): void {
    for (let sorted = this.#stale.pop(); sorted !== undefined; sorted = this.#stale.pop()) {
      sorted.isStale = false
      sorted.first = sorted.level.first
      sorted.expiresMs = sorted.level.expiresMs
      if (sorted.first === undefined) this.#byAge.remove(sorted)
      else this.#byAge.put(sorted)
      if (sorted.expiresMs === Number.POSITIVE_INFINITY) this.#byExpiry.remove(sorted)
      else this.#byExpiry.put(sorted)
    }
  }
}
