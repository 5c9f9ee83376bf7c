/**
 * The list commands: pushes, pops, moves, LRANGE and LREM. A pop is a delivery that is acknowledged at once, so the
 * settings of the queue apply to it.
 */

import { limits } from '../../../../wire/limits.ts'
import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import type { MessageHandle } from '../../../../wire/model/queued-message.ts'
import type { ListEnd, Operation } from '../../../../wire/redis/operations.ts'
import type { Failure, Result } from '../../../../wire/redis/results.ts'
import { handleOf } from '../../backlog/message-handle.ts'
import { frontKey, type MessageRange, type OrderKey, partOf } from '../../backlog/order-key.ts'
import { isPlainList, rangesFromFront, takeLast } from '../../backlog/plain-list.ts'
import { partitionPoint } from '../../base/binary-search.ts'
import { BLOCKED_NAMES_MAX } from '../../base/constants.ts'
import { mergeQueueDefaults } from '../../commands/defaults.ts'
import { declareQueue } from '../../commands/queues.ts'
import { isIn, limitExceeded } from '../../commands/result.ts'
import { endReservation, hasExpired, watchRemoval } from '../../delivery/dispatch.ts'
import { enqueueLogged } from '../../delivery/groups.ts'
import { finishJobs } from '../../delivery/job-tracking.ts'
import { countsBytes } from '../../delivery/overflow.ts'
import { transfer } from '../../delivery/redrive.ts'
import { rangesOf } from '../../delivery/streams.ts'
import { removeWaiting } from '../../delivery/waiting.ts'
import { messagePosition } from '../../entry/entry.ts'
import { isMovedJob } from '../../flows/child-results.ts'
import { detachDeadJobs } from '../../flows/tracking.ts'
import { blockPop } from '../../lifecycle/blocked-pops.ts'
import { countPoll, countUse } from '../../lifecycle/queue-expiry.ts'
import { locate } from '../../lifecycle/single-messages.ts'
import { oldestRanges } from '../../queries/peek.ts'
import { controlsQueue } from '../../routing/claims.ts'
import { countDelivered, rateCapacityOf, setThrottleTimer } from '../../state/dispatch-policy.ts'
import type { Queue, State } from '../../state/state.ts'
import { hasDiskQuota } from '../../state/usage/quota-owners.ts'
import { pushedOf, searchOf } from '../checks/validate.ts'
import { recountAsPopped, recountAsRouted } from '../counters.ts'
import { keyExpiresMs, keyStateOf } from '../rules/key-names.ts'
import { existingKeyState } from '../state/key-state.ts'
import {
  endSharedName,
  kindOf,
  listLength,
  type ReadScope,
  rejected,
  resetIfEmpty,
  subscribedNames,
  type WriteScope,
  wrongKind,
} from './keys.ts'

const wrongEnd: Failure = { failure: 'wrongEnd' }
/**
 * The extra work counted for each message that is pushed to the front of a queue, since each needs its own heap item.
 */
const FRONT_PUSH_WORK = 8

export function push(scope: WriteScope, { name, end, count }: Operation<'push'>): Result<'push'> {
  const { state, context, frame, message } = scope
  const queue = pushFailure(state, name, end) ?? queueFor(scope, name, end)
  if ('failure' in queue) return queue
  // `enqueueLogged` keeps the pushed messages behind any that an earlier LMOVE of this pipeline has added.
  const isToFront = end !== queue.pushedAt && controlsQueue(state, scope.session, name)
  const isOneByOne = isToFront || countsBytes(state, queue) || hasDiskQuota(state, state.usage.quotaOwner)
  state.recorder?.published(frame, message, count, messagePosition(context.frame, message), { queues: [queue] })
  for (const range of rangesOf(context, frame, message, count, isOneByOne))
    scope.pushed.push(
      enqueueLogged(context, queue, range, isToFront ? nextFrontKey(scope, queue) : undefined, state.usage.sender),
    )
  state.totals.published += count
  recountAsRouted(state, count)
  const reply = { length: listLength(queue) }
  if (state.rules.repliesAfterDrops && context.overLimit.has(queue)) {
    context.pushReplies ??= new Map()
    const replies = context.pushReplies.get(queue) ?? []
    replies.push(reply)
    context.pushReplies.set(queue, replies)
  }
  return reply
}

function nextFrontKey({ context }: WriteScope, queue: Queue): OrderKey {
  context.routing -= FRONT_PUSH_WORK
  return frontKey(keyStateOf(queue).frontPushes++)
}

function pushFailure(state: State, name: string, end: ListEnd): Failure | undefined {
  const kind = kindOf(state, name)
  if (kind !== 'list') return kind === 'none' ? undefined : wrongKind
  if (state.rules.usesBothListEnds) return undefined
  const queue = state.queues.get(name)!
  return listLength(queue) > 0 && (queue.pushedAt ?? end) !== end ? wrongEnd : undefined
}

/**
 * Decides which end of an empty Redis list maps to the back of its queue. Normally that is the end where the first push
 * arrives. But if the last pop used the same end, a worker is returning a job, so that end stays the front.
 */
function chooseDirection(queue: Queue, end: ListEnd): void {
  if (queue.pushedAt !== undefined && listLength(queue) > 0) return
  const asKey = existingKeyState(queue)
  queue.pushedAt = asKey?.poppedAt !== end ? end : opposite(end)
  if (asKey !== undefined) asKey.poppedAt = undefined
}

function opposite(end: ListEnd): ListEnd {
  return end === 'left' ? 'right' : 'left'
}

function queueFor({ state, context, session, queueReserve }: WriteScope, name: string, end: ListEnd): Queue | Failure {
  const isNew = !state.queues.has(name)
  const result = isNew ? declareQueue(context, session, { queue: name }, queueReserve) : undefined
  if (result !== undefined && 'code' in result) return rejected(result)
  const queue = state.queues.get(name)!
  chooseDirection(queue, end)
  endSharedName(state, name)
  if (isNew) {
    queue.isTransient = true
    countUse(state, queue)
    context.nextId()
  }
  mergeQueueDefaults(context, queue, Protocol.redis)
  return queue
}

/**
 * How many elements a Redis pop could take from the queue now, given its pause, rate limit and exclusive consumers. It
 * is an upper bound if messages have keys.
 */
export function poppable(state: State, queue: Queue): number {
  const { backlog, policy, consumers, receives } = queue
  const isReserved = queue.exclusiveConsumers > 0 || (policy?.singleActive === true && consumers.size > receives)
  // A pop must wait while messages are being requeued, since these come first, and until expired messages have been
  // removed.
  const mustWait = queue.returning > 0 || backlog.returnsMs <= state.timeMs || hasExpired(state, queue)
  if (isReserved || mustWait || queue.isPaused) return 0
  return Math.min(backlog.possiblePoison + (backlog.hasNext ? backlog.ready : 0), rateCapacityOf(queue, state.timeMs))
}

export function pop(scope: WriteScope, operation: Operation<'pop'>): Result<'pop'> {
  const { state, session } = scope
  const { rules, blockedPops } = state
  const { name: first, others = [], end, max, to, waitMs } = operation
  const names = [first, ...others]
  for (const name of names) {
    const kind = kindOf(state, name)
    const queue = kind === 'list' || (kind === 'none' && rules.recordsBlockedPops) ? state.queues.get(name) : undefined
    if (queue === undefined) continue
    if (waitMs === undefined && listLength(queue) === 0) countPoll(state, queue)
    else countUse(state, queue)
  }
  for (const name of names) {
    const kind = kindOf(state, name)
    if (kind === 'none') continue
    if (kind !== 'list') return wrongKind
    const queue = state.queues.get(name)!
    const isFromBack = queue.pushedAt === end
    if (listLength(queue) > 0 && isFromBack && !rules.usesBothListEnds) return wrongEnd
    if (listLength(queue) > 1 && isFromBack && !isPlainList(queue.backlog)) return wrongEnd
    if (max === 0 && listLength(queue) > 0) return { name, logRanges: [] }
    if (poppable(state, queue) === 0) continue
    if (!isFromBack && rules.usesBothListEnds)
      Object.assign(keyStateOf(queue), { poppedAt: end, wasPopAMove: to !== undefined })
    const target = to && (pushFailure(state, to.name, to.end) ?? queueFor(scope, to.name, to.end))
    if (target !== undefined && 'failure' in target) return target
    endSharedName(state, name)
    const ranges = popFrom(state, queue, max, isFromBack)
    if (target === undefined) acknowledge(state, queue, ranges)
    else moveTo(scope, queue, target, to!.end, ranges)
    afterPop(scope, queue)
    return { name, logRanges: ranges.map(({ index, position, count }) => ({ index, position, count })) }
  }
  for (const name of subscribedNames(state, operation)) {
    if (!state.queues.has(name)) queueFor(scope, name, opposite(end))
  }
  if (
    rules.recordsBlockedPops &&
    isIn(waitMs, limits.ttlMsMax) &&
    blockedPops.names + names.length <= BLOCKED_NAMES_MAX
  ) {
    blockPop(state, session, names, state.timeMs + waitMs)
  }
  return { name: undefined, logRanges: [] }
}

function popFrom(state: State, queue: Queue, max: number, isFromBack: boolean): MessageRange[] {
  const { backlog } = queue
  const popped: MessageRange[] = []
  for (let left = Math.min(max, countThatFits(queue)); left > 0 && poppable(state, queue) > 0;) {
    const most = Math.min(left, rateCapacityOf(queue, state.timeMs))
    const last = isFromBack && isPlainList(backlog) ? takeLast(backlog) : undefined
    const range = last ?? (backlog.possiblePoison > 0 ? backlog.takePossiblePoison() : backlog.take(most, state.timeMs))
    backlog.release(range.metadata, range.count)
    countDelivered(state, queue, range.count)
    left -= range.count
    queue.delivered += range.count
    queue.settled += range.count
    popped.push(range)
  }
  return popped
}

function acknowledge(state: State, queue: Queue, ranges: readonly MessageRange[]): void {
  for (const range of ranges) {
    state.totals.delivered += range.count
    state.totals.acked += range.count
    finishJobs(state, queue, range, 'completed')
  }
}

function moveTo(scope: WriteScope, queue: Queue, target: Queue, end: ListEnd, ranges: readonly MessageRange[]): void {
  const { state, context } = scope
  const [source, expiresMs] = [{ queue, isMove: true, at: '' }, keyExpiresMs(queue)]
  for (const range of ranges) {
    detachDeadJobs(state, queue, range, target)
    if (target !== queue) queue.jobIds?.startProcessing(range, target)
    if (end === target.pushedAt) transfer(context, source, target, range)
    else
      for (let i = 0; i < range.count; i++)
        transfer(context, source, target, partOf(range, i, 1), nextFrontKey(scope, target))
    recountAsPopped(state, 'moved', range.count)
    recountAsRouted(state, range.count)
  }
  // Rotating the only element has emptied the list for a moment and cleared its TTL, so restore the TTL.
  if (target === queue && Number.isFinite(expiresMs)) state.timers.set(queue.asKey!.expiry, expiresMs)
}

function afterPop({ state }: WriteScope, queue: Queue): void {
  if (queue.backlog.possiblePoison === 0) endReservation(state, queue)
  if (queue.policy !== undefined) setThrottleTimer(state, queue)
  watchRemoval(state, queue)
  countUse(state, queue)
  resetIfEmpty(state, queue)
}

/** Estimates from their average size how many of the queue's messages fit into the reply to one Redis command. */
export function countThatFits({ backlog, unsizedBytes, unsizedCount }: Queue): number {
  const bytes = Math.max(1, unsizedBytes / Math.max(1, unsizedCount), backlog.waitingBytes / Math.max(1, backlog.ready))
  return Math.ceil(limits.returnedBytesMax / bytes)
}

/**
 * Converts the indexes of LRANGE to positions that count from the front of the queue. `isReversed` means that the front
 * is the right end.
 */
function lrangePart(queue: Queue, { start, stop }: Operation<'peek'>) {
  const length = listLength(queue)
  const first = start < 0 ? Math.max(0, length + start) : start
  const end = Math.min(length, (stop < 0 ? length + stop : stop) + 1)
  const isReversed = queue.pushedAt === 'left'
  if (first >= end) return { first: 0, end: 0, isReversed }
  return isReversed ? { first: length - end, end: length - first, isReversed } : { first, end, isReversed }
}

/**
 * Bounds the work of a read. Only a plain list can skip to a position. Any other queue keeps its messages in several
 * lists, which must be merged from the front.
 */
function lrangeRefusal({ rules }: State, first: number, end: number, isPlain: boolean): string | undefined {
  const max = limits.peekedMessagesMax
  if (end <= max) return undefined
  const onlyOldest = `only the oldest ${max} messages of a list can be read in place`
  if (!rules.readsListsAtAnyDepth) return onlyOldest
  if (!isPlain) return `${onlyOldest} while it has messages with priorities, keys, TTLs or failures`
  return end - first > max ? `only ${max} messages of a list can be read in place by one command` : undefined
}

export function lrange({ state }: ReadScope, operation: Operation<'peek'>): Result<'peek'> {
  const kind = kindOf(state, operation.name)
  if (kind !== 'list') return kind === 'none' ? { messages: [] } : wrongKind
  const queue = state.queues.get(operation.name)!
  const { first, end, isReversed } = lrangePart(queue, operation)
  const isPlain = isPlainList(queue.backlog)
  const refusal = lrangeRefusal(state, first, end, isPlain)
  if (refusal !== undefined) return rejected(limitExceeded(refusal))
  if (end === 0) return { messages: [] }
  const messages: MessageHandle[] = []
  let number = isPlain ? first : 0
  for (const range of isPlain ? rangesFromFront(queue.backlog, first) : oldestRanges(queue, end)) {
    const last = Math.min(range.count, end - number)
    for (let i = Math.max(0, first - number); i < last; i++) messages.push(handleOf(partOf(range, i, 1)))
    number += range.count
    if (number >= end) break
  }
  return { messages: isReversed ? messages.reverse() : messages }
}

export function isReady(queue: Queue | undefined, handle: MessageHandle): boolean {
  const is = queue && locate(queue, handle)?.is
  return is === 'ready' || is === 'possiblePoison'
}

/**
 * Returns the handle of a message that this transaction has pushed, by its number in the frame, so that LREM can find
 * it. The array is empty if the transaction has not pushed that message.
 */
function handlesOfPushed({ context, pushed }: WriteScope, message: number): MessageHandle[] {
  const position = messagePosition(context.frame, message)
  const range = pushed[partitionPoint(pushed.length, (each) => pushed[each]!.position <= position) - 1]
  if (range === undefined || position >= range.position + range.count) return []
  return [handleOf(partOf(range, position - range.position, 1))]
}

/**
 * Finds the list elements whose messages are among `candidates`. The search starts at the list end `from`, and returns
 * the handles of at most `max` elements.
 */
function findElements(
  queue: Queue,
  candidates: readonly Pick<MessageHandle, 'index' | 'position'>[],
  { from, max }: NonNullable<Operation<'remove'>['search']>,
): MessageHandle[] {
  const positions = new Map<number, Set<number>>()
  for (const { index, position } of candidates) positions.set(index, (positions.get(index) ?? new Set()).add(position))
  const found: MessageRange[] = []
  for (const range of oldestRanges(queue, listLength(queue))) {
    const wanted = positions.get(range.index)
    for (let i = 0; wanted !== undefined && i < range.count; i++)
      if (wanted.has(range.position + i)) found.push(partOf(range, i, 1))
  }
  if (from === (queue.pushedAt ?? 'right')) found.reverse()
  return found.slice(0, Math.min(max, candidates.length)).map(handleOf)
}

export function lrem(scope: WriteScope, operation: Operation<'remove'>): Result<'remove'> {
  const { state } = scope
  const { name, messages } = operation
  const kind = kindOf(state, name)
  if (kind !== 'list') return kind === 'none' ? { count: 0 } : wrongKind
  const queue = state.queues.get(name)!
  const pushed = pushedOf(state.rules, operation).flatMap((message) => handlesOfPushed(scope, message))
  const [named, search] = [[...messages, ...pushed], searchOf(state.rules, operation)]
  let count = 0
  for (const handle of search === undefined ? named : findElements(queue, named, search)) {
    const found = locate(queue, handle)
    if (found?.is !== 'ready' && found?.is !== 'possiblePoison') continue
    removeWaiting(state, queue, found)
    // Redis workers move a job to a processing list, and acknowledge it there with LREM. An LREM in the job's original
    // list cancels the job.
    finishJobs(state, queue, found.range, isMovedJob(queue, found.range.metadata) ? 'completed' : 'removed')
    count++
  }
  state.totals.dropped += count
  recountAsPopped(state, 'dropped', count)
  if (state.rules.reportsAllProtocols) {
    queue.delivered += count
    queue.settled += count
  }
  countUse(state, queue)
  resetIfEmpty(state, queue)
  return { count }
}
