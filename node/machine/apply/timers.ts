/**
 * The rule for each kind of timer. An entry runs the timers that are due by its stamp, up to its work budget.
 *
 * A rule reschedules or stops its timer. If the timer is still due afterwards, it had more work than one run allows. It
 * is then set to a millisecond later, after all due timers, and continues in this entry if budget remains, or else in a
 * later one. So work that spans many entries, such as releasing a million delayed messages, delays only its own queue.
 */

import { Deque } from '../../../wire/collections/deque.ts'
import { TIMER_RUN_MAX } from '../base/constants.ts'
import type { Timer, Timers } from '../base/timers.ts'
import { expire, routeDeferred } from '../delivery/dead-letters.ts'
import { joinScheduled } from '../delivery/deliver-at.ts'
import { endReservation, hasExpired, mark } from '../delivery/dispatch.ts'
import { joinLate } from '../delivery/enqueue.ts'
import { dropFrom, isCrowded } from '../delivery/overflow.ts'
import { resumeQueue } from '../delivery/pause.ts'
import { continueRedrive } from '../delivery/redrive.ts'
import { endConsumer, expireDeliveries } from '../lifecycle/consumers.ts'
import { countUse } from '../lifecycle/queue-expiry.ts'
import { deleteQueue, isWanted } from '../lifecycle/queues.ts'
import { closeSession, endGrace, keptUntilMs } from '../lifecycle/sessions.ts'
import type { Step } from '../state/apply-context.ts'
import { endRests } from '../state/dispatch-policy.ts'
import { type Due, inForce, type Queue, type State } from '../state/state.ts'

type DueOf<T extends Due['type']> = Extract<Due, { readonly type: T }>

/** Each rule returns the work that it did. `most` limits the work of a resumable rule. */
const rules: { readonly [T in Due['type']]: (step: Step, due: DueOf<T>, most: number) => number } = {
  lease(step, { session }) {
    const untilMs = keptUntilMs(step.state, session)
    if (untilMs <= step.state.timeMs) {
      // Kept deliveries end by their deadline, which is a failure, even if the session ends at the same moment.
      for (const consumer of session.consumers.values()) if (consumer.kept.size > 0) expireDeliveries(step, consumer)
      return closeSession(step, session, 'expired')
    }
    step.state.timers.set(session.lease, untilMs)
    return session.consumers.size
  },
  grace(step, { session }) {
    endGrace(step.state, session)
    return session.consumers.size
  },
  visibility: (step, { consumer }) => expireDeliveries(step, consumer),
  release: (step, { queue }, most) => releaseDelayed(step, queue, most),
  expiry: (step, { queue }, most) => expireMessages(step, queue, most),
  redrive: (step, { redrive }, most) => continueRedrive(step, redrive, most),
  overflow(step, { queue }, most) {
    const dropped = dropFrom(step, queue, most)
    if (!isCrowded(step.state, queue)) step.state.timers.stop(queue.overflow)
    return dropped
  },
  resumption({ state }, { queue }) {
    resumeQueue(state, queue)
    return 1
  },
  rest({ state }, { queue }, most) {
    const looked = endRests(state, queue, most)
    mark(state, queue)
    return looked
  },
  dedup: ({ state }, _due, most) => forgetIds(state, most),
  schedule: (step, { queue }, most) => joinScheduled(step, queue, most),
  disuse({ state }, { queue }) {
    // A queue that gets the dead letters of others stays.
    if (!isWanted(state, queue)) deleteQueue(state, queue)
    else if (state.rules.suspendsDeadLetterQueueExpiry) state.timers.stop(queue.disuse)
    else countUse(state, queue)
    return 1
  },
}

/** Runs the timers that the entry's stamp has passed. */
export function runDueTimers(step: Step): void {
  const { timers, timeMs, clockTimers, clockMs } = step.state
  runTimers(step, timers, timeMs)
  if (clockTimers.size > 0) runTimers(step, clockTimers, clockMs)
}

/** In order of time, kind and id. */
function runTimers(step: Step, timers: Timers<Due>, nowMs: number): void {
  const takeTurns = doTimersTakeTurns(step.state)
  /** Timers that have run and have work left. */
  const unfinished = new Deque<Timer<Due>>()
  while (step.work > 0) {
    const first = timers.first
    const isDue = first !== undefined && first.atMs <= nowMs
    const timer = isDue ? first : unfinished.first
    if (timer === undefined) return
    if (!isDue) unfinished.shift()
    // A timer that ran in between may have stopped this one, by deleting its subject.
    if (timer.slot < 0) continue
    step.work -= 1 + run(step, timer.due, takeTurns ? Math.min(step.work, TIMER_RUN_MAX) : step.work)
    if (!takeTurns || timer.atMs > nowMs) continue
    timers.set(timer, nowMs + 1)
    unfinished.push(timer)
  }
}

/** In the first machine version a timer runs to completion, and later timers wait. */
function doTimersTakeTurns({ rules }: State): boolean {
  return rules.sharesTimerWork
}

function run<T extends Due['type']>(step: Step, due: Due & { readonly type: T }, most: number): number {
  return rules[due.type](step, due as DueOf<T>, most)
}

/** Ends the delay of messages whose time has come. */
function releaseDelayed(step: Step, queue: Queue, most: number): number {
  const { state } = step
  const { backlog } = queue
  const { timeMs } = state
  let released = 0
  for (; released < most && backlog.returnsMs <= timeMs; released++) {
    const run = backlog.takeReturned()
    if (backlog.expiresMsOf(run.history) <= timeMs) {
      backlog.release(run.history, run.count)
      expire(step, queue, run)
    } else backlog.giveBack(run)
  }
  while (released < most) {
    // This entry has routed enough dead letters, so the timer's run is used up.
    if (backlog.unrouted > 0 && backlog.dueMs <= timeMs && step.deadLetterRouting <= 0) released = most
    const run = released < most ? backlog.takeComing(timeMs, most - released) : undefined
    if (run === undefined) break
    if (run.history?.isDead) routeDeferred(step, queue, run)
    else joinLate(step, queue, run)
    released += run.count
  }
  if (backlog.delayed === 0) state.timers.stop(queue.release)
  else state.timers.set(queue.release, backlog.dueMs)
  state.timers.setNoLater(queue.expiry, backlog.expiresMs)
  mark(state, queue)
  return released
}

/** Removes expired dedup ids. */
function forgetIds({ dedup, timers, forgetting, timeMs }: State, most: number): number {
  const forgotten = dedup.forget(timeMs, most)
  if (dedup.size === 0) timers.stop(forgetting)
  else timers.set(forgetting, dedup.dueMs)
  return forgotten
}

/** Dead-letters the messages whose TTL is over. */
function expireMessages(step: Step, queue: Queue, most: number): number {
  const { state } = step
  const { backlog } = queue
  let expired = 0
  while (expired < most && backlog.expiresMs <= state.timeMs) {
    expired += expire(step, queue, backlog.takeExpiring(most - expired))
  }
  if (backlog.suspects === 0) endReservation(state, queue)
  if (backlog.expiresMs === Number.POSITIVE_INFINITY) state.timers.stop(queue.expiry)
  else state.timers.set(queue.expiry, backlog.expiresMs)
  mark(state, queue)
  return expired
}

/**
 * Ends the receives that have timed out without a message. That is certain only after all pending requeues and
 * dispatches are done. Otherwise a later entry ends them.
 */
export function endWaits(step: Step): void {
  const { state } = step
  const { waits, work, unassigned, timeMs, clockMs } = state
  const takeTurns = doTimersTakeTurns(state)
  let left = takeTurns ? TIMER_RUN_MAX : step.work
  for (let wait = waits.first; wait !== undefined && wait.atMs <= timeMs && left > 0; wait = waits.first) {
    if (work.size > 0 || unassigned.size > 0) return
    const { id, session, queue } = wait.due
    left--
    if (queue.backlog.dueMs <= timeMs || queue.backlog.scheduledMs <= clockMs || hasExpired(state, queue)) {
      if (!takeTurns) return
      waits.set(wait, timeMs + 1)
      continue
    }
    const to = inForce(session)
    if (to !== undefined) step.effects.push({ type: 'received', to, consumer: id, count: 0 })
    endConsumer(state, wait.due)
  }
}
