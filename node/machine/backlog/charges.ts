/** Sums the charges of the messages in one backlog, so that a purge can release them without visiting the messages. */
import type { Charge } from '../base/charge.ts'
import { Subtotal } from '../base/tally.ts'
import type { MessageRange } from './order-key.ts'

/** What one payer's messages count toward `diskBytes` and `queuedMessages`. */
export interface Charged {
  readonly bytes: number
  readonly messages: number
}

/** The bytes and the number of each payer's messages in one list. */
export class ChargeSubtotal {
  readonly #bytes: Subtotal
  readonly #messages: Subtotal

  constructor({ total, messages }: Charge) {
    this.#bytes = new Subtotal(total)
    this.#messages = new Subtotal(messages)
  }

  /** The number of payers. */
  get size(): number {
    return this.#bytes.size
  }

  of(payer: string): Charged {
    return { bytes: this.#bytes.of(payer), messages: this.#messages.of(payer) }
  }

  add({ payer, bytes }: Charge, count: number): void {
    this.#bytes.add(payer, count * bytes)
    this.#messages.add(payer, count)
  }

  clear(): void {
    this.#bytes.clear()
    this.#messages.clear()
  }
}

export class BacklogCharges {
  /** Ready messages, and possible poison messages. */
  readonly ready: ChargeSubtotal
  readonly delayed: ChargeSubtotal

  constructor(charge: Charge) {
    this.ready = new ChargeSubtotal(charge)
    this.delayed = new ChargeSubtotal(charge)
  }
}

/** Adds the charges of messages that no backlog holds to their payer's total (`change` is 1), or subtracts them (-1). */
export function countCharge({ metadata, count }: Pick<MessageRange, 'metadata' | 'count'>, change: 1 | -1): void {
  const charge = metadata?.charge
  charge?.total.add(charge.payer, change * count * charge.bytes)
  charge?.messages.add(charge.payer, change * count)
}
