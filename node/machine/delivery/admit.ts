/** Stores published messages in their queues and streams, or says why they are rejected. */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import type { CommonAttributes } from '../../../wire/message/attributes.ts'
import { destinedExchange } from '../../../wire/model/destination.ts'
import {
  type MessageMetadata,
  roundedSize,
  withDestination,
  withMaxAttempts,
  withSize,
  withUsage,
} from '../backlog/message-metadata.ts'
import { type MessageRange, withMetadata } from '../backlog/order-key.ts'
import { messagePosition, positionMessage } from '../entry/entry.ts'
import { isBlocked } from '../flows/tracking.ts'
import { rememberedOf, type StoredDestination, storedDestinationOf } from '../routing/dead-letters.ts'
import { isStored, type Recipients } from '../routing/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { orderedIn } from '../state/priorities.ts'
import { quotaRejection, roomInQuota } from '../state/quotas.ts'
import { addSizes, countSizes } from '../state/size-estimate.ts'
import { type Queue, queuedCopies, type Route, type State } from '../state/state.ts'
import { hasDiskQuota, rangesByUsage, usageInQueue, withCustomer } from '../state/usage/quota-owners.ts'
import { makeDeadLetters } from './dead-letters.ts'
import { schedule, scheduleRejection } from './deliver-at.ts'
import { afterEnqueue, block, enqueue, overflowOf, postpone, ttlOf } from './enqueue.ts'
import type { FanOutBuffer, QueueWriter } from './fan-out-buffer.ts'
import { countsBytes, findFull, rangesBySize } from './overflow.ts'
import { capacityInStreams, type DueTime, storeInStreams, tooManyDelayed } from './streams.ts'
import { keepListsForSender } from './transient.ts'

/** How many more messages can go to all of these queues under the cluster's fixed limits. Ignores `maxLength`. */
export function capacityIn(state: State, queues: readonly Queue[]): number {
  if (queues.length === 0) return limits.frameMessagesMax
  let capacity = Math.floor((limits.queuedMessagesMax - queuedCopies(state)) / queues.length)
  for (const queue of queues) capacity = Math.min(capacity, limits.queueMessagesMax - queue.length)
  // The capacity may be negative, since dead letters are never rejected and can push a queue beyond its limit.
  return Math.max(0, capacity)
}

/**
 * How many more messages with these attributes all queues and streams of a route can take. Streams limit only delayed
 * messages.
 */
export function capacityOn(state: State, { queues, streams }: Recipients, attributes?: CommonAttributes): number {
  const capacity = capacityIn(state, queues)
  if (streams === undefined || !isLater(state, attributes)) return capacity
  const inQuota = Math.floor(roomInQuota(state, state.usage.quotaOwner ?? '', 'delayedMessages') / streams.length)
  return Math.min(capacity, inQuota, capacityInStreams(state, streams))
}

/** Returns why a routed message is rejected, or undefined. It does not check the length limits of the queues. */
export function rejectionOf(
  state: State,
  route: Route,
  topic: string,
  attributes: CommonAttributes | undefined,
): Rejection | undefined {
  const invalid = attributes && scheduleRejection(state, attributes)
  if (invalid !== undefined || isStored(route)) return invalid
  return attributes?.requireQueue ? { code: 'Unroutable', message: unroutable(topic) } : undefined
}

function unroutable(destination: string): string {
  const target = destinedExchange(destination)
  if (target === undefined) return `no queue is bound to '${destination}'`
  return `no queue gets messages with the key '${target.keys[0]}' from the exchange '${target.exchange}'`
}

/** Builds the rejection for a publish that exceeds a limit on the number of messages. */
export function rejectionWhenFull(state: State, { queues, streams }: Recipients): Rejection {
  if (streams !== undefined && capacityIn(state, queues) > 0)
    return quotaRejection(state, state.usage.quotaOwner ?? '', 'delayedMessages', streams.length) ?? tooManyDelayed
  const full = queues.find((queue) => queue.length >= limits.queueMessagesMax)
  const which =
    full === undefined
      ? `the queues hold ${limits.queuedMessagesMax}`
      : `the queue '${full.name}' holds ${limits.queueMessagesMax}`
  return { code: 'QueueFull', message: `${which} messages already` }
}

/**
 * Stores a range of messages in all its queues and streams in the same entry, so either all of them get it, or none.
 * The messages must have the same key and the same priority. Returns the number of stored ranges, summed over all
 * recipients. With a `buffer`, the queues get the messages when it is flushed, and their ranges are not counted.
 */
export function store(
  context: ApplyContext,
  recipients: Recipients,
  published: PublishFrame,
  first: number,
  count: number,
  attributes: CommonAttributes | undefined,
  buffer?: FanOutBuffer,
): number {
  const { state } = context
  const { queues, streams } = recipients
  countPublished(state, queues, count, isStored(recipients))
  state.recorder?.published(published, first, count, messagePosition(context.frame, first), recipients)
  keepListsForSender(state, queues)
  let ranges =
    streams === undefined
      ? 0
      : storeInStreams(context, streams, published, first, count, dueOf(state, attributes), attributes)
  if (queues.length === 0) return ranges
  const write = queueWriter(context, published, first, count, attributes, !countsBytes(state, queues[0]!))
  if (buffer !== undefined) buffer.add(queues, write)
  else for (const queue of queues) ranges += write(queue)
  return ranges
}

/** Returns a function that stores the messages in one queue. The queues share the messages' metadata where they can. */
function queueWriter(
  context: ApplyContext,
  published: PublishFrame,
  first: number,
  count: number,
  attributes: CommonAttributes | undefined,
  estimatesSizes: boolean,
): QueueWriter {
  const { state } = context
  const plain = publishedRange(context, published, first, count)
  const known: { [M in StoredDestination]?: readonly Part[] } = {}
  let plainBySize: readonly MessageRange[] | undefined
  let ranges = 0
  const bytes = estimatesSizes && state.rules.estimatesSizes ? published.size(first, count) : undefined
  const countsUsage = hasDiskQuota(state, state.usage.quotaOwner)
  const storeAll = (queue: Queue, all: Iterable<MessageRange>) => {
    for (const range of countsUsage ? withUsages(state, published, all) : all) {
      storeRange(context, queue, range, attributes)
      ranges++
    }
  }
  return (queue) => {
    const stored = storedDestinationOf(state, queue)
    const isSized = countsBytes(state, queue)
    ranges = 0
    if (queue.settings.maxPriority === undefined && stored === 'nothing') {
      if (isSized) plainBySize ??= [...rangesBySize(published, first, plain)]
      storeAll(queue, isSized ? plainBySize! : [plain])
    } else {
      known[stored] ??= partsOf(published, first, count, stored)
      for (const part of known[stored]) {
        const position = plain.position + part.first - first
        const range = { ...plain, position, count: part.count, metadata: metadataIn(state, queue, published, part) }
        storeAll(queue, isSized ? rangesBySize(published, part.first, range) : [range])
      }
    }
    if (bytes !== undefined) addSizes(queue, count, bytes)
    return ranges
  }
}

function* withUsages(state: State, published: PublishFrame, ranges: Iterable<MessageRange>): Iterable<MessageRange> {
  for (const range of ranges) yield* rangesByUsage(state, published, positionMessage(range.position), range)
}

/**
 * Returns how many messages the caller may pass to one call of `store`. If the queues must store each message
 * separately, the log entry's routing budget limits the number. Delayed messages are also limited by the streams'
 * capacity. That is a worst-case estimate, so a later call may accept more.
 */
export function storeMax(
  context: ApplyContext,
  { queues, streams }: Recipients,
  attributes?: CommonAttributes,
): number {
  const { state } = context
  const isLimited = streams !== undefined && isLater(state, attributes)
  const most = (isLimited && capacityInStreams(state, streams)) || limits.frameMessagesMax
  if (!state.rules.countsSplitRanges || queues.length === 0) return most
  return maySplit(state, queues) ? Math.min(most, Math.max(1, Math.floor(context.routing / queues.length))) : most
}

/** Whether the queues may have to store the published messages one by one, to record their sizes or headers. */
export function maySplit(state: State, [queue]: readonly Queue[]): boolean {
  if (queue === undefined) return false
  return countsBytes(state, queue) || state.exchanges.useHeaders || hasDiskQuota(state, state.usage.quotaOwner)
}

/**
 * Consecutive messages of a frame that share their original destination (`sent`). A queue stores that destination so
 * that it can republish the messages as dead letters.
 */
interface Part {
  readonly first: number
  readonly count: number
  readonly sent: string | undefined
}

function partsOf(published: PublishFrame, first: number, count: number, stored: StoredDestination): Part[] {
  // These messages share one destination, so they form a single part. But if the queue also stores their headers for
  // republishing dead letters, the stored value may differ from message to message.
  if (stored !== 'headers') return [{ first, count, sent: rememberedOf(published, first, stored) }]
  const parts: Part[] = []
  for (let i = first; i < first + count; i++) {
    const sent = rememberedOf(published, i, stored)
    const last = parts.at(-1)
    if (last !== undefined && last.sent === sent) parts[parts.length - 1] = { ...last, count: last.count + 1 }
    else parts.push({ first: i, count: 1, sent })
  }
  return parts
}

/**
 * Whether a publish can take the fast path, which is `append` followed by one call of `finishAppend`. The messages must
 * have no TTL, delay or `maxAttempts`, and no queue may need to store their priority, size, TTL or destination.
 */
export function isFastPath(state: State, queues: readonly Queue[], attributes: CommonAttributes | undefined): boolean {
  if (attributes?.ttlMs !== undefined || attributes?.maxAttempts !== undefined || isLater(state, attributes))
    return false
  for (const queue of queues) {
    if (queue.settings.maxPriority !== undefined || countsBytes(state, queue)) return false
    if (storedDestinationOf(state, queue) !== 'nothing') return false
    if (ttlOf(state, queue) !== Number.POSITIVE_INFINITY) return false
  }
  return true
}

export function append(
  context: ApplyContext,
  queues: readonly Queue[],
  published: PublishFrame,
  first: number,
  count: number,
): void {
  const range = publishedRange(context, published, first, count)
  for (const queue of queues) queue.backlog.append(range)
}

export function finishAppend(
  context: ApplyContext,
  queues: readonly Queue[],
  published: PublishFrame,
  first: number,
  count: number,
): void {
  countSizes(context.state, queues, published, first, count)
  countPublished(context.state, queues, count)
  context.state.recorder?.published(published, first, count, messagePosition(context.frame, first), { queues })
  keepListsForSender(context.state, queues)
  for (const queue of queues) afterEnqueue(context, queue, count)
}

function countPublished(
  { totals }: State,
  queues: readonly Queue[],
  count: number,
  isRouted = queues.length > 0,
): void {
  totals.published += count
  if (!isRouted) totals.unroutable += count
  totals.routedCopies += count * queues.length
}

/** Builds the range that most queues store for these published messages, which share one key and priority. */
function publishedRange(
  { state, index, frame }: ApplyContext,
  published: PublishFrame,
  first: number,
  count: number,
): MessageRange {
  const metadata = published.isOrdered
    ? withCustomer(state, orderedIn(state, undefined, published.keyOf(first), published.priorityOf(first)))
    : undefined
  // The range is built field by field, since an object spread takes several times as long as all the rest of `store`.
  return { index, position: messagePosition(frame, first), count, attempts: 0, orderIndex: 0, orderNumber: 0, metadata }
}

/** Builds the metadata that this queue stores with published messages: key, priority level and original destination. */
function metadataIn(
  state: State,
  queue: Queue,
  published: PublishFrame,
  { first, sent }: Part,
): MessageMetadata | undefined {
  const ordered = orderedIn(state, queue.settings.maxPriority, published.keyOf(first), published.priorityOf(first))
  const metadata = withCustomer(state, ordered)
  return sent === undefined ? metadata : withDestination(metadata, sent)
}

/**
 * Handles a message that a full queue has rejected. The publisher gets the rejection. If the message was published to a
 * topic, no queue gets it. If it was published to an exchange, the other queues and the streams still get it, as in
 * RabbitMQ.
 *
 * The exception is a message with a `dedupId`, which is stored nowhere. Its publisher retries, and each retry would add
 * another copy to the other queues.
 */
export function enqueueWhereNotFull(
  context: ApplyContext,
  { queues, streams }: Recipients,
  firstFull: Queue,
  published: PublishFrame,
  i: number,
  attributes: CommonAttributes | undefined,
): void {
  if (context.state.rules.keepsNoRefusedDedupCopy && published.hasDedupId(i)) return
  if (destinedExchange(published.topic(published.topicNumber(i))) === undefined) {
    return deadLetterRejected(context, firstFull, published, i)
  }
  const full = new Set(queues.filter((queue) => findFull(context, [queue], published.countedSize(i)) !== undefined))
  const others = { queues: queues.filter((queue) => !full.has(queue)), streams }
  if (isStored(others) && capacityOn(context.state, others, attributes) > 0)
    store(context, others, published, i, 1, attributes)
  for (const queue of full) deadLetterRejected(context, queue, published, i)
}

function deadLetterRejected(context: ApplyContext, queue: Queue, published: PublishFrame, i: number): void {
  const { state, index, frame } = context
  if (overflowOf(state, queue) !== 'reject-dead-letter') return
  const [part] = partsOf(published, i, 1, storedDestinationOf(state, queue))
  const sized = withSize(
    withMaxAttempts(metadataIn(state, queue, published, part!), published.commonAttributesOf(i)?.maxAttempts),
    state.rules.tracksSizesInAllQueues ? roundedSize(published.countedSize(i)) : 0,
  )
  const metadata = withUsage(sized, usageInQueue(state, state.usage.sender, published.size(i)))
  const range = { index, position: messagePosition(frame, i), count: 1, attempts: 0, orderIndex: 0, orderNumber: 0 }
  state.recorder?.published(published, i, 1, range.position, { queues: [queue] })
  context.refused ??= []
  context.refused.push({ queue, range: { ...range, metadata } })
  if (!state.rules.ordersRefusedPublishes) deadLetterRefused(context)
}

/**
 * Dead-letters the publishes that full queues with the `overflow` 'reject-dead-letter' have rejected during this frame.
 * Call it at the end of a publish frame.
 */
export function deadLetterRefused(context: ApplyContext): void {
  const { refused = [] } = context
  context.refused = undefined
  for (const { queue, range } of refused) makeDeadLetters(context, queue, range, 'length', undefined)
}

export function isLater({ clockMs }: State, attributes: CommonAttributes | undefined): boolean {
  const { delayMs, deliverAtMs } = attributes ?? {}
  return delayMs !== undefined || (deliverAtMs !== undefined && deliverAtMs > clockMs)
}

function dueOf(state: State, attributes: CommonAttributes | undefined): DueTime | undefined {
  if (!isLater(state, attributes)) return undefined
  const { delayMs, deliverAtMs } = attributes!
  return deliverAtMs === undefined
    ? { clock: 'machine', atMs: state.timeMs + delayMs! }
    : { clock: 'wall', atMs: deliverAtMs }
}

function storeRange(
  context: ApplyContext,
  queue: Queue,
  published: MessageRange,
  attributes: CommonAttributes | undefined,
): void {
  const { ttlMs, delayMs, deliverAtMs, maxAttempts } = attributes ?? {}
  const range = maxAttempts ? withMetadata(published, withMaxAttempts(published.metadata, maxAttempts)) : published
  if (queue.flowJobs !== undefined && isBlocked(context.state.flows.at(queue, range)))
    block(context.state, queue, range, ttlMs)
  else if (!isLater(context.state, attributes)) enqueue(context, queue, range, ttlMs)
  else if (deliverAtMs === undefined) postpone(context.state, queue, range, delayMs!, ttlMs)
  else schedule(context.state, queue, range, deliverAtMs, ttlMs)
}
