/**
 * Counts the work of releasing, expiring, dropping or moving a queue's messages. Messages that are adjacent in the log
 * are cheap, because they are handled as one range. An isolated message takes many times as long. A job of a flow or
 * with a dedup id is expensive too, since a table row must be updated.
 *
 * The count must not depend on how messages are actually grouped into ranges, because a replica that was restored from
 * a checkpoint groups them differently. So it depends only on the sequence of the messages, and a timer stops at the
 * same message on all replicas.
 */

import type { MessageRange } from '../backlog/order-key.ts'
import { FLOW_JOB_WORK, SEPARATE_MESSAGE_WORK, TIMER_WORK_MAX } from '../base/constants.ts'
import type { Queue, State } from './state.ts'

export class MessageWork {
  /** How many messages the work budget covers at best, that is, if they are all adjacent in the log. */
  readonly most: number
  #steps = 0
  readonly #stepCost: number
  readonly #separateSteps: number
  /** The log position after the last counted message, and that message's expiry, to detect adjacent messages. */
  #index = -1
  #position = -1
  #expiresMs: number | undefined

  constructor(
    { rules }: State,
    { flowJobs, jobIds }: Partial<Queue>,
    budget: number,
    separateSteps = SEPARATE_MESSAGE_WORK,
  ) {
    // Jobs of flows and jobs with dedup ids take more work than plain messages. If the queue has many such jobs, all
    // its messages are charged the higher cost. A few jobs are ignored, so that they do not slow down the queue.
    const hasManyJobs = ((flowJobs?.size ?? 0) + (jobIds?.size ?? 0)) * FLOW_JOB_WORK > TIMER_WORK_MAX
    this.#stepCost = hasManyJobs ? FLOW_JOB_WORK : 1
    this.#separateSteps = rules.countsSeparateMessages && !hasManyJobs ? separateSteps : 1
    this.most = Math.ceil(budget / this.#stepCost)
  }

  /** The work units used so far. */
  get done(): number {
    return this.#steps * this.#stepCost
  }

  /** How many more messages fit the budget at the highest cost per message. 0 once the budget is used up. */
  get room(): number {
    const left = this.most - this.#steps
    return left <= 0 ? 0 : Math.max(1, Math.floor(left / this.#separateSteps))
  }

  /** Charges the work for the first `count` messages of the range. Returns `range` unchanged. */
  add(range: MessageRange, count = range.count): MessageRange {
    const { index, position, metadata } = range
    const expiresMs = metadata?.expiresMs ?? Number.POSITIVE_INFINITY
    const followsLast = index === this.#index && position === this.#position && expiresMs === this.#expiresMs
    const separate = metadata?.key !== undefined || metadata?.isDead ? count : followsLast ? 0 : Math.min(1, count)
    this.#steps += count + separate * (this.#separateSteps - 1)
    this.#expiresMs = expiresMs
    this.#index = index
    this.#position = position + count
    return range
  }

  /** Raises the counted work to at least the cost of `steps` messages, and returns the total work done. */
  atLeast(steps: number): number {
    this.#steps = Math.max(this.#steps, steps)
    return this.done
  }
}
