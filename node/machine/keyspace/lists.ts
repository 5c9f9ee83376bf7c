/** Operations on lists. A pop is a delivery that is acknowledged at once, so the settings of the queue apply to it. */
import type { ListEnd, Operation } from '../../../wire/keyspace/operations.ts'
import type { Failure, LogRange, Result } from '../../../wire/keyspace/results.ts'
import { limits } from '../../../wire/limits.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import { handleOf } from '../backlog/backlog.ts'
import { type MessageRun, partOf } from '../backlog/order-key.ts'
import { declareQueue } from '../commands/queues.ts'
import { limitExceeded } from '../commands/result.ts'
import { endReservation, hasExpired, watchRemoval } from '../delivery/dispatch.ts'
import { enqueueLogged } from '../delivery/groups.ts'
import { countsBytes } from '../delivery/overflow.ts'
import { transfer } from '../delivery/redrive.ts'
import { runsOf } from '../delivery/streams.ts'
import { countUse } from '../lifecycle/queue-expiry.ts'
import { locate, removeWaiting } from '../lifecycle/single-messages.ts'
import { oldestRuns } from '../queries/peek.ts'
import { countDelivered, rateCapacityOf, setThrottleTimer } from '../state/dispatch-policy.ts'
import type { Queue, State } from '../state/state.ts'
import { kindOf, listLength, type ReadScope, rejected, releaseDirection, type WriteScope, wrongKind } from './keys.ts'

const wrongEnd: Failure = { failure: 'wrongEnd' }

export function push(scope: WriteScope, { name, end, count }: Operation<'push'>): Result<'push'> {
  const { state, context, frame, message } = scope
  const queue = pushFailure(state, name, end) ?? queueFor(scope, name, end)
  if ('failure' in queue) return queue
  // A move may have reached the queue earlier in this frame, so the messages need order keys.
  for (const run of runsOf(context, frame, message, count, countsBytes(state, queue)))
    enqueueLogged(context, queue, run)
  state.totals.published += count
  return { length: listLength(queue) }
}

function pushFailure(state: State, name: string, end: ListEnd): Failure | undefined {
  const kind = kindOf(state, name)
  if (kind !== 'list') return kind === 'none' ? undefined : wrongKind
  const queue = state.queues.get(name)!
  return listLength(queue) > 0 && (queue.pushedAt ?? end) !== end ? wrongEnd : undefined
}

/** The first push into an empty list fixes its direction. */
function queueFor({ state, context, session }: WriteScope, name: string, end: ListEnd): Queue | Failure {
  const isNew = !state.queues.has(name)
  const result = isNew ? declareQueue(context, session, { queue: name }) : undefined
  if (result !== undefined && 'code' in result) return rejected(result)
  const queue = state.queues.get(name)!
  queue.pushedAt = end
  if (isNew) {
    queue.isTransient = true
    countUse(state, queue)
    context.nextId()
  }
  return queue
}

/** How many messages a pop could take now, if none had a key. */
export function poppable(state: State, queue: Queue): number {
  const { backlog, policy, consumers, receives } = queue
  const isTaken = queue.exclusiveConsumers > 0 || (policy?.singleActive === true && consumers.size > receives)
  // Requeued messages come first, and expired ones must be removed first.
  const mustWait = queue.returning > 0 || backlog.returnsMs <= state.timeMs || hasExpired(state, queue)
  if (isTaken || mustWait || queue.isPaused) return 0
  return Math.min(backlog.suspects + (backlog.hasNext ? backlog.ready : 0), rateCapacityOf(queue, state.timeMs))
}

export function pop(scope: WriteScope, { name: first, others = [], end, max, to }: Operation<'pop'>): Result<'pop'> {
  const { state } = scope
  const names = [first, ...others]
  for (const name of names) if (kindOf(state, name) === 'list') countUse(state, state.queues.get(name)!)
  for (const name of names) {
    const kind = kindOf(state, name)
    if (kind === 'none') continue
    if (kind !== 'list') return wrongKind
    const queue = state.queues.get(name)!
    if (listLength(queue) > 0 && queue.pushedAt === end) return wrongEnd
    if (max === 0 && listLength(queue) > 0) return { name, places: [] }
    if (poppable(state, queue) === 0) continue
    const target = to && (pushFailure(state, to.name, to.end) ?? queueFor(scope, to.name, to.end))
    if (target !== undefined && 'failure' in target) return target
    return { name, places: takeFrom(scope, queue, max, target) }
  }
  return { name: undefined, places: [] }
}

function takeFrom({ state, context }: WriteScope, queue: Queue, max: number, target: Queue | undefined): LogRange[] {
  const { backlog } = queue
  const places: MessageRun[] = []
  for (let left = Math.min(max, countThatFits(queue)); left > 0 && poppable(state, queue) > 0; ) {
    const most = Math.min(left, rateCapacityOf(queue, state.timeMs))
    const run = backlog.suspects > 0 ? backlog.takeSuspect() : backlog.take(most, state.timeMs)
    backlog.release(run.metadata, run.count)
    countDelivered(state, queue, run.count)
    left -= run.count
    places.push(run)
  }
  for (const run of places) {
    queue.delivered += run.count
    queue.settled += run.count
    if (target !== undefined) transfer(context, { queue, isMove: true, at: '' }, target, run)
    else {
      state.totals.delivered += run.count
      state.totals.acked += run.count
    }
  }
  if (backlog.suspects === 0) endReservation(state, queue)
  if (queue.policy !== undefined) setThrottleTimer(state, queue)
  watchRemoval(state, queue)
  countUse(state, queue)
  releaseDirection(queue)
  return places.map(({ index, position, count }) => ({ index, position, count }))
}

/** The number of messages of the average size that one result may have. */
function countThatFits({ backlog, unsizedBytes, unsizedCount }: Queue): number {
  const bytes = Math.max(1, unsizedBytes / Math.max(1, unsizedCount), backlog.waitingBytes / Math.max(1, backlog.ready))
  return Math.ceil(limits.returnedBytesMax / bytes)
}

/** The numbers of the wanted messages, counted from the oldest, and whether that one is at the right. */
function peekedPart(queue: Queue, { start, stop }: Operation<'peek'>) {
  const length = listLength(queue)
  const first = start < 0 ? Math.max(0, length + start) : start
  const end = Math.min(length, (stop < 0 ? length + stop : stop) + 1)
  const isReversed = queue.pushedAt === 'left'
  if (first >= end) return { first: 0, end: 0, isReversed }
  return isReversed ? { first: length - end, end: length - first, isReversed } : { first, end, isReversed }
}

export function peek({ state }: ReadScope, operation: Operation<'peek'>): Result<'peek'> {
  const kind = kindOf(state, operation.name)
  if (kind !== 'list') return kind === 'none' ? { messages: [] } : wrongKind
  const queue = state.queues.get(operation.name)!
  const { first, end, isReversed } = peekedPart(queue, operation)
  if (end > limits.peekedMessagesMax) {
    return rejected(
      limitExceeded(`only the oldest ${limits.peekedMessagesMax} messages of a list can be read in place`),
    )
  }
  const messages: MessageHandle[] = []
  let number = 0
  for (const run of end === 0 ? [] : oldestRuns(queue, end)) {
    const last = Math.min(run.count, end - number)
    for (let i = Math.max(0, first - number); i < last; i++) messages.push(handleOf(partOf(run, i, 1)))
    number += run.count
  }
  return { messages: isReversed ? messages.reverse() : messages }
}

export function isReady(queue: Queue | undefined, handle: MessageHandle): boolean {
  const is = queue && locate(queue, handle)?.is
  return is === 'ready' || is === 'suspect'
}

export function remove({ state }: WriteScope, { name, messages }: Operation<'remove'>): Result<'remove'> {
  const kind = kindOf(state, name)
  if (kind !== 'list') return kind === 'none' ? { count: 0 } : wrongKind
  const queue = state.queues.get(name)!
  let count = 0
  for (const handle of messages) {
    const found = locate(queue, handle)
    if (found?.is !== 'ready' && found?.is !== 'suspect') continue
    removeWaiting(state, queue, found)
    count++
  }
  state.totals.dropped += count
  countUse(state, queue)
  releaseDirection(queue)
  return { count }
}
