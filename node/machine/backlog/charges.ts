/** Sums the charges of the messages in one backlog, so that a purge can release them without visiting the messages. */
import { Subtotal, type Tally } from '../base/tally.ts'
import type { MessageRange } from './order-key.ts'

export class BacklogCharges {
  /** Ready messages, and possible poison messages. */
  readonly ready: Subtotal
  readonly delayed: Subtotal

  constructor(total: Tally) {
    this.ready = new Subtotal(total)
    this.delayed = new Subtotal(total)
  }
}

/** Adds the charges of messages that no backlog holds to their payer's total (`change` is 1), or subtracts them (-1). */
export function countCharge({ metadata, count }: Pick<MessageRange, 'metadata' | 'count'>, change: 1 | -1): void {
  const charge = metadata?.charge
  charge?.total.add(charge.payer, change * count * charge.bytes)
}
