/**
 * The setting `ttlMs` of a queue. It applies to the messages that are in the queue, and a change rewrites none of them:
 * the backlog computes their expiry from the setting and from the time at which each was enqueued.
 *
 * Messages that are enqueued while the queue has no TTL store no such time. Their age counts from when the TTL was set.
 */

import type { Queue, State } from '../state/state.ts'
import { watchExpiry } from './dispatch.ts'
import { ttlOf } from './enqueue.ts'

/**
 * Passes the queue's current `ttlMs` to its backlog, so that it also applies to the messages already there. Call it
 * when the settings of the queue may have changed.
 */
export function applyTtl(state: State, queue: Queue): void {
  if (!state.rules.appliesTtlChanges) return
  const hasTtl = ttlOf(state, queue) !== Number.POSITIVE_INFINITY
  const nowMs = state.timeMs + queue.backlog.queueDowntimeMs
  queue.ttlSinceMs = hasTtl ? Math.min(queue.ttlSinceMs, nowMs) : Number.POSITIVE_INFINITY
  restoreTtl(state, queue)
  watchExpiry(state, queue)
}

/** For a queue that is restored from a checkpoint. Unlike `applyTtl`, it changes only the backlog's TTL. */
export function restoreTtl(state: State, queue: Queue): void {
  const sinceMs = queue.ttlSinceMs
  queue.backlog.setTtl(sinceMs === Number.POSITIVE_INFINITY ? undefined : { ttlMs: ttlOf(state, queue), sinceMs })
}
