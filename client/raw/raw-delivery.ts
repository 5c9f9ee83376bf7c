/** A delivery for an adapter. The message stays encoded, and is in flight until the adapter settles it. */
import type { DeadLetterNotice, IncomingDelivery } from '../../wire/frames/deliver.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import type { Delivery } from '../message/message.ts'
import type { Settlement } from '../message/settlement.ts'

export class RawDelivery {
  readonly #delivery: Delivery

  constructor(delivery: Delivery) {
    this.#delivery = delivery
  }

  get id(): string {
    return this.#delivery.id
  }

  /** All fields of the delivery, as the node sent them. */
  get row(): IncomingDelivery {
    return this.#delivery.row
  }

  /** The topic of the message, or its routing key if it was published to an exchange. */
  get topic(): string {
    return this.row.topic
  }

  /** The exchange that the message was published to, if any. */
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

  /**
   * Frees the message's bytes once the adapter has sent them to its client, so that they do not stay in memory until
   * that client settles the message.
   */
  passedOn(): void {
    this.#delivery.releaseBytes()
  }

  /** False once the message is settled, or is back in its queue. */
  get isOpen(): boolean {
    return this.#delivery.isOpen
  }

  /**
   * Resolves when the cluster has applied the settlement. Rejects with LeaseLost if the message was already requeued.
   */
  settle(settlement: Settlement): Promise<void> {
    return this.#delivery.end(settlement)
  }

  /** Settles the message without waiting for the result, which is cheaper. Does nothing if the delivery is not open. */
  end(settlement: Settlement): void {
    if (this.isOpen) this.#delivery.holder.settleQuietly(this.#delivery, settlement)
  }

  /** Makes the delivery part of a transaction. Throws if it is not open. */
  enlist(): DeliveryAck {
    return this.#delivery.enlist()
  }

  /** Reports the result of the transaction: undefined if it was applied, otherwise the error. */
  decided(rejection: Parameters<Delivery['decided']>[0]): void {
    this.#delivery.decided(rejection)
  }
}
