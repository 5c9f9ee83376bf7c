/** Sums the usage of the messages in one backlog, so that a purge can release them without visiting the messages. */
import { hasClaims } from '../../../wire/model/permissions/principal.ts'
import type { MessageUsage, UsageTotals } from '../base/message-usage.ts'
import { Subtotal, type Tally } from '../base/tally.ts'
import type { MessageMetadata } from './message-metadata.ts'
import type { MessageRange } from './order-key.ts'

/** What one quota owner's messages count toward `diskBytes` and `queuedMessages`. */
export interface OwnerUsage {
  readonly bytes: number
  readonly messages: number
}

/** The bytes and the number of each quota owner's messages in one list. */
export class UsageSubtotal {
  readonly #sums: UsageTotals<Subtotal>

  constructor({ totals: { diskBytes, queuedMessages, deadLetters } }: MessageUsage) {
    this.#sums = {
      diskBytes: new Subtotal(diskBytes),
      queuedMessages: new Subtotal(queuedMessages),
      deadLetters: new Subtotal(deadLetters),
    }
  }

  /** The number of principals toward whose quotas the backlog's messages count. */
  get size(): number {
    return this.#sums.diskBytes.size
  }

  of(quotaOwner: string): OwnerUsage {
    return { bytes: this.#sums.diskBytes.of(quotaOwner), messages: this.#sums.queuedMessages.of(quotaOwner) }
  }

  /** The amounts of each quota owner, in an order that may differ between replicas. */
  amounts(quota: 'diskBytes' | 'queuedMessages'): Iterable<[quotaOwner: string, amount: number]> {
    return this.#sums[quota]
  }

  /** The metadata must have a usage. */
  add(metadata: MessageMetadata, count: number): void {
    addUsage(this.#sums, metadata, count)
  }

  clear(): void {
    this.#sums.diskBytes.clear()
    this.#sums.queuedMessages.clear()
    this.#sums.deadLetters.clear()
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
  if (metadata?.usage !== undefined) addUsage(metadata.usage.totals, metadata, change * count)
}

/** Whether a message that has a usage counts toward `queuedMessages`. */
export function countsAsQueued({ usage, isDead }: MessageMetadata): boolean {
  return usage!.bytes > 0 && (!isDead || usage!.isQueuedWhenDead)
}

function addUsage(to: UsageTotals<Pick<Tally, 'add'>>, metadata: MessageMetadata, count: number): void {
  const { quotaOwner, bytes } = metadata.usage!
  if (bytes === 0) return
  to.diskBytes.add(quotaOwner, count * bytes)
  if (countsAsQueued(metadata)) to.queuedMessages.add(quotaOwner, count)
  if (metadata.isDead && hasClaims(quotaOwner)) to.deadLetters.add(quotaOwner, count)
}
