/** Stores published messages in their queues, or says why a queue rejects them. */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import type { CommonAttributes } from '../../../wire/message/attributes.ts'
import { destinedExchange } from '../../../wire/model/destination.ts'
import { type History, roundedSize, withDestination, withSize } from '../backlog/message-metadata.ts'
import type { MessageRun } from '../backlog/order-key.ts'
import { messagePosition } from '../entry/entry.ts'
import { type Memory, memoryOf, rememberedOf } from '../routing/dead-letters.ts'
import type { Step } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { orderedIn } from '../state/priorities.ts'
import { countSizes } from '../state/size-estimate.ts'
import { type Queue, queuedCopies, type Route, type State } from '../state/state.ts'
import { makeDeadLetters } from './dead-letters.ts'
import { schedule, scheduleRefusal } from './deliver-at.ts'
import { joined, joinQueue, overflowOf, postpone, ttlOf } from './enqueue.ts'
import { countsBytes, findFull, runsBySize } from './overflow.ts'

/** How many more messages each of these queues can take. */
export function roomIn(state: State, queues: readonly Queue[]): number {
  if (queues.length === 0) return limits.frameMessagesMax
  let room = Math.floor((limits.queuedMessagesMax - queuedCopies(state)) / queues.length)
  for (const queue of queues) room = Math.min(room, limits.queueMessagesMax - queue.length)
  // Dead letters are never rejected, so a queue may exceed its limit.
  return Math.max(0, room)
}

/** Returns why a routed message is rejected, apart from the lengths of its queues. */
export function refusalOf(
  state: State,
  { queues }: Route,
  topic: string,
  attributes: CommonAttributes | undefined,
): Rejection | undefined {
  const unfit = attributes && scheduleRefusal(state, attributes)
  if (unfit !== undefined || queues.length > 0) return unfit
  return attributes?.requireQueue ? { code: 'Unroutable', message: unroutable(topic) } : undefined
}

function unroutable(destination: string): string {
  const way = destinedExchange(destination)
  if (way === undefined) return `no queue is bound to '${destination}'`
  return `no queue gets messages with the key '${way.keys[0]}' from the exchange '${way.exchange}'`
}

export function queueFull(queues: readonly Queue[]): Rejection {
  const full = queues.find((queue) => queue.length >= limits.queueMessagesMax)
  const which =
    full === undefined
      ? `the queues hold ${limits.queuedMessagesMax}`
      : `the queue '${full.name}' holds ${limits.queueMessagesMax}`
  return { code: 'QueueFull', message: `${which} messages already` }
}

/**
 * Stores the run of messages in all queues in the same entry, so either all of them get it, or none. The messages have
 * the same key and the same priority. Returns the number of runs that were enqueued, in all queues together.
 */
export function put(
  step: Step,
  queues: readonly Queue[],
  published: PublishFrame,
  first: number,
  count: number,
  attributes: CommonAttributes | undefined,
): number {
  const { state } = step
  countPublished(state, queues, count)
  const usual = publishedRun(step, published, first, count)
  const known: { [M in Memory]?: readonly Part[] } = {}
  let usualBySize: readonly MessageRun[] | undefined
  let runs = 0
  const putAll = (queue: Queue, all: Iterable<MessageRun>) => {
    for (const run of all) {
      putRun(step, queue, run, attributes)
      runs++
    }
  }
  for (const queue of queues) {
    const memory = memoryOf(state, queue)
    const isWeighed = countsBytes(state, queue)
    if (queue.settings.maxPriority === undefined && memory === 'nothing') {
      if (isWeighed) usualBySize ??= [...runsBySize(published, first, usual)]
      putAll(queue, isWeighed ? usualBySize! : [usual])
      continue
    }
    known[memory] ??= partsOf(published, first, count, memory)
    for (const part of known[memory]) {
      const position = usual.position + part.first - first
      const run = { ...usual, position, count: part.count, history: historyIn(state, queue, published, part) }
      putAll(queue, isWeighed ? runsBySize(published, part.first, run) : [run])
    }
  }
  if (queues.length > 0 && !countsBytes(state, queues[0]!)) countSizes(state, queues, published, first, count)
  return runs
}

/**
 * How many messages `store` may take at once. If each may become a separate run, the remaining routing budget limits
 * the number.
 */
export function putMax(step: Step, queues: readonly Queue[]): number {
  const { state } = step
  if (!state.rules.countsSplitRuns || queues.length === 0) return limits.frameMessagesMax
  const maySplit = countsBytes(state, queues[0]!) || state.exchanges.useHeaders
  return maySplit ? Math.max(1, Math.floor(step.routing / queues.length)) : limits.frameMessagesMax
}

/** Consecutive messages that store the same destination. */
interface Part {
  readonly first: number
  readonly count: number
  readonly sent: string | undefined
}

function partsOf(published: PublishFrame, first: number, count: number, memory: Memory): Part[] {
  // Without headers, all of them store the same destination.
  if (memory !== 'headers') return [{ first, count, sent: rememberedOf(published, first, memory) }]
  const parts: Part[] = []
  for (let i = first; i < first + count; i++) {
    const sent = rememberedOf(published, i, memory)
    const last = parts.at(-1)
    if (last !== undefined && last.sent === sent) parts[parts.length - 1] = { ...last, count: last.count + 1 }
    else parts.push({ first: i, count: 1, sent })
  }
  return parts
}

/**
 * Whether messages with these attributes need no per-queue processing. On this fast path `append` adds them to the
 * queues, and `finishAppend` does once what `store` does for each run.
 */
export function takeAsTheyCome(
  state: State,
  queues: readonly Queue[],
  attributes: CommonAttributes | undefined,
): boolean {
  if (attributes?.ttlMs !== undefined || isLater(state, attributes)) return false
  for (const queue of queues) {
    if (queue.settings.maxPriority !== undefined || countsBytes(state, queue)) return false
    if (memoryOf(state, queue) !== 'nothing') return false
    if (ttlOf(state, queue) !== Number.POSITIVE_INFINITY) return false
  }
  return true
}

export function append(
  step: Step,
  queues: readonly Queue[],
  published: PublishFrame,
  first: number,
  count: number,
): void {
  const run = publishedRun(step, published, first, count)
  for (const queue of queues) queue.backlog.append(run)
}

export function joinAll(
  step: Step,
  queues: readonly Queue[],
  published: PublishFrame,
  first: number,
  count: number,
): void {
  countSizes(step.state, queues, published, first, count)
  countPublished(step.state, queues, count)
  for (const queue of queues) joined(step, queue, count)
}

function countPublished({ totals }: State, queues: readonly Queue[], count: number): void {
  totals.published += count
  if (queues.length === 0) totals.unroutable += count
  totals.routedCopies += count * queues.length
}

/** Returns a run for messages of the frame with the same key and priority, in the form that most queues store. */
function publishedRun(
  { state, index, frame }: Step,
  published: PublishFrame,
  first: number,
  count: number,
): MessageRun {
  const history = published.isOrdered
    ? orderedIn(state, undefined, published.keyOf(first), published.priorityOf(first))
    : undefined
  // Field by field: a spread object takes several times as long as all the rest of `store`.
  return { index, position: messagePosition(frame, first), count, attempts: 0, orderIndex: 0, orderNumber: 0, history }
}

/** The metadata of messages that are published into this queue. They have the same key and the same priority. */
function historyIn(state: State, queue: Queue, published: PublishFrame, { first, sent }: Part): History | undefined {
  const history = orderedIn(state, queue.settings.maxPriority, published.keyOf(first), published.priorityOf(first))
  return sent === undefined ? history : withDestination(history, sent)
}

/**
 * Handles a message that a full queue has rejected. Its publisher gets the rejection. On a topic, no queue gets the
 * message. Behind an exchange the other queues still get it, as in RabbitMQ.
 *
 * A message with a `dedupId` is stored nowhere. Its publisher retries, and each retry would leave another copy.
 */
export function divide(
  step: Step,
  queues: readonly Queue[],
  firstFull: Queue,
  published: PublishFrame,
  i: number,
  attributes: CommonAttributes | undefined,
): void {
  if (step.state.rules.keepsNoRefusedDedupCopy && published.hasDedupId(i)) return
  if (destinedExchange(published.topic(published.topicNumber(i))) === undefined) {
    return putAside(step, firstFull, published, i)
  }
  const full = new Set(queues.filter((queue) => findFull(step, [queue], published.countedSize(i)) !== undefined))
  const others = queues.filter((queue) => !full.has(queue))
  if (others.length > 0 && roomIn(step.state, others) > 0) put(step, others, published, i, 1, attributes)
  for (const queue of full) putAside(step, queue, published, i)
}

/** Dead-letters a message that the full queue has rejected, if its `overflow` is 'reject-dead-letter'. */
function putAside(step: Step, queue: Queue, published: PublishFrame, i: number): void {
  const { state, index, frame } = step
  if (overflowOf(state, queue) !== 'reject-dead-letter') return
  const [part] = partsOf(published, i, 1, memoryOf(state, queue))
  const history = withSize(
    historyIn(state, queue, published, part!),
    state.rules.tracksSizesInAllQueues ? roundedSize(published.countedSize(i)) : 0,
  )
  const place = { index, position: messagePosition(frame, i), count: 1, attempts: 0, orderIndex: 0, orderNumber: 0 }
  makeDeadLetters(step, queue, { ...place, history }, 'length', undefined)
}

/** Whether the messages are delayed or scheduled. */
export function isLater({ clockMs }: State, attributes: CommonAttributes | undefined): boolean {
  const { delayMs, deliverAtMs } = attributes ?? {}
  return delayMs !== undefined || (deliverAtMs !== undefined && deliverAtMs > clockMs)
}

function putRun(step: Step, queue: Queue, run: MessageRun, attributes: CommonAttributes | undefined): void {
  const { ttlMs, delayMs, deliverAtMs } = attributes ?? {}
  if (!isLater(step.state, attributes)) joinQueue(step, queue, run, ttlMs)
  else if (deliverAtMs === undefined) postpone(step.state, queue, run, delayMs!, ttlMs)
  else schedule(step.state, queue, run, deliverAtMs, ttlMs)
}
