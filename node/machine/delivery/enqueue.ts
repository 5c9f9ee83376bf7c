/**
 * Appends messages to a queue when they are published, become due, are dead-lettered or are redriven. Their TTL starts
 * at that moment.
 */

import type { Overflow } from '../../../wire/model/queue-settings.ts'
import { freshMetadata, type MessageMetadata, withEnqueueTime, withTtl } from '../backlog/message-metadata.ts'
import { afterFirst, isAtFront, type MessageRange, partOf, withMetadata } from '../backlog/order-key.ts'
import { POP_GRACE_MS } from '../base/constants.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { recordIfFilled } from '../state/record-creation.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'
import { markDirty } from './dispatch.ts'
import { noteSuccessor, trackJobs } from './job-tracking.ts'
import { forgetFailures } from './results.ts'
import { clearKeyTtl } from './transient.ts'

/** Enqueues the messages. They expire after `ttlMs`, or after the queue's TTL if that is shorter. */
export function enqueue(
  context: ApplyContext,
  queue: Queue,
  range: MessageRange,
  ttlMs = Number.POSITIVE_INFINITY,
): void {
  const { state } = context
  if (queue.results !== undefined) forgetFailures(state, queue, range)
  const queueTtlMs = ttlOf(state, queue)
  const shortestMs = Math.min(ttlMs, queueTtlMs)
  if (shortestMs === Number.POSITIVE_INFINITY) {
    addToBacklog(state, queue, range)
  } else {
    const awaited = shortestMs < POP_GRACE_MS ? unservedPops(state, queue) : 0
    if (awaited > 0 && awaited < range.count) {
      for (const part of [partOf(range, 0, awaited), afterFirst(range, awaited)]) enqueue(context, queue, part, ttlMs)
      return
    }
    const startMs = state.timeMs + (awaited > 0 ? POP_GRACE_MS - shortestMs : 0)
    const metadata = timedMetadata(state, queue, startMs, range.metadata, ttlMs, queueTtlMs)
    addToBacklog(state, queue, withMetadata(range, metadata))
    state.timers.setNoLater(queue.expiry, queue.backlog.expiresMsOf(metadata))
    if (shortestMs === 0) {
      context.zeroTtlQueues ??= new Set()
      context.zeroTtlQueues.add(queue)
    }
  }
  afterEnqueue(context, queue, range.count)
}

function addToBacklog(state: State, queue: Queue, range: MessageRange): void {
  const { backlog } = queue
  trackJobs(state, queue, range, 'waiting')
  if (isAtFront(range)) backlog.prepend(range)
  else backlog.append(range)
}

/** The number of blocked Redis pops on the queue, minus its ready messages. It may be negative. */
function unservedPops({ blockedPops }: State, { name, isPaused, backlog }: Queue): number {
  return isPaused ? 0 : blockedPops.countOn(name) - backlog.ready
}

/**
 * Adds the times that determine a message's expiry to its metadata. For the queue's TTL, the enqueue time is stored
 * instead of a deadline, because that TTL may change.
 */
function timedMetadata(
  { rules }: State,
  { backlog }: Queue,
  timeMs: number,
  metadata: MessageMetadata | undefined,
  ttlMs: number,
  queueTtlMs: number,
): MessageMetadata | undefined {
  if (!rules.appliesTtlChanges) return withTtl(metadata, Math.min(ttlMs, queueTtlMs), timeMs)
  const own = ttlMs === Number.POSITIVE_INFINITY ? metadata : withTtl(metadata, ttlMs, timeMs + backlog.ownDowntimeMs)
  return queueTtlMs === Number.POSITIVE_INFINITY ? own : withEnqueueTime(own, timeMs + backlog.queueDowntimeMs)
}

export function afterEnqueue(context: ApplyContext, queue: Queue, count: number): void {
  const { state } = context
  queue.published += count
  recordIfFilled(state, queue, count)
  // A Redis list loses its TTL when it becomes empty, and a consumer of any protocol may have emptied it. So clear the
  // TTL if the queue was empty before these messages.
  if (queue.asKey !== undefined && queue.backlog.ready + queue.backlog.possiblePoison <= count)
    clearKeyTtl(state, queue)
  if (overflowOf(state, queue) === 'drop-oldest' && !context.overLimit.has(queue)) context.overLimit.set(queue, 1)
  markDirty(state, queue)
}

/** Holds delayed messages until they are due. Their TTL starts only when they are enqueued. */
export function postpone(
  state: State,
  queue: Queue,
  range: MessageRange,
  delayMs: number,
  ttlMs: number | undefined,
): void {
  const dueMs = state.timeMs + delayMs
  queue.backlog.postpone(withMetadata(range, pendingMetadata(range.metadata, ttlMs)), dueMs)
  trackJobs(state, queue, range, 'delayed', dueMs)
  state.timers.setNoLater(queue.release, dueMs)
}

/** Holds a flow's parent job until its children have ended. The parent's TTL starts only when it is enqueued. */
export function block(state: State, queue: Queue, range: MessageRange, ttlMs: number | undefined): void {
  queue.backlog.block(withMetadata(range, pendingMetadata(range.metadata, ttlMs)))
  trackJobs(state, queue, range, 'blocked')
}

/** Returns the metadata for delayed or scheduled messages. It stores their TTL, which starts when they are enqueued. */
export function pendingMetadata(
  metadata: MessageMetadata | undefined,
  ttlMs: number | undefined,
): MessageMetadata | undefined {
  return ttlMs === undefined ? metadata : { ...withTtl(metadata, ttlMs, 0), expiresMs: Number.POSITIVE_INFINITY }
}

/** Enqueues delayed or scheduled messages that are due, or a parent whose children have ended. */
export function enqueueDelayed(context: ApplyContext, queue: Queue, range: MessageRange): void {
  const { index, position, count, attempts } = range
  const { orderIndex, orderNumber } = context.nextOrderKey(count)
  const metadata = freshMetadata(range.metadata)
  enqueue(
    context,
    queue,
    { index, position, count, attempts, orderIndex, orderNumber, metadata },
    range.metadata?.ttlMs,
  )
  // A successor has a key, and messages with a key become due one at a time.
  noteSuccessor(context, queue, range)
}

/** Returns the queue's effective `overflow` setting. This runs for each publish, so it has a fast path. */
export function overflowOf(state: State, queue: Queue): Overflow | undefined {
  // The length limits of a stream group only bound how much it reads from its stream.
  if (queue.group !== undefined) return undefined
  if (state.overrides.size === 0) return queue.settingsWithPolicies.overflow
  const overflow = settingOf(state, queue, 'overflow')
  if (overflow !== undefined) return overflow
  // An operator's override of a length limit applies even if `overflow` is unset. The full queue then rejects
  // publishes.
  const { maxLength, maxBytes } = state.overrides.of(queue)
  return maxLength === undefined && maxBytes === undefined ? undefined : 'reject'
}

/** Returns the queue's TTL, or infinity. It runs for each publish, so it looks up overrides only if there are any. */
export function ttlOf(state: State, queue: Queue): number {
  const ttlMs = state.overrides.size === 0 ? queue.settingsWithPolicies.ttlMs : settingOf(state, queue, 'ttlMs')
  return ttlMs ?? Number.POSITIVE_INFINITY
}
