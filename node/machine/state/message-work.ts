/**
 * Counts the work of releasing, expiring, dropping or moving the messages of a queue. Neighbors in the log are
 * handled as one range, while a message that is stored on its own takes many times as long. So does a job of a flow,
 * or one that holds a dedup id, since it has a row to update.
 *
 * A replica that was restored from a checkpoint has other range boundaries. So the count depends only on the sequence
 * of the messages, and a timer stops at the same message however they are grouped.
 */

import type { MessageRange } from '../backlog/order-key.ts'
import { FLOW_JOB_WORK, SEPARATE_MESSAGE_WORK, TIMER_WORK_MAX } from '../base/constants.ts'
import type { Queue, State } from './state.ts'

export class MessageWork {
  /** The work budget, as the number of messages that it covers if all of them can be handled in one batch. */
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
    // Charge every message the higher cost of a job only if the queue has many jobs, so a few do not slow the rest.
    const hasManyJobs = ((flowJobs?.size ?? 0) + (jobIds?.size ?? 0)) * FLOW_JOB_WORK > TIMER_WORK_MAX
    this.#stepCost = hasManyJobs ? FLOW_JOB_WORK : 1
    this.#separateSteps = rules.countsSeparateMessages && !hasManyJobs ? separateSteps : 1
    this.most = Math.ceil(budget / this.#stepCost)
  }

  /** The work that was done, in the unit of the budget. */
  get done(): number {
    return this.#steps * this.#stepCost
  }

  /** How many more messages fit the budget at the highest cost per message. 0 once the budget is used up. */
  get room(): number {
    const left = this.most - this.#steps
    return left <= 0 ? 0 : Math.max(1, Math.floor(left / this.#separateSteps))
  }

  /** Counts the first `count` messages of the range, and returns the range. */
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

  /** Charges for at least `steps` messages in all, and returns the work done. */
  atLeast(steps: number): number {
    this.#steps = Math.max(this.#steps, steps)
    return this.done
  }
}
