/**
 * A delivery for an adapter. The message stays encoded, and is in flight until the adapter settles it. The field
 * `forwarded` is a small handle for settling the delivery. After sending the message to its client, an adapter keeps
 * only that handle, so that the message's bytes can be garbage-collected.
 */
import type { DeadLetterNotice, IncomingDelivery } from '../../wire/frames/deliver.ts'
import type { Delivery } from '../message/delivery.ts'
import type { ForwardedDelivery } from '../message/forwarded-delivery.ts'

export class RawDelivery {
  readonly row: IncomingDelivery
  readonly forwarded: ForwardedDelivery
  readonly #idPrefix: string

  /** Takes ownership of a delivery that was just dispatched. The caller must not use `delivery` afterwards. */
  constructor(delivery: Delivery) {
    this.row = delivery.row
    this.forwarded = delivery.holder.forward(delivery)
    this.#idPrefix = delivery.holder.idPrefix
  }

  get id(): string {
    return `${this.#idPrefix}${this.row.session}-${this.row.sequence}`
  }

  /** The topic of the message, or its routing key if it was published to an exchange. */
  get topic(): string {
    return this.row.topic
  }

  get exchange(): string | undefined {
    return this.row.exchange
  }

  /** One plus the number of earlier deliveries from this queue that may have reached a consumer. */
  get attempt(): number {
    return this.row.attempt
  }

  /** The dead-letter records, newest first. */
  get deaths(): readonly DeadLetterNotice[] {
    return this.row.deaths ?? []
  }

  /** The encoded message, for `decodeMessage` of wire/message/message.ts. */
  get message(): Uint8Array {
    return this.row.message
  }
}
