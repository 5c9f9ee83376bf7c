/**
 * A channel in transaction mode. Its publishes and acknowledgements are buffered until the commit, and then applied
 * atomically as one transaction of the cluster.
 */
import { accepted, ForwardedDelivery } from '../../../../client/raw/index.ts'
import { acksSize } from '../../../../wire/frames/transaction-acks.ts'
import { limits } from '../../../../wire/limits.ts'
import type { MemoryBudget } from '../../../base/memory-budget.ts'
import { AmqpError } from '../codec/errors.ts'
import type { AmqpSettlement, Consumers, OpenDelivery } from './consumers.ts'
import { detached, type Publication, type Publisher } from './publisher.ts'
import type { Tagged } from './unacknowledged.ts'

/** The estimated memory of a buffered publish in addition to its message, bytes. */
const PUBLISH_OVERHEAD_BYTES = 512

export class AmqpTransaction {
  readonly #publisher: Publisher
  readonly #consumers: Consumers
  readonly #budget: MemoryBudget
  #published: Publication[] = []
  #settled: { readonly taken: Tagged<OpenDelivery>; readonly settlement: AmqpSettlement }[] = []
  #deferred: { readonly when: 'before' | 'after'; readonly run: () => void }[] = []
  #messageBytes = 0
  #acks = 0

  /** `budget` is shared by the transactions of all channels of the connection. */
  constructor(publisher: Publisher, consumers: Consumers, budget: MemoryBudget) {
    this.#publisher = publisher
    this.#consumers = consumers
    this.#budget = budget
  }

  /** Buffers a publish until the commit. Throws AmqpError 406 at a size limit or the connection's memory budget. */
  publish(publication: Publication): void {
    this.#count(publication)
    this.#published.push(detached(publication))
  }

  /**
   * Like `publish`, for a message that is not stored. A job's result runs before the cluster's transaction, of which it
   * becomes a part. A request or a reply runs once that has succeeded.
   */
  defer(publication: Publication, when: 'before' | 'after', run: () => void): void {
    this.#count(publication)
    this.#deferred.push({ when, run })
  }

  /** Returns the delivery with this tag, if this transaction settles it. */
  settledWith(tag: number): OpenDelivery | undefined {
    return this.#settled.findLast(({ taken }) => taken[0] === tag)?.taken[1]
  }

  get #publishes(): number {
    return this.#published.length + this.#deferred.length
  }

  #count({ bytes, content, forwarded }: Publication): void {
    // Count the `BCC` header too. It is removed from the stored message, but stays in memory until the commit.
    const size = bytes.length + Math.max(0, content.properties.length - forwarded.properties.length)
    if (this.#publishes === limits.frameMessagesMax) throw tooLarge(`${limits.frameMessagesMax} messages`)
    this.#checkSize(size)
    if (!this.#budget.fits(size + PUBLISH_OVERHEAD_BYTES)) {
      const limit = `${this.#budget.bytesMax} bytes`
      throw new AmqpError(406, `the open transactions of this connection have more than ${limit}: commit more often`)
    }
    this.#budget.add(size + PUBLISH_OVERHEAD_BYTES)
    this.#messageBytes += size
  }

  /**
   * Buffers settlements until the commit. Throws AmqpError 406 if the transaction then exceeds its size limit. The
   * deliveries are buffered even then, so that `rollBack` restores them.
   */
  settle(deliveries: readonly Tagged<OpenDelivery>[], settlement: AmqpSettlement): void {
    for (const taken of deliveries) this.#settled.push({ taken, settlement })
    if (settlement === 'ack') this.#acks += deliveries.length
    this.#checkSize(0)
  }

  async commit(): Promise<void> {
    const published = this.#published
    const settled = this.#settled
    const deferred = this.#deferred
    const usedBytes = this.#reset()
    const { reports } = this.#consumers
    const open: ForwardedDelivery[] = []
    let requeuesOrRejects = false
    try {
      for (const { when, run } of deferred) if (when === 'before') run()
      for (const {
        taken: [, delivery],
        settlement,
      } of settled) {
        if (settlement !== 'ack' || reports.hasError(delivery)) requeuesOrRejects = true
        else if (delivery instanceof ForwardedDelivery && delivery.isOpen) open.push(delivery)
      }
      const withResults = open.filter((job) => reports.has(job))
      if (withResults.length > 0)
        await Promise.allSettled(withResults.map((job) => job.reportAhead(reports.complete(job, accepted))))
      await this.#publisher.sendAll(
        published,
        open.filter((each) => each.isOpen),
      )
    } catch (error) {
      // Mark the deliveries as unacknowledged again. The error closes the channel, which then requeues them.
      this.#consumers.unacknowledged.putBack(settled.map(({ taken }) => taken))
      throw error
    } finally {
      this.#budget.add(-usedBytes)
    }
    for (const { when, run } of deferred) if (when === 'after') run()
    // The deliveries that the cluster's transaction has acknowledged are no longer open, so they are not settled twice.
    for (const job of open) reports.forget(job)
    for (const { taken, settlement } of settled) this.#consumers.settle(taken[1], settlement)
    // After the commit, a poll of any connection must find what it has requeued or dead-lettered.
    if (requeuesOrRejects) await this.#consumers.settled()
  }

  rollBack(): void {
    this.#consumers.unacknowledged.putBack(this.#settled.map(({ taken }) => taken))
    this.#budget.add(-this.#reset())
  }

  /** This estimate counts only messages and acknowledgements. The commit checks the exact size. */
  #checkSize(moreBytes: number): void {
    const bytes = this.#messageBytes + moreBytes + acksSize(this.#acks)
    if (bytes > limits.frameBytesMax) throw tooLarge(`${limits.frameBytesMax} bytes`)
  }

  /** Starts an empty transaction. Returns how many bytes of the memory budget the previous transaction was using. */
  #reset(): number {
    const usedBytes = this.#messageBytes + this.#publishes * PUBLISH_OVERHEAD_BYTES
    this.#published = []
    this.#settled = []
    this.#deferred = []
    this.#messageBytes = 0
    this.#acks = 0
    return usedBytes
  }
}

function tooLarge(limit: string): AmqpError {
  return new AmqpError(406, `the transaction has more than ${limit}: commit more often`)
}
