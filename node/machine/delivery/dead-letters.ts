/**
 * Dead letters: messages that were rejected or that failed too often. They leave their queue and are appended to
 * another one, with their counters reset. Their bodies stay where they are in the log.
 */
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import {
  type Death,
  type ErrorPlace,
  type History,
  isSameDeath,
  withDeath,
  withTransfer,
} from '../backlog/message-metadata.ts'
import type { MessageRun } from '../backlog/order-key.ts'
import {
  deadLetterDestination,
  deadLetterRoute,
  hasTooManyHops,
  nextHop,
  queuesPassed,
} from '../routing/dead-letters.ts'
import type { Step } from '../state/apply-context.ts'
import { reordered } from '../state/priorities.ts'
import { withEstimatedSize } from '../state/size-estimate.ts'
import { Queue, type State, settingOf } from '../state/state.ts'
import { joinQueue } from './enqueue.ts'

/**
 * The default dead-letter queue, for all queues that name no other one. The upgrade to machine version 4 creates it.
 */
export const DEAD_LETTERS = 'meshmq.dead-letters'
/** The id of that queue. Generated ids are far higher. */
const DEAD_LETTERS_ID = 1
/** The TTL of that queue: two weeks. Operators can override it. */
const KEPT_MS = 14 * 24 * 60 * 60 * 1000

/** Creates the default dead-letter queue, unless an application has a queue of this name. */
export function createDeadLetterQueue({ queues }: State): void {
  if (queues.has(DEAD_LETTERS)) return
  const queue = new Queue(DEAD_LETTERS_ID, DEAD_LETTERS, true, undefined)
  queue.settings = { ttlMs: KEPT_MS }
  queues.set(DEAD_LETTERS, queue)
}

/** Returns the queue that gets the dead letters of this one. Undefined: they are deleted, or published again. */
export function deadLetterQueue(state: State, queue: Queue, reason: DeathReason): Queue | undefined {
  if (queue.name === DEAD_LETTERS) return undefined
  const setting = settingOf(state, queue, 'deadLetter')
  if (typeof setting === 'object') return undefined
  // Only an operator can set maxAttempts for such a queue.
  if (setting === false && reason !== 'failed') return undefined
  const named = typeof setting === 'string' && setting !== queue.name ? state.queues.get(setting) : undefined
  return named ?? commonQueue(state)
}

function commonQueue({ queues }: State): Queue | undefined {
  const common = queues.get(DEAD_LETTERS)
  return common !== undefined && canKeepDeadLetters(common) ? common : undefined
}

/** Queues that are exclusive or not durable are deleted automatically, and would lose their dead letters. */
export function canKeepDeadLetters({ durable, owner }: Queue): boolean {
  return durable && owner === undefined
}

/**
 * Dead-letters messages that have left `queue`. The caller updates the counts of `queue` and the totals for their
 * removal.
 */
export function makeDeadLetters(
  step: Step,
  queue: Queue,
  run: MessageRun,
  reason: DeathReason,
  error: ErrorPlace | undefined,
): void {
  const { state } = step
  const setting = queue.name === DEAD_LETTERS ? undefined : settingOf(state, queue, 'deadLetter')
  const route = typeof setting === 'object' ? setting : undefined
  if (route !== undefined && 'drop' in route) return
  const to = route && deadLetterDestination(route, run.history)
  const origin = state.rules.tracksTransfers && run.history?.isDead ? run.history.deaths[0]!.queue : undefined
  const death = shared(step, {
    queue: queue.name,
    reason,
    attempts: run.attempts,
    wallMs: state.wallMs,
    count: 1,
    ...(error && { error }),
    ...(to !== undefined && { to }),
    ...(origin !== undefined && { origin }),
    ...(queue.owner !== undefined && state.rules.hasSelfService && { owner: queue.owner.user }),
  })
  const died = withDeath(withEstimatedSize(queue, run.history), death)
  const history = state.rules.boundsDeadLetters ? withTransfer(died, nextHop(run.history, reason)) : died
  const common = commonQueue(state)
  if (to !== undefined && common !== undefined && mustDefer(step, common)) defer(step, queue, common, run, history)
  else {
    const named = route === undefined ? deadLetterQueue(state, queue, reason) : common
    const targets = to === undefined ? namedTargets(state, named, history) : routedTargets(step, history)
    if (targets.length === 0) return
    state.totals.joined += run.count * targets.length
    joinDead(step, queue, targets, run, history)
  }
  queue.deadLettered += run.count
  step.deaths ??= new Map()
  step.deaths.set(reason, (step.deaths.get(reason) ?? 0) + run.count)
}

/** A dead letter that would enter a cycle goes to the default dead-letter queue. */
function namedTargets(state: State, named: Queue | undefined, history: History): readonly Queue[] {
  const isCircle = named !== undefined && (hasTooManyHops(history) || queuesPassed(history)?.has(named.name))
  const target = isCircle ? commonQueue(state) : named
  return target === undefined ? [] : [target]
}

/**
 * If the route is unknown, forbidden or exceeds the limit of hops or copies, the default dead-letter queue gets the
 * message.
 */
function routedTargets(step: Step, history: History): readonly Queue[] {
  const { queues, cost } = deadLetterRoute(step.state, history)
  step.deadLetterRouting -= cost
  return queues ?? [commonQueue(step.state)].filter((queue) => queue !== undefined)
}

function joinDead(step: Step, from: Queue, targets: readonly Queue[], run: MessageRun, died: History): void {
  const { index, position, count } = run
  const { transfer, deaths } = died
  const dead =
    transfer === undefined ? died : withTransfer(died, { ...transfer, copies: transfer.copies * targets.length })
  // A republished message is an ordinary message again, except in the default dead-letter queue.
  const elsewhere = deaths[0]!.to === undefined ? dead : { ...dead, isDead: false }
  for (const to of targets) {
    const history = reordered(step.state, from, to, to.name === DEAD_LETTERS ? dead : elsewhere)
    joinQueue(step, to, { index, position, count, attempts: 0, ...step.join(count), history })
  }
}

/** Whether the entry's routing budget for dead letters is used up, or earlier ones still wait to be routed. */
function mustDefer(step: Step, common: Queue): boolean {
  return step.state.rules.boundsDeadLetters && (step.deadLetterRouting <= 0 || common.backlog.unrouted > 0)
}

/**
 * Holds dead letters until a later entry routes them. They wait as delayed messages of the default dead-letter queue,
 * since their own queue may be deleted meanwhile.
 */
function defer(step: Step, from: Queue, common: Queue, { index, position, count }: MessageRun, died: History): void {
  const { state } = step
  const history = reordered(state, from, common, died)
  state.totals.joined += count
  common.backlog.postpone({ index, position, count, attempts: 0, ...step.join(count), history }, state.timeMs)
  state.timers.setNoLater(common.release, state.timeMs)
}

/** Routes dead letters that `defer` has held. One copy of each is counted already. */
export function routeDeferred(step: Step, common: Queue, run: MessageRun): void {
  const { totals } = step.state
  const targets = routedTargets(step, run.history!)
  if (targets.length === 0) totals.dropped += run.count
  else totals.joined += run.count * (targets.length - 1)
  joinDead(step, common, targets, run, run.history!)
}

/** Dead-letters expired messages, which must not be in flight. Returns their number. */
export function expire(step: Step, queue: Queue, run: MessageRun): number {
  queue.settled += run.count
  step.state.totals.died += run.count
  makeDeadLetters(step, queue, run, 'expired', undefined)
  return run.count
}

/** Returns the previous record if it is equal, so that messages that are dead-lettered together share one object. */
function shared(step: Step, death: Death): Death {
  if (step.lastDeath === undefined || !isSameDeath(step.lastDeath, death)) step.lastDeath = death
  return step.lastDeath
}
