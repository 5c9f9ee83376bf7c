/** Counts the current values of a store or a compacted partition toward the quotas of the users who wrote them. */
import { MESSAGE_OVERHEAD_BYTES } from '../base/message-usage.ts'
import { Subtotal, type Tally } from '../base/tally.ts'

export class ValueUsage {
  readonly #disk: Subtotal
  readonly #keys: Subtotal | undefined
  readonly #bytes: Subtotal | undefined

  /** `keys` and `bytes` tally the quotas `redisKeys` and `redisBytes`. They are absent for ordinary stores. */
  constructor(disk: Tally, keys?: Tally, bytes?: Tally) {
    this.#disk = new Subtotal(disk)
    this.#keys = keys && new Subtotal(keys)
    this.#bytes = bytes && new Subtotal(bytes)
  }

  /** The bytes that this user's values count toward the quota `diskBytes`. */
  bytesOf(quotaOwner: string): number {
    return this.#disk.of(quotaOwner)
  }

  count(quotaOwner: string, bytes: number, change: 1 | -1): void {
    this.#disk.add(quotaOwner, change * (bytes + MESSAGE_OVERHEAD_BYTES))
    this.#keys?.add(quotaOwner, change)
    this.#bytes?.add(quotaOwner, change * bytes)
  }

  /** Subtracts all values from their writers' quota usage. Returns the number of affected users. */
  clear(): number {
    this.#keys?.clear()
    this.#bytes?.clear()
    return this.#disk.clear()
  }
}
