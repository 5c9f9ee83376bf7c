/**
 * Counts the work of a timer that releases, expires, drops or moves the messages of a queue. Neighbors in the log are
 * handled as one range, while a message that is stored on its own takes many times as long.
 *
 * A replica that was restored from a checkpoint has other range boundaries. So the count depends only on the sequence
 * of the messages, and a timer stops at the same message however they are grouped.
 */

import type { MessageRange } from '../backlog/order-key.ts'
import { FLOW_JOB_WORK, SEPARATE_MESSAGE_WORK, TIMER_WORK_MAX } from '../base/constants.ts'
import type { Queue, State } from './state.ts'

export class MessageWork {
  done = 0
  readonly #most: number
  readonly #separateCost: number
  /** The position in the log behind the last message that was counted, and that message's own expiry. */
  #index = -1
  #position = -1
  #expiresMs: number | undefined

  constructor(most: number, separateCost = 1) {
    this.#most = most
    this.#separateCost = separateCost
  }

  static ofTimer({ rules }: State, queue: Queue, most: number): MessageWork {
    // The jobs of flows have a cost of their own.
    return new MessageWork(most, rules.countsSeparateMessages && !hasManyJobs(queue) ? SEPARATE_MESSAGE_WORK : 1)
  }

  /** How many messages may be handled next, whatever they cost. 0 when the work is used up. */
  get room(): number {
    const left = this.#most - this.done
    return left <= 0 ? 0 : Math.max(1, Math.floor(left / this.#separateCost))
  }

  /** Counts the first `count` messages of the range, and returns the range. */
  add(range: MessageRange, count = range.count): MessageRange {
    const { index, position, metadata } = range
    const expiresMs = metadata?.expiresMs ?? Number.POSITIVE_INFINITY
    const followsLast = index === this.#index && position === this.#position && expiresMs === this.#expiresMs
    const separate = metadata?.key !== undefined || metadata?.isDead ? count : followsLast ? 0 : Math.min(1, count)
    this.done += count + separate * (this.#separateCost - 1)
    this.#expiresMs = expiresMs
    this.#index = index
    this.#position = position + count
    return range
  }
}

/**
 * Lets `handle` do as much as `most` units of work allow, and returns the work done. A job of a flow, or one that holds
 * a dedup id, costs more than a plain message, since it has a row to update.
 */
export function withJobCost(queue: Queue, most: number, handle: (count: number) => number): number {
  const cost = hasManyJobs(queue) ? FLOW_JOB_WORK : 1
  return cost * handle(Math.ceil(most / cost))
}

/** A few jobs, as in a shared dead-letter queue, must not slow the other messages down. */
function hasManyJobs({ flowJobs, jobIds }: Queue): boolean {
  return ((flowJobs?.size ?? 0) + (jobIds?.size ?? 0)) * FLOW_JOB_WORK > TIMER_WORK_MAX
}
