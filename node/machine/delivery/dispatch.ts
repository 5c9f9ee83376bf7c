/**
 * Dispatches ready messages to the consumers that have credit, round robin (state/consumer-ring.ts). Dispatch is part
 * of applying an entry (docs/internals/ARCHITECTURE.md, idea 3), so a delivery needs no entry of its own.
 *
 * Nothing is dispatched to a consumer whose session is not attached. Nor does a queue dispatch while a requeue is
 * pending, since the requeued messages come first.
 */

import {
  type DeadLetterRecord,
  isPossiblePoison,
  type MessageMetadata,
  type StreamLocation,
  withSqsReceive,
} from '../backlog/message-metadata.ts'
import { type MessageRange, withMetadata } from '../backlog/order-key.ts'
import {
  hasRetry,
  hasUnordered,
  isRetryNext,
  takeFollowing,
  takeForSqsReceive,
  takeRetry,
} from '../backlog/sqs-order.ts'
import { ATTEMPTS_MAX } from '../base/constants.ts'
import { trackDeliveries } from '../flows/tracking.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { advanceRing, joinRing, leaveRing, nextInRing, ringMembers } from '../state/consumer-ring.ts'
import { countDelivered, rateCapacityOf, setThrottleTimer } from '../state/dispatch-policy.ts'
import type { Attachment, Effect } from '../state/effect.ts'
import {
  type Channel,
  type Consumer,
  currentAttachment,
  type Queue,
  type Session,
  type State,
  settingOf,
} from '../state/state.ts'
import { detach, hasUnorderedReceives, receivedRows } from './detached.ts'
import { idleListKeptMs } from './transient.ts'

export type Deliver = Extract<Effect, { type: 'deliver' }>

/** Schedules a dispatch from the queue for the end of the entry, if a consumer can take messages. */
export function markDirty(state: State, queue: Queue): void {
  state.onReady?.(queue.name)
  if (queue.isDirty || (queue.reserved === undefined && nextInRing(queue) === undefined)) return
  queue.isDirty = true
  state.dirtyQueues.push(queue)
}

/**
 * Sets the queue's timer to the next message expiry. Also call it after removing messages. Messages with similar but
 * unequal TTLs share a list, so a list's new first message may expire sooner than the removed message.
 */
export function watchExpiry({ rules, timers, timeMs }: State, { backlog, expiry }: Queue): void {
  if (rules.appliesTtlChanges) timers.setNoLater(expiry, Math.max(backlog.expiresMs, timeMs))
}

/**
 * Call it after removing undelivered messages from a queue. It updates the queue's timers. It also schedules a
 * dispatch, because dispatch may have been waiting for expired messages to be removed.
 */
export function watchRemoval(state: State, queue: Queue): void {
  if (!state.rules.appliesTtlChanges) return
  watchExpiry(state, queue)
  markDirty(state, queue)
  if (queue.isTransient && queue.consumers.size === 0 && settingOf(state, queue, 'expiresMs') === undefined) {
    state.timers.setNoLater(queue.idleExpiry, state.timeMs + idleListKeptMs(queue))
  }
}

/**
 * Whether the queue has expired messages, which must be removed before any other message leaves. If the expiry timer is
 * stopped, no message expires.
 */
export function hasExpired({ rules, timeMs }: State, { backlog, expiry }: Queue): boolean {
  return expiry.slot >= 0 && rules.appliesTtlChanges && backlog.expiresMs <= timeMs
}

/** Adds the consumer to its queue's round robin (ring) if it may get more messages, and schedules a dispatch. */
export function grantCredit(state: State, consumer: Consumer): void {
  const { queue } = consumer
  if (queue.reserved !== undefined && queue.policy?.singleActive !== true)
    cancelReservation(state, queue.reserved, consumer)
  if (consumer.next !== undefined || queue.deleted || !hasCredit(consumer)) return
  if (currentAttachment(consumer.session) === undefined) return
  joinRing(consumer)
  markDirty(state, queue)
}

/**
 * Frees the consumer `reserved`, which gets no messages while it finishes its deliveries to take a possible poison
 * message. That wait is needless if another `consumer` is idle and can take the message now.
 */
function cancelReservation(state: State, reserved: Consumer, consumer: Consumer): void {
  if (reserved.open.size === 0 || consumer.open.size > 0) return
  if (!hasCredit(consumer) || currentAttachment(consumer.session) === undefined) return
  consumer.queue.reserved = undefined
  grantCredit(state, reserved)
  markDirty(state, consumer.queue)
}

/** Whether the consumer may get a message now, if its session is attached. */
export function hasCredit(consumer: Consumer): boolean {
  const { ended, served, open, queue } = consumer
  if (ended || served || consumer.isSuspended || creditOf(consumer) <= 0 || queue.reserved === consumer) return false
  // A consumer that holds a possible poison message gets no other message.
  return open.size !== 1 || !isPossiblePoison(open.metadataAt(open.startRow))
}

function creditOf({ open, window, channel }: Consumer): number {
  const own = window - open.size
  return channel === undefined ? own : Math.min(own, channel.capacity)
}

function isBlocked({ channel }: Consumer): boolean {
  return channel !== undefined && channel.capacity <= 0
}

/**
 * Removes an AMQP channel's consumers from the round robins of their queues when the channel has reached its shared
 * prefetch limit, and adds them again when it has room.
 */
export function updateChannelRings(state: State, channel: Channel): void {
  const isFull = channel.capacity <= 0
  if (isFull === channel.isFull) return
  channel.isFull = isFull
  const all = [...channel.consumers.values()]
  state.workUnits += all.length
  if (isFull) {
    for (const consumer of all) leaveRing(consumer)
    return
  }
  const next = Math.max(
    0,
    all.findIndex(({ id }) => id > channel.last),
  )
  for (const consumer of [...all.slice(next), ...all.slice(0, next)]) {
    grantCredit(state, consumer)
    // A consumer that is reserved for a possible poison message stays out of the round robin. Its channel has room
    // again, so schedule a dispatch explicitly.
    if (consumer.queue.reserved === consumer) markDirty(state, consumer.queue)
  }
}

/**
 * Takes away the consumer's special role in its queue, so that another consumer can get it. The roles are being the
 * single active consumer, and being reserved for a possible poison message.
 */
export function releaseRole(state: State, consumer: Consumer): void {
  const { queue } = consumer
  const isReserved = queue.reserved === consumer
  if (isReserved) queue.reserved = undefined
  if (isReserved || queue.active === consumer) markDirty(state, queue)
}

/**
 * Returns a consumer that may get messages now. With `singleActive`, no other consumer is returned until the deliveries
 * of the active one have ended.
 */
export function nextConsumer(queue: Queue): Consumer | undefined {
  const { active, reserved, policy } = queue
  const next = nextInRing(queue)
  if (policy?.singleActive !== true || active === undefined) return next
  if (active.next !== undefined) return active
  const mustWait = isBlocked(active) && !active.isSuspended && currentAttachment(active.session) !== undefined
  const isGone = active.ended || (active.open.size === 0 && reserved !== active && !mustWait)
  return isGone ? next : undefined
}

/** In a queue with `singleActive`, makes the consumer the only one that gets messages, with a new fencing token. */
function activate(context: ApplyContext, consumer: Consumer): void {
  const { queue } = consumer
  if (queue.policy?.singleActive !== true || queue.active === consumer) return
  queue.active = consumer
  consumer.fence = context.index
}

/** The fencing token, which increases with each new active consumer. Undefined unless the queue has `singleActive`. */
function fenceOf({ queue, fence }: Consumer): number | undefined {
  return queue.policy?.singleActive === true && fence > 0 ? fence : undefined
}

/** Once no possible poison message is left, the consumer that was reserved for them may get other messages again. */
export function endReservation(state: State, queue: Queue): void {
  const { reserved } = queue
  queue.reserved = undefined
  if (reserved !== undefined) grantCredit(state, reserved)
}

/** Dispatches from the dirty queues in FIFO order. Whatever exceeds the entry's budget waits for the next entry. */
export function dispatch(context: ApplyContext): void {
  const { dirtyQueues } = context.state
  for (let queue = dirtyQueues.first; queue !== undefined; queue = dirtyQueues.first) {
    if (context.assignments <= 0) return
    context.assignments -= dispatchQueue(context, queue, context.assignments)
    if (isDispatchable(context.state, queue)) return
    queue.isDirty = false
    if (queue.group !== undefined) context.markDispatched(queue.group)
    dirtyQueues.shift()
  }
}

export function isDispatchable(state: State, queue: Queue): boolean {
  const { backlog, reserved } = queue
  const candidate = nextConsumer(queue)
  if ((candidate === undefined && reserved === undefined) || queue.deleted || queue.returning > 0) return false
  if (queue.isPaused) return false
  // Wait for the timers: messages whose retry delay is over must be requeued first, and expired ones removed.
  if (backlog.returnsMs <= state.timeMs || (queue.expiry.slot >= 0 && backlog.expiresMs <= state.timeMs)) return false
  const hasNext =
    backlog.hasNext ||
    (queue.sqsReceives !== undefined && (retryingReceive(queue) ?? unorderedReceive(state, queue)) !== undefined)
  if (candidate !== undefined && hasNext && rateCapacityOf(queue, state.timeMs) > 0) return true
  return backlog.possiblePoison > 0 && (reserved === undefined ? candidate !== undefined : isIdle(reserved))
}

/**
 * Returns a waiting SQS receive that can take a requeued message, although later messages with the same key are still
 * in flight. Returns undefined if there is no such receive or message.
 */
function retryingReceive({ sqsReceives, backlog, policy }: Queue): Consumer | undefined {
  return sqsReceives !== undefined && hasRetry(backlog) && policy?.singleActive !== true
    ? sqsReceives.retrying.first
    : undefined
}

/**
 * Returns a waiting SQS receive that ignores the order of keys, and so may get a message whose key already has one in
 * flight. It is used when no other message can be delivered.
 */
function unorderedReceive(state: State, queue: Queue): Consumer | undefined {
  const receive = queue.sqsReceives?.unordered.first
  return receive !== undefined && hasUnorderedReceives(state, queue) && hasUnordered(queue.backlog)
    ? receive
    : undefined
}

/** Removes up to `most` ready messages from the backlog for this consumer. SQS receives have their own order. */
function takeFor(state: State, { isSqsReceive, batchesKeys, queue }: Consumer, most: number): MessageRange {
  if (!isSqsReceive) return queue.backlog.take(most, state.timeMs)
  return takeForSqsReceive(queue.backlog, most, state.timeMs, !batchesKeys && hasUnorderedReceives(state, queue))
}

/** Whether the consumer has no deliveries and its channel has room, so that it can get a possible poison message. */
function isIdle(consumer: Consumer): boolean {
  return consumer.open.size === 0 && !isBlocked(consumer)
}

/**
 * Returns a consumer without unacked deliveries, for a possible poison message. If all are busy, the next consumer is
 * reserved: it gets nothing more until it has settled its deliveries. So the message cannot starve.
 */
function idleConsumer(queue: Queue): Consumer | undefined {
  const { reserved, policy } = queue
  let consumer = reserved ?? nextConsumer(queue)
  const hasChoice = reserved === undefined && consumer !== undefined && policy?.singleActive !== true
  if (hasChoice && consumer!.open.size > 0) {
    for (const candidate of ringMembers(queue)) {
      if (candidate.open.size > 0) continue
      consumer = candidate
      break
    }
  }
  if (consumer === undefined) return undefined
  const isFree = isIdle(consumer)
  queue.reserved = isFree ? undefined : consumer
  leaveRing(consumer)
  return isFree ? consumer : undefined
}

/** The deliveries to one consumer for a `deliver` effect, with one array element for each message. */
export interface Batch {
  readonly consumer: Consumer
  readonly firstDelivery: number
  readonly indexes: number[]
  readonly positions: number[]
  readonly attempts: number[]
  /** Where and why each message was dead-lettered. Unset for the messages that never were dead letters. */
  readonly deaths: (readonly DeadLetterRecord[])[]
  /** True for the messages that came from another queue. The array has holes for the others. */
  readonly transferred: true[]
  neverFailed?: true[]
  /** Where the messages are in the stream, if the queue is a stream group. */
  locations: StreamLocation[] | undefined
}

export function emptyBatch(consumer: Consumer, firstDelivery: number): Batch {
  return {
    consumer,
    firstDelivery,
    indexes: [],
    positions: [],
    attempts: [],
    deaths: [],
    transferred: [],
    locations: undefined,
  }
}

interface Counts {
  delivered: number
  redelivered: number
}

/** Dispatches the ready messages of one queue. Returns how much of `budget` was used. */
function dispatchQueue(context: ApplyContext, queue: Queue, budget: number): number {
  const { state } = context
  if (!isDispatchable(state, queue)) return 0
  const { backlog } = queue
  const batches = new Map<Consumer, Batch>()
  const counts = { delivered: 0, redelivered: 0 }
  let used = 0
  while (used < budget && backlog.possiblePoison > 0 && !hasExpired(state, queue)) {
    const consumer = idleConsumer(queue)
    if (consumer === undefined) break
    activate(context, consumer)
    const alone = batchFor(state, consumer, batches)
    used += alone === undefined ? 1 : deliver(state, alone, backlog.takePossiblePoison(), counts)
  }
  let batch: Batch | undefined
  let filling: Map<Session, Consumer> | undefined
  let capacity = rateCapacityOf(queue, state.timeMs)
  const mayExpire = queue.expiry.slot >= 0
  while (used < budget && capacity > 0 && !(mayExpire && hasExpired(state, queue))) {
    const retrying = retryingReceive(queue)
    const isRetry = retrying !== undefined && isRetryNext(backlog)
    const isInTurn = !isRetry && backlog.hasNext
    const next = isInTurn ? nextConsumer(queue) : isRetry ? retrying : unorderedReceive(state, queue)
    if (next === undefined) break
    let consumer = next
    if (next.reportsStarts && next.next !== next && state.rules.fillsSubscriptionsInOrder) {
      filling ??= new Map()
      consumer = subscriptionToFill(filling, next)
    }
    if (batch?.consumer !== consumer) batch = batchFor(state, consumer, batches)
    if (batch === undefined) {
      leaveRing(consumer)
      used++
      continue
    }
    activate(context, consumer)
    // Several consumers take turns message by message. A sole consumer gets as many as it has credit for.
    const isAlone = consumer.next === consumer || queue.active === consumer
    let most = isAlone && retrying === undefined ? Math.min(budget - used, creditOf(consumer), capacity) : 1
    do {
      const range = isRetry ? takeRetry(backlog, state.timeMs) : takeFor(state, consumer, most)
      let delivered = deliver(state, batch, range, counts)
      if (consumer.batchesKeys) {
        delivered += deliverFollowing(
          state,
          batch,
          range,
          Math.min(budget - used, capacity) - delivered,
          counts,
          isRetry,
        )
      }
      countDelivered(state, queue, delivered)
      used += delivered
      capacity -= delivered
      most -= delivered
    } while (most > 0 && backlog.hasNext && !(mayExpire && hasExpired(state, queue)))
    if (consumer.open.size >= consumer.window) leaveRing(consumer)
    // Pass the turn to the next consumer. If this one or its channel has become full, it has left the ring already.
    if (isInTurn) advanceRing(next)
  }
  count(state, queue, counts)
  queue.jobIds?.trackDeliveries(batches.values())
  if (queue.flowJobs !== undefined) trackDeliveries(state, queue, batches.values())
  if (mayExpire) watchExpiry(state, queue)
  if (queue.policy !== undefined) setThrottleTimer(state, queue)
  for (const made of batches.values()) {
    made.consumer.session.open += made.indexes.length
    context.effects.push(deliverEffect(currentAttachment(made.consumer.session)!, made))
    if (made.consumer.wait !== undefined) serve(context, made.consumer, made.indexes.length)
  }
  return used
}

/**
 * A client passes the messages of all its subscriptions on a queue to the same handlers. So one subscription takes the
 * turns of the session's others until it has no credit. Their batches then follow each other in the order of the queue.
 */
function subscriptionToFill(filling: Map<Session, Consumer>, inTurn: Consumer): Consumer {
  const current = filling.get(inTurn.session)
  if (current?.next !== undefined) return current
  filling.set(inTurn.session, inTurn)
  return inTurn
}

/**
 * For an SQS receive with `batchesKeys`: delivers the next messages with the key of `first`, at most `most`. Returns
 * their number.
 */
function deliverFollowing(
  state: State,
  batch: Batch,
  first: MessageRange,
  most: number,
  counts: Counts,
  isRetry: boolean,
): number {
  const { consumer } = batch
  let delivered = 0
  while (delivered < most && creditOf(consumer) > 0 && !hasExpired(state, consumer.queue)) {
    const range = takeFollowing(consumer.queue.backlog, first, state.timeMs, isRetry)
    if (range === undefined) break
    delivered += deliver(state, batch, range, counts)
  }
  return delivered
}

/**
 * Completes a receive call that has got its batch: it gets no more messages, and its client is told their number. The
 * deliveries of an SQS receive are then detached from the session.
 */
function serve(context: ApplyContext, consumer: Consumer, count: number): void {
  consumer.served = true
  leaveRing(consumer)
  context.state.waits.stop(consumer.wait!)
  const received = { type: 'received', to: currentAttachment(consumer.session)!, consumer: consumer.id, count } as const
  context.effects.push(consumer.isSqsReceive ? { taken: receivedRows(consumer), ...received } : received)
  if (!consumer.isSqsReceive) return
  detach(context.state, consumer)
  const { open, queue } = consumer
  if (queue.group !== undefined && open.metadataAt(open.endRow - 1)!.movedBackAt > 0) {
    context.retryingGroups ??= new Set()
    context.retryingGroups.add(queue.group)
  }
}

/** Returns undefined if the consumer's session is no longer attached. */
function batchFor(state: State, consumer: Consumer, batches: Map<Consumer, Batch>): Batch | undefined {
  const known = batches.get(consumer)
  if (known !== undefined) return known
  if (currentAttachment(consumer.session) === undefined) return undefined
  const batch = emptyBatch(consumer, consumer.nextDelivery)
  batches.set(consumer, batch)
  state.timers.setNoLater(consumer.visibility, state.timeMs + consumer.visibilityTimeoutMs)
  return batch
}

function deliver(state: State, batch: Batch, range: MessageRange, counts: Counts): number {
  const { consumer, indexes, positions, attempts } = batch
  const { index, position, count, metadata } = range
  const attempt = Math.min(range.attempts + 1, ATTEMPTS_MAX)
  const startMs = state.rules.storesDeliveryTimes ? state.timeMs : 0
  const held = consumer.isSqsReceive ? withMetadata(range, withSqsReceive(metadata, state.wallMs)) : range
  consumer.open.add(consumer.nextDelivery, held, attempt, state.timeMs + consumer.visibilityTimeoutMs, startMs)
  consumer.nextDelivery += count
  if (metadata !== undefined) describeRows(batch, metadata, count)
  if (range.attempts > 0 && !metadata?.failures) {
    batch.neverFailed ??= []
    for (let i = 0; i < count; i++) batch.neverFailed[indexes.length + i] = true
  }
  for (let i = 0; i < count; i++) {
    indexes.push(index)
    positions.push(position + i)
    attempts.push(attempt)
  }
  if (consumer.channel !== undefined) useCapacity(state, consumer.channel, consumer, count)
  counts.delivered += count
  if (range.attempts > 0) counts.redelivered += count
  return count
}

/** Adds optional details of the next `count` messages. The arrays have no items for ordinary messages. */
export function describeRows(batch: Batch, metadata: MessageMetadata, count: number): void {
  const { indexes, deaths, transferred } = batch
  const { location } = metadata
  if (location !== undefined && location.stream === batch.consumer.queue.group?.stream.id) {
    batch.locations ??= []
    for (let i = 0; i < count; i++) batch.locations[indexes.length + i] = location
  }
  for (let i = 0; i < count && metadata.deaths.length > 0; i++) deaths[indexes.length + i] = metadata.deaths
  for (let i = 0; i < count && metadata.transfer !== undefined; i++) transferred[indexes.length + i] = true
}

function useCapacity(state: State, channel: Channel, consumer: Consumer, count: number): void {
  channel.open += count
  channel.last = consumer.id
  if (channel.capacity > 0) return
  channel.isFull = true
  state.workUnits += channel.consumers.size
  for (const each of channel.consumers.values()) leaveRing(each)
}

function count(state: State, queue: Queue, { delivered, redelivered }: Counts): void {
  queue.unsettled += delivered
  queue.delivered += delivered
  queue.redelivered += redelivered
  state.totals.delivered += delivered
  state.totals.redelivered += redelivered
}

export function deliverEffect(to: Attachment, batch: Batch): Deliver {
  const { consumer, firstDelivery, indexes, positions, attempts, deaths, transferred, neverFailed, locations } = batch
  const fence = fenceOf(consumer)
  return {
    type: 'deliver',
    to,
    consumer: consumer.id,
    firstDelivery,
    indexes,
    positions,
    attempts,
    ...(deaths.length > 0 && { deaths }),
    ...(transferred.length > 0 && { transferred }),
    ...(neverFailed && { neverFailed }),
    ...(locations && { locations }),
    ...(fence && { fence }),
    ...(consumer.reportsStarts && { subscriptionQueue: consumer.queue.name }),
  }
}
