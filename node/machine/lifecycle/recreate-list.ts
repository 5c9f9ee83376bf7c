/**
 * A list that a Redis push has created is deleted when it is empty. A redrive of its dead letters creates the list
 * again, as a push would.
 */

import type { MessageRange } from '../backlog/order-key.ts'
import { clusterLimit } from '../base/cluster-limits.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { quotaRejection } from '../state/quotas.ts'
import type { Queue } from '../state/state.ts'
import { applySettings } from './apply-settings.ts'
import { createQueue } from './queues.ts'

/**
 * Creates the Redis list that a dead letter came from. Call it if that queue is missing. Returns undefined if the queue
 * was not created by a push, or if a limit or the user's quota prevents its creation.
 */
export function recreateList(context: ApplyContext, letter: MessageRange | undefined, user: string): Queue | undefined {
  const { state } = context
  const record = letter?.metadata?.deaths[0]
  if (record?.pushedAt === undefined || state.streams.has(record.queue) || context.spareIds <= 0) return undefined
  if (state.queues.size >= clusterLimit(state, 'queues') || quotaRejection(state, user, 'queues') !== undefined)
    return undefined
  const queue = createQueue(context, record.queue, true, undefined, user, context.takeSpareId())
  queue.isTransient = true
  queue.pushedAt = record.pushedAt
  applySettings(context, queue)
  return queue
}
