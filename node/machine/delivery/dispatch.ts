/**
 * Dispatches ready messages to the consumers that have credit, round robin (state/consumer-ring.ts). Dispatch is part
 * of applying an entry (docs/ARCHITECTURE.md, idea 3), so a delivery needs no entry of its own.
 *
 * Nothing is dispatched to a consumer whose session is not attached. Nor does a queue dispatch while a requeue is
 * pending, since the requeued messages come first.
 */

import { type Death, type History, isSuspect } from '../backlog/message-metadata.ts'
import type { MessageRun } from '../backlog/order-key.ts'
import { ATTEMPTS_MAX } from '../base/constants.ts'
import type { Step } from '../state/apply-context.ts'
import { joinTurns, leaveTurns, nextInTurn, passTurn, takersOf } from '../state/consumer-ring.ts'
import { countHandedOut, roomOf, setRest } from '../state/dispatch-policy.ts'
import { type Channel, type Consumer, inForce, type Queue, type State } from '../state/state.ts'

/** Marks the queue for dispatch before the entry ends. */
export function mark(state: State, queue: Queue): void {
  if (queue.marked || (queue.reserved === undefined && nextInTurn(queue) === undefined)) return
  queue.marked = true
  state.unassigned.push(queue)
}

/**
 * Sets the timer for the next message that expires. Messages with nearly the same TTL share a list, so one that leaves may
 * uncover another that expires earlier.
 */
export function watchExpiry({ rules, timers, timeMs }: State, { backlog, expiry }: Queue): void {
  if (rules.appliesTtlChanges) timers.setNoLater(expiry, Math.max(backlog.expiresMs, timeMs))
}

/**
 * Call it after messages left the queue other than by delivery. They may include expired ones that blocked dispatch.
 */
export function watchRemoval(state: State, queue: Queue): void {
  if (!state.rules.appliesTtlChanges) return
  watchExpiry(state, queue)
  mark(state, queue)
}

/**
 * Whether expired messages must be removed before any other one leaves. A stopped timer means that no message expires.
 */
export function hasExpired({ rules, timeMs }: State, { backlog, expiry }: Queue): boolean {
  return expiry.slot >= 0 && rules.appliesTtlChanges && backlog.expiresMs <= timeMs
}

/** Appends the consumer to its ring if it has credit and is not in the ring yet. */
export function grantCredit(state: State, consumer: Consumer): void {
  const { queue } = consumer
  if (queue.reserved !== undefined && queue.shares?.singleActive !== true)
    takeReservation(state, queue.reserved, consumer)
  if (consumer.next !== undefined || queue.deleted || !hasCredit(consumer)) return
  if (inForce(consumer.session) === undefined) return
  joinTurns(consumer)
  mark(state, queue)
}

/** Cancels the reservation of a busy consumer for a suspect if another consumer is idle. */
function takeReservation(state: State, reserved: Consumer, consumer: Consumer): void {
  if (reserved.open.size === 0 || consumer.open.size > 0) return
  if (!hasCredit(consumer) || inForce(consumer.session) === undefined) return
  consumer.queue.reserved = undefined
  grantCredit(state, reserved)
  mark(state, consumer.queue)
}

/** Whether the consumer may get a message now, if its session is attached. */
export function hasCredit(consumer: Consumer): boolean {
  const { ended, served, open, queue } = consumer
  if (ended || served || consumer.isSuspended || creditOf(consumer) <= 0 || queue.reserved === consumer) return false
  // A consumer that holds a suspect gets no other message.
  return open.size !== 1 || !isSuspect(open.historyAt(open.startRow))
}

/** How many more messages the consumer may hold. */
function creditOf({ open, prefetch, channel }: Consumer): number {
  const own = prefetch - open.size
  return channel === undefined ? own : Math.min(own, channel.room)
}

function isBlocked({ channel }: Consumer): boolean {
  return channel !== undefined && channel.room <= 0
}

/** Adds the channel's consumers to their rings or removes them, if the channel is no longer full or has become full. */
export function shareRoom(state: State, channel: Channel): void {
  const isFull = channel.room <= 0
  if (isFull === channel.isFull) return
  channel.isFull = isFull
  const all = [...channel.consumers.values()]
  state.walked += all.length
  if (isFull) {
    for (const consumer of all) leaveTurns(consumer)
    return
  }
  const next = Math.max(
    0,
    all.findIndex(({ id }) => id > channel.last),
  )
  for (const consumer of [...all.slice(next), ...all.slice(0, next)]) {
    grantCredit(state, consumer)
    // It may get a suspect now.
    if (consumer.queue.reserved === consumer) mark(state, consumer.queue)
  }
}

/** Ends the consumer's role as the reserved or single active consumer, so that the queue can choose another one. */
export function stepDown(state: State, consumer: Consumer): void {
  const { queue } = consumer
  const isReserved = queue.reserved === consumer
  if (isReserved) queue.reserved = undefined
  if (isReserved || queue.active === consumer) mark(state, queue)
}

/**
 * Returns a consumer that may get messages now. With `singleActive` it stays the same until its deliveries have ended.
 */
function takerOf(queue: Queue): Consumer | undefined {
  const { active, reserved, shares } = queue
  const turn = nextInTurn(queue)
  if (shares?.singleActive !== true || active === undefined) return turn
  if (active.next !== undefined) return active
  const mustWait = isBlocked(active) && !active.isSuspended && inForce(active.session) !== undefined
  const isGone = active.ended || (active.open.size === 0 && reserved !== active && !mustWait)
  return isGone ? turn : undefined
}

/** With `singleActive`, makes the consumer the active one. */
function activate(step: Step, consumer: Consumer): void {
  const { queue } = consumer
  if (queue.shares?.singleActive !== true || queue.active === consumer) return
  queue.active = consumer
  consumer.fence = step.index
}

/** The fencing token, which increases with each new active consumer. Undefined unless the queue has `singleActive`. */
export function fenceOf({ queue, fence }: Consumer): number | undefined {
  return queue.shares?.singleActive === true && fence > 0 ? fence : undefined
}

/** The queue has no suspect any more, so the consumer that was reserved for one gets other messages again. */
export function endReservation(state: State, queue: Queue): void {
  const { reserved } = queue
  queue.reserved = undefined
  if (reserved !== undefined) grantCredit(state, reserved)
}

/** Dispatches from the dirty queues in FIFO order. Whatever exceeds the entry's budget waits for the next entry. */
export function assign(step: Step): void {
  const { unassigned } = step.state
  for (let queue = unassigned.first; queue !== undefined; queue = unassigned.first) {
    if (step.assignments <= 0) return
    step.assignments -= assignQueue(step, queue, step.assignments)
    if (isAssignable(step.state, queue)) return
    queue.marked = false
    unassigned.shift()
  }
}

/** Whether the queue has a message that a consumer may get now. */
export function isAssignable(state: State, queue: Queue): boolean {
  const { backlog, reserved } = queue
  const taker = takerOf(queue)
  if ((taker === undefined && reserved === undefined) || queue.deleted || queue.returning > 0) return false
  if (queue.isPaused) return false
  // Due messages that are not yet requeued come first, and expired messages must be removed first.
  if (backlog.returnsMs <= state.timeMs || (queue.expiry.slot >= 0 && backlog.expiresMs <= state.timeMs)) return false
  if (taker !== undefined && backlog.hasNext && roomOf(queue, state.timeMs) > 0) return true
  return backlog.suspects > 0 && (reserved === undefined ? taker !== undefined : isIdle(reserved))
}

/** Whether the consumer can take a suspect. */
function isIdle(consumer: Consumer): boolean {
  return consumer.open.size === 0 && !isBlocked(consumer)
}

/**
 * Returns a consumer without unacked deliveries, for a suspect. If all are busy, the next consumer is reserved: it gets
 * nothing more until it has settled its deliveries. This prevents starvation of the suspect.
 */
function idleConsumer(queue: Queue): Consumer | undefined {
  const { reserved, shares } = queue
  let consumer = reserved ?? takerOf(queue)
  const hasChoice = reserved === undefined && consumer !== undefined && shares?.singleActive !== true
  if (hasChoice && consumer!.open.size > 0) {
    for (const taker of takersOf(queue)) {
      if (taker.open.size > 0) continue
      consumer = taker
      break
    }
  }
  if (consumer === undefined) return undefined
  const isFree = isIdle(consumer)
  queue.reserved = isFree ? undefined : consumer
  leaveTurns(consumer)
  return isFree ? consumer : undefined
}

/** The rows of a deliver effect that is being built. */
interface Batch {
  readonly consumer: Consumer
  readonly firstDelivery: number
  readonly indexes: number[]
  readonly positions: number[]
  readonly attempts: number[]
  /** Has holes for the messages that never were dead letters. */
  readonly deaths: (readonly Death[])[]
  /** Has holes for the messages that were published into the queue. */
  readonly transferred: true[]
}

interface Figures {
  delivered: number
  redelivered: number
}

/** Returns how much of the allowance was used. */
function assignQueue(step: Step, queue: Queue, allowance: number): number {
  const { state } = step
  if (!isAssignable(state, queue)) return 0
  const { backlog } = queue
  const batches = new Map<Consumer, Batch>()
  const figures = { delivered: 0, redelivered: 0 }
  let used = 0
  while (used < allowance && backlog.suspects > 0 && !hasExpired(state, queue)) {
    const consumer = idleConsumer(queue)
    if (consumer === undefined) break
    activate(step, consumer)
    const alone = batchFor(state, consumer, batches)
    used += alone === undefined ? 1 : give(state, alone, backlog.takeSuspect(), figures)
  }
  let batch: Batch | undefined
  let room = roomOf(queue, state.timeMs)
  const mayExpire = queue.expiry.slot >= 0
  while (used < allowance && room > 0 && backlog.hasNext && !(mayExpire && hasExpired(state, queue))) {
    const consumer = takerOf(queue)
    if (consumer === undefined) break
    if (batch?.consumer !== consumer) batch = batchFor(state, consumer, batches)
    if (batch === undefined) {
      leaveTurns(consumer)
      used++
      continue
    }
    activate(step, consumer)
    // The ring advances after each message. A sole consumer gets as many messages as it has credit for.
    const isAlone = consumer.next === consumer || queue.active === consumer
    let most = isAlone ? Math.min(allowance - used, creditOf(consumer), room) : 1
    do {
      const given = give(state, batch, backlog.take(most, state.timeMs), figures)
      countHandedOut(state, queue, given)
      used += given
      room -= given
      most -= given
    } while (most > 0 && backlog.hasNext && !(mayExpire && hasExpired(state, queue)))
    if (consumer.open.size >= consumer.prefetch) leaveTurns(consumer)
    // If the channel has become full, its consumers have left their rings already.
    else passTurn(consumer)
  }
  count(state, queue, figures)
  if (mayExpire) watchExpiry(state, queue)
  if (queue.shares !== undefined) setRest(state, queue)
  for (const made of batches.values()) {
    emit(step, made)
    if (made.consumer.wait !== undefined) serve(step, made.consumer, made.indexes.length)
  }
  return used
}

/** Completes a receive that has got its messages. */
function serve(step: Step, consumer: Consumer, count: number): void {
  consumer.served = true
  leaveTurns(consumer)
  step.state.waits.stop(consumer.wait!)
  step.effects.push({ type: 'received', to: inForce(consumer.session)!, consumer: consumer.id, count })
}

/** Undefined if the consumer is still in its ring, but its session is no longer attached. */
function batchFor(state: State, consumer: Consumer, batches: Map<Consumer, Batch>): Batch | undefined {
  const known = batches.get(consumer)
  if (known !== undefined) return known
  if (inForce(consumer.session) === undefined) return undefined
  const firstDelivery = consumer.nextDelivery
  const batch = { consumer, firstDelivery, indexes: [], positions: [], attempts: [], deaths: [], transferred: [] }
  batches.set(consumer, batch)
  state.timers.setNoLater(consumer.visibility, state.timeMs + consumer.visibilityTimeoutMs)
  return batch
}

/** Delivers the messages to the batch's consumer. Returns their number. */
function give(state: State, batch: Batch, run: MessageRun, figures: Figures): number {
  const { consumer, indexes, positions, attempts } = batch
  const { index, position, count, history } = run
  const attempt = Math.min(run.attempts + 1, ATTEMPTS_MAX)
  const startMs = state.rules.storesDeliveryTimes ? state.timeMs : 0
  consumer.open.add(consumer.nextDelivery, run, attempt, state.timeMs + consumer.visibilityTimeoutMs, startMs)
  consumer.nextDelivery += count
  if (history !== undefined) describeRows(batch, history, count)
  for (let i = 0; i < count; i++) {
    indexes.push(index)
    positions.push(position + i)
    attempts.push(attempt)
  }
  if (consumer.channel !== undefined) useRoom(state, consumer.channel, consumer, count)
  figures.delivered += count
  if (run.attempts > 0) figures.redelivered += count
  return count
}

/** Fills the sparse columns for the next `count` rows. */
function describeRows({ indexes, deaths, transferred }: Batch, history: History, count: number): void {
  for (let i = 0; i < count && history.deaths.length > 0; i++) deaths[indexes.length + i] = history.deaths
  for (let i = 0; i < count && history.transfer !== undefined; i++) transferred[indexes.length + i] = true
}

function useRoom(state: State, channel: Channel, consumer: Consumer, count: number): void {
  channel.open += count
  channel.last = consumer.id
  if (channel.room > 0) return
  channel.isFull = true
  state.walked += channel.consumers.size
  for (const each of channel.consumers.values()) leaveTurns(each)
}

function count(state: State, queue: Queue, { delivered, redelivered }: Figures): void {
  queue.unsettled += delivered
  queue.delivered += delivered
  queue.redelivered += redelivered
  state.totals.delivered += delivered
  state.totals.redelivered += redelivered
}

function emit(step: Step, batch: Batch): void {
  const { consumer, firstDelivery, indexes, positions, attempts, deaths, transferred } = batch
  consumer.session.open += indexes.length
  const to = inForce(consumer.session)!
  const fence = fenceOf(consumer)
  const rows = {
    firstDelivery,
    indexes,
    positions,
    attempts,
    ...(deaths.length > 0 && { deaths }),
    ...(transferred.length > 0 && { transferred }),
    ...(fence && { fence }),
  }
  step.effects.push({ type: 'deliver', to, consumer: consumer.id, ...rows })
}
