/** The deliveries of a deliver frame (deliver.ts), encoded once for many consumers. */
import { type ByteParts, joinParts } from '../collections/byte-parts.ts'
import { viewOf } from '../frame.ts'
import type { OutgoingDelivery } from '../model/delivery.ts'
import { encodeDeliverFrame, encodeExtras, WAITED_MS_MIN } from './deliver.ts'

/** The bytes up to the end of the field `first delivery`. */
const ADDRESS_BYTES = 24
const nothing = new Uint8Array(0)

export class SharedDeliverFrame {
  readonly #address: Uint8Array
  readonly #addressView: DataView
  readonly #body: Uint8Array
  /** The extras for a consumer that has none of its own. */
  readonly #extras: Uint8Array
  /** Without their messages, which would keep whole log entries in memory. */
  readonly #deliveries: readonly OutgoingDelivery[]

  constructor(group: number, deliveries: readonly OutgoingDelivery[]) {
    const parts = encodeDeliverFrame(group, 0, 0, deliveries)
    const bytes = joinParts(parts.slice(0, -1))
    this.#address = bytes.slice(0, ADDRESS_BYTES)
    this.#addressView = viewOf(this.#address)
    this.#body = bytes.subarray(ADDRESS_BYTES)
    this.#extras = parts.at(-1)!
    this.#deliveries = deliveries.map((delivery) => ({ ...delivery, message: nothing }))
  }

  get count(): number {
    return this.#deliveries.length
  }

  /** Returns the same bytes as `encodeDeliverFrame`. */
  encode(
    consumer: number,
    firstDelivery: number,
    fence: number | undefined,
    keepsResults: boolean,
    waitedMs: number,
    hasQuota: boolean,
  ): ByteParts {
    this.#addressView.setFloat64(8, consumer, true)
    this.#addressView.setFloat64(16, firstDelivery, true)
    const hasOwn = fence !== undefined || keepsResults || waitedMs >= WAITED_MS_MIN || hasQuota
    const extras = hasOwn ? encodeExtras(this.#deliveries, fence, keepsResults, waitedMs, hasQuota) : this.#extras
    return [this.#address.slice(), this.#body, extras]
  }
}
