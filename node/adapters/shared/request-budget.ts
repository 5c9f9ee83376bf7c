/**
 * Limits the memory of the requests that the adapters of a node are processing. While the budget is full, connections
 * wait for room in the order in which they asked.
 *
 * Waiting cannot deadlock, because a request counts only while it waits for nothing but the cluster. It does not count
 * while it is still arriving, while it is blocked as in BLPOP or a long poll, or while its client does not read.
 */
import { Deque } from '../../../wire/collections/deque.ts'
import { nextTick } from '../../base/clock.ts'
import { MemoryBudget } from '../../base/memory-budget.ts'

/**
 * A connection may have this many bytes in progress outside the budget. So acknowledgements, heartbeats and lock
 * renewals do not wait behind other connections' large requests.
 */
export const UNCOUNTED_BYTES_MAX = 32 * 1024

export class RequestBudget extends MemoryBudget {
  readonly #waiters = new Deque<() => void>()
  #isWaking = false

  /** Any request may begin while there is room, whatever its size. So small requests cannot starve a large one. */
  get hasRoom(): boolean {
    return !this.isFull && (this.#waiters.size === 0 || this.#isWaking)
  }

  /** Call this only if there is no room. The callback must add its bytes before it returns. */
  onRoom(callback: () => void): void {
    this.#waiters.push(callback)
  }

  override add(bytes: number): void {
    const wasFull = this.isFull
    super.add(bytes)
    if (wasFull && !this.isFull) nextTick(() => this.#wake())
  }

  #wake(): void {
    this.#isWaking = true
    while (this.#waiters.size > 0 && !this.isFull) this.#waiters.shift()!()
    this.#isWaking = false
  }
}

/** The part of the budget that one connection uses. */
export class BudgetShare {
  readonly #budget: RequestBudget
  #bytes = 0

  constructor(budget: RequestBudget) {
    this.#budget = budget
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Whether the connection may begin a request with which it has this many bytes in progress. */
  allows(bytes: number): boolean {
    return bytes <= UNCOUNTED_BYTES_MAX || this.#budget.hasRoom
  }

  /** Records how many bytes the connection has in progress. */
  set(bytes: number): void {
    const counted = bytes > UNCOUNTED_BYTES_MAX ? bytes : 0
    if (counted !== this.#bytes) this.#budget.add(counted - this.#bytes)
    this.#bytes = counted
  }

  /** Like `set`, but first waits for room if necessary. The share is empty meanwhile, so that it blocks nobody. */
  acquire(bytes: number): Promise<void> | undefined {
    if (!this.allows(bytes)) this.set(0)
    if (this.allows(bytes)) return void this.set(bytes)
    return new Promise((resolve) => this.#budget.onRoom(() => resolve(this.set(bytes))))
  }
}
