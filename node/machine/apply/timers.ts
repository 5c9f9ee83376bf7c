/**
 * The handler for each kind of timer. An entry runs the timers that are due by its timestamp, up to its work budget.
 *
 * A handler reschedules or stops its timer. If the timer is still due afterwards, it had more work than one run allows.
 * It is then set to a millisecond later, after all due timers, and continues in this entry if budget remains, or else
 * in a later one. So work that spans many entries, such as releasing a million delayed messages, delays only its own
 * queue.
 */

import { Deque } from '../../../wire/collections/deque.ts'
import { isDelayQueue } from '../../../wire/model/names.ts'
import { BACKFILL_STALL_MS, BACKFILL_WAIT_MS, TIMER_WORK_MAX } from '../base/constants.ts'
import type { Timer, Timers } from '../base/timers.ts'
import { expireCompacted } from '../delivery/compaction.ts'
import { routeDeferred } from '../delivery/dead-letters.ts'
import { enqueueScheduled } from '../delivery/deliver-at.ts'
import { endReservation, hasExpired, markDirty } from '../delivery/dispatch.ts'
import { isBehind, scanWorkOf } from '../delivery/groups.ts'
import { dropFrom, expireUntil, isOverLimit } from '../delivery/overflow.ts'
import { continueRedrive } from '../delivery/redrive.ts'
import { expireResults } from '../delivery/results.ts'
import { appendDue, applyRetentionAndFilters } from '../delivery/streams.ts'
import { unblockPop } from '../lifecycle/blocked-pops.ts'
import { endConsumer, expireDeliveries } from '../lifecycle/consumers.ts'
import { endDelay } from '../lifecycle/delayed-exchanges.ts'
import { resumeQueue } from '../lifecycle/pause.ts'
import { updatePendingInTimer } from '../lifecycle/policies.ts'
import { countUse } from '../lifecycle/queue-expiry.ts'
import { deleteQueue, isIdleList, isWanted } from '../lifecycle/queues.ts'
import { recreateList } from '../lifecycle/recreate-list.ts'
import { closeSession, endGrace, keptUntilMs } from '../lifecycle/sessions.ts'
import { endRetryDelay } from '../lifecycle/single-messages.ts'
import { protocolTimers } from '../protocols.ts'
import type { ApplyContext, DueOf, TimerRules } from '../state/apply-context.ts'
import { checkLimiters } from '../state/dispatch-policy.ts'
import { MessageWork } from '../state/message-work.ts'
import { protectionRejection } from '../state/protection.ts'
import { type Consumer, currentAttachment, type Due, type Queue, type State, settingOf } from '../state/state.ts'

const rules: TimerRules = {
  lease(context, { session }) {
    const untilMs = keptUntilMs(context.state, session)
    if (untilMs <= context.state.timeMs) {
      // The session's lease has ended. The client may have asked to keep some deliveries while it is disconnected.
      // Expire these before closing the session, so that their timeout still counts as a failure.
      for (const consumer of session.consumers.values()) if (consumer.kept.size > 0) expireDeliveries(context, consumer)
      return closeSession(context, session, 'expired')
    }
    context.state.timers.set(session.lease, untilMs)
    return session.consumers.size
  },
  grace(context, { session }) {
    endGrace(context.state, session)
    return session.consumers.size
  },
  visibility: (context, { consumer }) => expireDeliveries(context, consumer),
  release: (context, { queue }, most) => releaseDelayed(context, queue, most),
  expiry(context, { queue }, most) {
    const { state } = context
    const done = expireUntil(context, queue, state.timeMs, new MessageWork(state, queue, most))
    if (queue.backlog.possiblePoison === 0) endReservation(state, queue)
    markDirty(state, queue)
    return done
  },
  redrive(context, { redrive }, most) {
    const { recorder } = context.state
    // A transfer outlives the session that has started it, so the journal gets only that session's user.
    const name = redrive.isMove ? 'a move' : 'a redrive'
    if (recorder !== undefined) recorder.actor = { id: 0, name, user: redrive.author, protocol: '' }
    const done = continueRedrive(context, redrive, most, (letter) => recreateList(context, letter, redrive.user))
    if (recorder !== undefined) recorder.actor = undefined
    return done
  },
  overflow(context, { queue }, most) {
    const dropped = dropFrom(context, queue, new MessageWork(context.state, queue, most))
    if (!isOverLimit(context.state, queue)) context.state.timers.stop(queue.overflow)
    return dropped
  },
  resumption({ state }, { queue }) {
    resumeQueue(state, queue)
    return 1
  },
  throttle({ state }, { queue }, most) {
    const checked = checkLimiters(state, queue, most)
    markDirty(state, queue)
    return checked
  },
  dedup: ({ state }, _due, most) => removeExpiredIds(state, most),
  policyUpdate: (context, _due, most) => updatePendingInTimer(context, most),
  results: ({ state }, { queue }, most) => expireResults(state, queue, most),
  schedule: (context, { queue }, most) => enqueueScheduled(context, queue, most),
  idleExpiry({ state }, { queue }) {
    const mustBeIdle = queue.isTransient && settingOf(state, queue, 'expiresMs') === undefined
    // An idle queue is not deleted while other queues use it as their dead-letter queue, or while it is protected.
    const isUnused = mustBeIdle
      ? isIdleList(state, queue)
      : !isWanted(state, queue) && !protectionRejection(state, queue)
    if (isUnused && state.blockedPops.countOn(queue.name) === 0) deleteQueue(state, queue)
    else if (state.rules.suspendsDeadLetterQueueExpiry) state.timers.stop(queue.idleExpiry)
    else countUse(state, queue)
    return 1 + (mustBeIdle ? 0 : state.protectedPatterns.length)
  },
  popTimeout: ({ state }, { session }) => unblockPop(state, session),
  streamDelay: (context, { stream, clock }, most) => appendDue(context, stream, clock, most),
  streamAge: (context, { stream }, most) =>
    stream.compacted === undefined ? applyRetentionAndFilters(context, stream) : expireCompacted(context, stream, most),
  ...protocolTimers,
}

export function runDueTimers(context: ApplyContext): void {
  const { timers, timeMs, clockTimers, clockMs } = context.state
  if (timers.size > 0 && timers.first!.atMs <= timeMs) runTimers(context, timers, timeMs)
  if (clockTimers.size > 0) runTimers(context, clockTimers, clockMs)
}

/**
 * Runs the timers that are due at `nowMs`, until the entry's work budget is used up. They run ordered by due time, then
 * by kind, then by id.
 */
function runTimers(context: ApplyContext, timers: Timers<Due>, nowMs: number): void {
  const isShared = isWorkShared(context.state)
  /** The timers that have run in this entry and have work left. They run again when no other timer is due. */
  const unfinished = new Deque<Timer<Due>>()
  while (context.work > 0) {
    const first = timers.first
    const isDue = first !== undefined && first.atMs <= nowMs
    const timer = isDue ? first : unfinished.first
    if (timer === undefined) return
    if (!isDue) unfinished.shift()
    // Skip an unfinished timer that was stopped meanwhile, as when another timer has deleted its queue.
    if (timer.slot < 0) continue
    context.work -= 1 + run(context, timer.due, isShared ? Math.min(context.work, TIMER_WORK_MAX) : context.work)
    if (!isShared || timer.atMs > nowMs) continue
    timers.set(timer, nowMs + 1)
    unfinished.push(timer)
  }
}

/**
 * Whether timers that are due together take turns within the entry's budget. In machine version 3 each timer runs to
 * completion, and later timers wait.
 */
function isWorkShared({ rules }: State): boolean {
  return rules.sharesTimerWork
}

function run<T extends Due['type']>(context: ApplyContext, due: DueOf<T>, most: number): number {
  return rules[due.type](context, due, most)
}

/**
 * Makes the queue's delayed messages ready once they are due, and routes the dead letters that waited for routing
 * budget. Does at most `most` units of work, and returns their number.
 */
function releaseDelayed(context: ApplyContext, queue: Queue, most: number): number {
  const { state } = context
  const { backlog } = queue
  const { timeMs } = state
  const work = new MessageWork(state, queue, most)
  while (work.room > 0 && backlog.returnsMs <= timeMs)
    endRetryDelay(context, queue, work.add(backlog.takeReturned(), 1))
  while (work.room > 0) {
    // This entry has used up its budget for routing in timers, so end the timer's run.
    const routes = backlog.unrouted > 0 || (isDelayQueue(queue.name) && state.rules.routesAfterDelay)
    if (routes && backlog.dueMs <= timeMs && context.deadLetterRouting <= 0) work.atLeast(work.most)
    const range = work.room > 0 ? backlog.takePending(timeMs, work.room) : undefined
    if (range === undefined) break
    if (work.add(range).metadata?.isDead) routeDeferred(context, queue, range)
    else context.deadLetterRouting -= endDelay(context, queue, range)
  }
  if (backlog.delayed === 0) state.timers.stop(queue.release)
  else state.timers.set(queue.release, backlog.dueMs)
  state.timers.setNoLater(queue.expiry, backlog.expiresMs)
  markDirty(state, queue)
  return work.done
}

function removeExpiredIds({ dedup, timers, dedupExpiry, timeMs }: State, most: number): number {
  const forgotten = dedup.forget(timeMs, most)
  if (dedup.size === 0) timers.stop(dedupExpiry)
  else timers.set(dedupExpiry, dedup.dueMs)
  return forgotten
}

/**
 * Ends the receives that have timed out without a message. While any requeue or dispatch is pending, a message may
 * still arrive, so the receives are left for a later entry.
 *
 * Stream groups whose refill was postponed are an exception: each delays only its own receives. `postponedGroups` is
 * the number of these groups.
 */
export function endWaits(context: ApplyContext, postponedGroups: number): void {
  const { state } = context
  if (state.waits.first === undefined) return
  const { waits, work, dirtyQueues, timeMs, clockMs } = state
  const isShared = isWorkShared(state)
  let left = isShared ? TIMER_WORK_MAX : context.work
  for (let wait = waits.first; wait !== undefined && wait.atMs <= timeMs && left > 0; wait = waits.first) {
    if (work.size > 0 || dirtyQueues.size > postponedGroups) return
    const { id, session, queue } = wait.due
    left--
    if (queue.group !== undefined && queue.isDirty) {
      waits.set(wait, timeMs + 1)
      continue
    }
    if (queue.group !== undefined) left -= scanWorkOf(queue.group)
    if (awaitsBackfill(state, wait.due, wait.atMs)) {
      wait.due.timedOutMs = Math.min(wait.due.timedOutMs, wait.atMs)
      waits.set(wait, timeMs + BACKFILL_WAIT_MS)
      continue
    }
    if (queue.backlog.dueMs <= timeMs || queue.backlog.scheduledMs <= clockMs || hasExpired(state, queue)) {
      if (!isShared) return
      waits.set(wait, timeMs + 1)
      continue
    }
    const to = currentAttachment(session)
    if (to !== undefined) context.effects.push({ type: 'received', to, consumer: id, count: 0 })
    endConsumer(state, wait.due)
  }
}

/**
 * Whether a receive that has timed out should wait longer, because a backfill of its stream group is under way and has
 * not stalled.
 */
function awaitsBackfill(state: State, { queue, timedOutMs }: Consumer, dueMs: number): boolean {
  const { group, backlog, active } = queue
  // The receive does not wait for a backfill if the queue's single active consumer has messages in flight. The backfill
  // may be waiting for that consumer, which would get the new messages anyway.
  if (group === undefined || backlog.hasNext || (active?.open.size ?? 0) > 0) return false
  const sinceMs = Math.max(Math.min(timedOutMs, dueMs), group.cursor.backfilledMs)
  return state.timeMs < sinceMs + BACKFILL_STALL_MS && isBehind(state, group)
}
