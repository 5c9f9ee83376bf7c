/** The records of why a message became a dead letter, as `message.deadLetters` has them. */

import type { DeadLetterNotice, DeathReason } from '../../wire/frames/deliver.ts'
import { childError, type FailedChild } from '../../wire/model/flow.ts'
import { defined } from '../base/options.ts'

/**
 * Records that a message was dead-lettered from one queue for one reason. If that has happened several times, `count`
 * says how often, and the other fields describe the last time.
 */
export interface DeadLetter {
  /** The queue that the message left. */
  readonly queue: string
  /**
   * - `rejected`: a consumer rejected the message.
   * - `failed`: it reached the queue's `maxAttempts`, or its `child` in a flow did not complete.
   * - `expired`: its time to live ended.
   * - `length`: the queue was over its length limit.
   */
  readonly reason: DeathReason
  /** How often the source queue had delivered the message. */
  readonly attempts: number
  /** How often the message was dead-lettered from that queue for this reason. */
  readonly count: number
  /** When the message was dead-lettered. */
  readonly timestamp: Date
  /** The text of the last error, if a handler gave one. */
  readonly error?: string
  /** The name of the handler's error, such as `TypeError`. */
  readonly errorName?: string
  /** The stack trace of the handler's error, up to 4,096 characters. */
  readonly errorStack?: string
  /** Set if the message is a parent job in a flow: the child job whose failure made the parent fail. */
  readonly child?: { readonly id: string; readonly queue: string }
  /** The job of the flow that failed first. Set only if that job is a descendant of `child`. */
  readonly descendant?: { readonly id: string; readonly queue: string }
}

export function deadLettersOf(deaths: readonly DeadLetterNotice[] | undefined, idPrefix: string): DeadLetter[] {
  return (deaths ?? []).map(({ queue, reason, attempts, count, wallMs, error, errorName, errorStack, child }) => {
    const record = {
      queue,
      reason,
      attempts,
      count,
      timestamp: new Date(wallMs),
      ...defined({ error, errorName, errorStack }),
    }
    if (child === undefined) return record
    const named = (job: FailedChild) => ({ id: `${idPrefix}${job.session}-${job.sequence}`, queue: job.queue })
    const descendant = child.cause && named(child.cause)
    return { ...record, ...childError(child, idPrefix), child: named(child), ...defined({ descendant }) }
  })
}
