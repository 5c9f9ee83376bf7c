/** Sums the usage of the messages in one backlog, so that a purge can release them without visiting the messages. */
import type { MessageUsage } from '../base/message-usage.ts'
import { Subtotal } from '../base/tally.ts'
import type { MessageRange } from './order-key.ts'

/** What one quota owner's messages count toward `diskBytes` and `queuedMessages`. */
export interface OwnerUsage {
  readonly bytes: number
  readonly messages: number
}

/** The bytes and the number of each quota owner's messages in one list. */
export class UsageSubtotal {
  readonly #bytes: Subtotal
  readonly #messages: Subtotal

  constructor({ total, messages }: MessageUsage) {
    this.#bytes = new Subtotal(total)
    this.#messages = new Subtotal(messages)
  }

  /** The number of principals toward whose quotas the backlog's messages count. */
  get size(): number {
    return this.#bytes.size
  }

  of(quotaOwner: string): OwnerUsage {
    return { bytes: this.#bytes.of(quotaOwner), messages: this.#messages.of(quotaOwner) }
  }

  add({ quotaOwner, bytes }: MessageUsage, count: number): void {
    this.#bytes.add(quotaOwner, count * bytes)
    this.#messages.add(quotaOwner, count)
  }

  clear(): void {
    this.#bytes.clear()
    this.#messages.clear()
  }
}

export class BacklogUsage {
  /** The quota usage of the ready messages, including possible poison messages. */
  readonly ready: UsageSubtotal
  readonly delayed: UsageSubtotal

  constructor(usage: MessageUsage) {
    this.ready = new UsageSubtotal(usage)
    this.delayed = new UsageSubtotal(usage)
  }
}

/** Use it for messages that are not in a backlog. */
export function countUsage({ metadata, count }: Pick<MessageRange, 'metadata' | 'count'>, change: 1 | -1): void {
  const usage = metadata?.usage
  usage?.total.add(usage.quotaOwner, change * count * usage.bytes)
  usage?.messages.add(usage.quotaOwner, change * count)
}
