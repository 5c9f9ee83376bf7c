/** A message of a queue, as a door gets it: still encoded, and open until the door settles it. */
import type { Death, IncomingDelivery } from '../../wire/frames/deliver.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import type { Delivery } from '../message/message.ts'
import type { Ending } from '../message/settlement.ts'

export class DirectDelivery {
  readonly #delivery: Delivery

  constructor(delivery: Delivery) {
    this.#delivery = delivery
  }

  get id(): string {
    return this.#delivery.id
  }

  /** Everything that the node said about the message. */
  get row(): IncomingDelivery {
    return this.#delivery.row
  }

  /** The routing key if the message was published to an exchange. */
  get topic(): string {
    return this.row.topic
  }

  /** The exchange that the message was published to, if it was one. */
  get exchange(): string | undefined {
    return this.row.exchange
  }

  /** How often somebody may have had the message from this queue before, plus one. */
  get attempt(): number {
    return this.row.attempt
  }

  /** The newest one first. */
  get deaths(): readonly Death[] {
    return this.row.deaths ?? []
  }

  /** As `decodeMessage` of wire/message/message.ts reads it. */
  get message(): Uint8Array {
    return this.row.message
  }

  /**
   * The door has passed the message on, and reads it no more. Its bytes then take no memory, however long the program
   * behind the door works on it.
   */
  passedOn(): void {
    this.#delivery.passedOn()
  }

  /** False once the message is settled, or is back in its queue. */
  get isOpen(): boolean {
    return this.#delivery.isOpen
  }

  /**
   * Resolves when the cluster has applied the ending. Rejects with LeaseLost if the message was back in its queue by
   * then.
   */
  settle(ending: Ending): Promise<void> {
    return this.#delivery.end(ending)
  }

  /** Settles the message, and nobody waits for it. This costs less. Does nothing if the delivery is not open. */
  end(ending: Ending): void {
    if (this.isOpen) this.#delivery.holder.settleQuietly(this.#delivery, ending)
  }

  /** Makes the delivery part of a transaction. Throws if it is not open. */
  enlist(): DeliveryAck {
    return this.#delivery.enlist()
  }

  /** The transaction was applied, or `refusal` says why not. */
  decided(refusal: Parameters<Delivery['decided']>[0]): void {
    this.#delivery.decided(refusal)
  }
}
