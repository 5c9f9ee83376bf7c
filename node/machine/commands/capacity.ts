/** Tracks the remaining capacity of queues and streams while the messages of a transaction are validated. */
import type { ReadDeliveryAck } from '../../../wire/frames/transaction-acks.ts'
import { limits } from '../../../wire/limits.ts'
import { roundedSize } from '../backlog/message-metadata.ts'
import { type Ahead, findFull, mayReject } from '../delivery/overflow.ts'
import { tooManyDelayed } from '../delivery/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { quotaRejection } from '../state/quotas.ts'
import { type Queue, queuedCopies, type Route, type Session } from '../state/state.ts'

export class Capacity {
  readonly #step: ApplyContext
  /** For each queue, the number of messages that the transaction adds, minus the number that it acknowledges. */
  readonly #copies = new Map<Queue, number>()
  #allCopies = 0
  #delayedRanges = 0
  /** For each queue, the number and size of the transaction's undelayed messages, which count toward length limits. */
  readonly #ahead = new Map<Queue, Ahead>()

  constructor(context: ApplyContext, session: Session, acks: readonly ReadDeliveryAck[]) {
    this.#step = context
    for (const { consumer } of acks) this.#add(session.consumers.get(consumer)!.queue, -1)
  }

  reserve({ queues, streams }: Route, bytes: number, joinsLater: boolean): Rejection | undefined {
    const { state } = this.#step
    if (!joinsLater && mayReject(state, queues)) {
      const full = findFull(this.#step, queues, bytes, this.#ahead)
      if (full !== undefined) return full.rejection
    }
    for (const queue of queues) {
      this.#add(queue, 1)
      if (queue.length + this.#copies.get(queue)! > limits.queueMessagesMax) {
        return full(`the queue '${queue.name}'`, limits.queueMessagesMax)
      }
      if (joinsLater) continue
      const { messages, bytes: before } = this.#ahead.get(queue) ?? { messages: 0, bytes: 0 }
      this.#ahead.set(queue, { messages: messages + 1, bytes: before + roundedSize(bytes) })
    }
    if (joinsLater && streams !== undefined) {
      this.#delayedRanges += streams.length
      const excess = quotaRejection(state, state.usage.quotaOwner ?? '', 'delayedMessages', this.#delayedRanges)
      if (excess !== undefined) return excess
    }
    if (state.streamTotals.delayedRanges + this.#delayedRanges > limits.delayedBatchesMax) return tooManyDelayed
    const isFull = queuedCopies(state) + this.#allCopies > limits.queuedMessagesMax
    return isFull ? full('the queues', limits.queuedMessagesMax) : undefined
  }

  reserveInNewQueue(): Rejection | undefined {
    this.#allCopies++
    return this.reserve({ queues: [], cost: 0 }, 0, false)
  }

  /**
   * Credits a queue with the ready messages that the transaction removes from it, so that as many new ones fit. Call it
   * before any `reserve`, and once for each queue.
   */
  free(queue: Queue, messages: number, bytes: number): void {
    this.#add(queue, -messages)
    this.#ahead.set(queue, { messages: -messages, bytes: -bytes })
  }

  #add(queue: Queue, copies: number): void {
    this.#copies.set(queue, (this.#copies.get(queue) ?? 0) + copies)
    this.#allCopies += copies
  }
}

function full(which: string, most: number): Rejection {
  return { code: 'QueueFull', message: `${which} would hold more than ${most} messages` }
}
