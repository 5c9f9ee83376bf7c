/** How deliveries end in the reference model: messages are requeued, dead-lettered or removed. */

import type { DeathReason } from '../../../wire/frames/deliver.ts'
import { type SettleItem, SettleOutcome } from '../../../wire/frames/settle.ts'
import { isFull, sizeOnLeaving } from './capacity.ts'
import {
  deadLetterTargetOf,
  deadLetterUsage,
  lastingPriority,
  receiverOf,
  rememberedBy,
  trailAfter,
  withDeath,
} from './dead-letters.ts'
import { wayAfterDelay } from './delayed-exchanges.ts'
import { queuesReached, streamsReached } from './exchanges.ts'
import { mayHaveLettersOf } from './permissions.ts'
import { policiesOfQueue } from './policies.ts'
import { mayReceiveDeadLetter } from './quotas.ts'
import { endJob, endWaitingJob, forgetFailure } from './results.ts'
import { busy, hasKey, hasUnorderedReceives, isSuspect, joinTurns, undoTurn } from './round-robin.ts'
import { assertDeletionChosen } from './safe-defaults.ts'
import { backoffMs } from './settings.ts'
import {
  DEAD_LETTERS,
  type ErrorLocation,
  FEED_WAIT_MS,
  type ModelConsumer,
  type ModelDeath,
  type ModelMessage,
  type ModelQueue,
  type ModelRedrive,
  type ModelState,
  matches,
  type OpenMessage,
  type PendingState,
  type ScheduledState,
} from './state.ts'
import { blocksSuccessor, noteSuccessor } from './superseded.ts'

/** Why a message is requeued. */
export type Return =
  /** Outcomes of settles. */
  | 'released'
  | 'failed'
  | 'postponed'
  /** The visibility timeout has passed. */
  | 'expired'
  /** It has passed for a message that may only have waited in its client's buffer. */
  | 'expiredUnstarted'
  /** The consumer has ended. */
  | 'returned'
  /** The message was not handed to a handler. */
  | 'unhandled'
  /** Its client crashed. */
  | 'clientCrashed'

/**
 * What counts as a failure and what as an attempt, since version 4. Before, each delivery is an attempt and nothing
 * fails.
 */
const failures: readonly Return[] = ['released', 'failed', 'expired']

export function settle(model: ModelState, message: OpenMessage, item: SettleItem, error?: ErrorLocation): void {
  const { outcome, ms } = item
  switch (outcome) {
    case SettleOutcome.accepted:
      endJob(model, message, 'completed')
      remove(model, message)
      model.totals.acked++
      return
    case SettleOutcome.rejected:
      return deadLetter(model, message, 'rejected', error)
    case SettleOutcome.released:
      return requeue(model, message, 'released', ms, error)
    case SettleOutcome.failed:
      return requeue(model, message, 'failed', ms, error)
    case SettleOutcome.postponed:
      return requeue(model, message, 'postponed', ms, error)
    case SettleOutcome.started:
      message.state.isStarted = true
      return
    case SettleOutcome.claimed: {
      const { consumer, delivery } = message.state
      consumer.claimedUpTo = Math.max(consumer.claimedUpTo ?? 0, delivery)
      return
    }
    case SettleOutcome.returned:
      suspend(model, message.state.consumer)
      return requeue(model, message, 'unhandled')
    case SettleOutcome.extended:
    case SettleOutcome.kept:
      message.state.deadlineMs = model.timeMs + ms
      if (outcome === SettleOutcome.kept) message.state.isKept = true
  }
}

/** Ends the deliveries of the consumer whose visibility timeout has passed. */
export function timeOut(model: ModelState, consumer: ModelConsumer): void {
  const open = model.openOf(consumer)
  const oldest = consumer.isSuspended ? 0 : Math.min(...open.map(({ state }) => state.delivery))
  for (const message of open) {
    const { deadlineMs, delivery, isKept, isStarted } = message.state
    if (deadlineMs > model.timeMs) continue
    const isFailure = !consumer.reportsStarts || isKept || isStarted || (delivery === oldest && message.attempts >= 19)
    suspend(model, consumer)
    requeue(model, message, isFailure ? 'expired' : 'expiredUnstarted')
  }
}

function suspend(model: ModelState, consumer: ModelConsumer): void {
  const { to } = consumer.session
  if (to === undefined || !consumer.reportsStarts || consumer.isSuspended) return
  consumer.isSuspended = true
  model.expected.push({ type: 'suspended', to, consumer: consumer.id })
}

export function requeue(model: ModelState, message: ModelMessage, why: Return, ms = 0, error?: ErrorLocation): void {
  if (model.machineVersion < 4) {
    message.attempts++
    wait(model, message, ms)
    return
  }
  const hasKilledAgain = why === 'clientCrashed' && message.crashCount === 2
  if (why !== 'unhandled') message.attempts++
  if (why === 'clientCrashed' && !hasKilledAgain && !message.isDead) message.crashCount++
  if (!failures.includes(why) && !hasKilledAgain) {
    wait(model, message, ms)
    if (message.state.is === 'ready' && !isSuspect(message)) undoTurn(message)
    return
  }
  message.failures++
  if (model.machineVersion >= 5) message.lastError = error
  model.totals.failed++
  const ofQueue = model.settingOf(message.queue, 'maxAttempts')
  const isOverridden = model.overrides.some(
    ({ pattern, settings }) =>
      settings.maxAttempts !== undefined && matches(pattern.split('.'), message.queue.name.split('.')),
  )
  const deliveryLimit = Number(policiesOfQueue(model, message.queue)[1]?.definition['delivery-limit'] ?? -1)
  const ofOperator = deliveryLimit < 0 ? Infinity : deliveryLimit + 1
  const most = isOverridden || sqsReceiveOf(model, message) ? (ofQueue ?? Infinity) : ofOperator
  const maxAttempts = message.maxAttempts && !message.isDead ? Math.min(message.maxAttempts, most) : ofQueue
  const retry = model.settingOf(message.queue, 'retry')
  const isLast = (maxAttempts !== undefined && message.failures >= maxAttempts) || blocksSuccessor(model, message)
  // In the default dead-letter queue only a rejection deletes a message, and failures do not.
  if (maxAttempts === undefined && !isLast && message.queue.name !== DEAD_LETTERS && message.failures === 20) {
    model.totals.failedOften++
    model.failing.add(message.queue.name)
  }
  if (!isLast || message.queue.name === DEAD_LETTERS) moveBackForTakes(model, message)
  if (isLast && message.queue.name !== DEAD_LETTERS) {
    if (wouldOvertake(model, message)) wait(model, message, 0)
    else deadLetter(model, message, 'failed', error)
  } else if (why === 'released') wait(model, message, ms)
  else if (hasKilledAgain || maxAttempts !== undefined || retry !== undefined) pause(model, message)
  else wait(model, message, ms)
}

function sqsReceiveOf(model: ModelState, { state }: ModelMessage): ModelConsumer['sqsReceive'] {
  return model.machineVersion >= 6 && state.is === 'open' ? state.consumer.sqsReceive : undefined
}

function moveBackForTakes(model: ModelState, message: ModelMessage): void {
  const isOrdered = hasKey(message) && !hasUnorderedReceives(model, message.queue)
  if (sqsReceiveOf(model, message)?.batchesKeys !== false || message.attempts < 3 || isOrdered) return
  message.movedBackAt = model.index
}

function sourceOf(model: ModelState, message: ModelMessage): ModelMessage['source'] {
  const [sqsReceive, to] = [sqsReceiveOf(model, message), model.settingOf(message.queue, 'deadLetter')]
  if (sqsReceive === undefined || typeof to === 'object') return undefined
  const isNamed = typeof to === 'string' && to !== DEAD_LETTERS && to !== message.queue.name
  return { message, keepsKey: sqsReceive.batchesKeys && isNamed && message.priority === undefined }
}

/** In an SQS receive with `batchesKeys`, a message becomes no dead letter before the earlier ones of its key. */
function wouldOvertake(model: ModelState, message: ModelMessage): boolean {
  const { state, queue, key } = message
  if (state.is !== 'open' || !state.consumer.sqsReceive?.batchesKeys || !hasKey(message)) return false
  return model.messages.slice(0, model.messages.indexOf(message)).some((each) => {
    if (each.queue !== queue || each.key !== key || !hasKey(each)) return false
    if (each.state.is !== 'open') return each.state.is === 'ready' && !isSuspect(each)
    return each.state.consumer === state.consumer
  })
}

function wait(model: ModelState, message: ModelMessage, ms: number): void {
  // The delay ends no later than the message's TTL.
  const expiresMs = model.expiryOf(message)
  if (expiresMs <= model.timeMs) deadLetter(model, message, 'expired')
  else message.state = ms === 0 ? { is: 'ready' } : { is: 'delayed', untilMs: Math.min(model.timeMs + ms, expiresMs) }
}

/** Dead-letters an expired message. A message in flight is checked when it is requeued. */
export function expire(model: ModelState, message: ModelMessage): void {
  deadLetter(model, message, 'expired')
}

function pause(model: ModelState, message: ModelMessage): void {
  const { failures, index, position, queue } = message
  wait(model, message, backoffMs(model.settingOf(queue, 'retry'), failures, index, position))
}

export function remove(model: ModelState, message: ModelMessage): void {
  model.messages = model.messages.filter((each) => each !== message)
}

export function deadLetter(model: ModelState, message: ModelMessage, reason: DeathReason, error?: ErrorLocation): void {
  if (reason === 'rejected' || reason === 'failed') endJob(model, message, reason)
  remove(model, message)
  model.totals[reason === 'rejected' ? 'rejected' : 'died']++
  const { state } = message
  const session = state.is === 'open' && reason !== 'expired' ? state.consumer.session : undefined
  sendDeadLetter(model, message, reason, error, reason === 'failed' ? sourceOf(model, message) : undefined, session)
}

/** A superseded job that waits for its retry becomes a dead letter. */
export function deadLetterWaiting(model: ModelState, message: ModelMessage): void {
  endWaitingJob(model, message)
  deadLetter(model, message, 'failed', message.lastError)
}

/** Sends a message that is in no queue to the dead-letter destination of its queue. */
export function sendDeadLetter(
  model: ModelState,
  message: DeadMessage,
  reason: DeathReason,
  error?: ErrorLocation,
  source?: ModelMessage['source'],
  failedIn?: ModelConsumer['session'],
): void {
  const { queue, attempts = 0 } = message
  const protocol = failedIn?.protocol
  const receiver = receiverOf(model, message, failedIn?.user)
  if (receiver !== undefined && !mayReceiveDeadLetter(model, receiver)) return
  const { queues, streams = [], to } = deadLetterTargetOf(model, message, reason, protocol)
  if (queues.length + streams.length > 0) queue.deadLettered++
  else assertDeletionChosen(model, message, reason, protocol)
  const usage = deadLetterUsage(model, message, receiver)
  for (const stream of streams) {
    if (stream.deadLetters === undefined) model.fedGroups.add(stream.id)
    stream.deadLetters = (stream.deadLetters ?? 0) + 1
    stream.deadUsages = [...(stream.deadUsages ?? []), { usage, source: source?.message }]
    if (source !== undefined) stream.sources = (stream.sources ?? new Set()).add(source.message)
  }
  // The attempt that a failure ends is counted already.
  const death: ModelDeath = {
    queue: queue.name,
    reason,
    attempts: reason === 'rejected' ? attempts + 1 : attempts,
    wallMs: model.wallMs,
    count: 1,
    ...(error !== undefined && { error }),
    ...(to !== undefined && { to }),
    ...(model.machineVersion >= 5 && queue.owner !== undefined && { owner: queue.owner.user }),
    ...(model.machineVersion >= 5 && message.isDead && { origin: originOf(message) }),
  }
  const deaths = withDeath(message.deaths, death)
  const before = trailAfter(model, message, reason)
  const trail = before && { ...before, copies: before.copies * (queues.length + streams.length) }
  for (const target of queues) {
    const isDead = to === undefined || target.name === DEAD_LETTERS
    const hasNoTtl =
      model.machineVersion >= 10 && target.name === DEAD_LETTERS && model.settingOf(target, 'ttlMs') === undefined
    const ttlMs = hasNoTtl && (reason === 'expired' || reason === 'length') ? 14 * 24 * 60 * 60 * 1000 : undefined
    move(model, { ...message, usage }, target, { deaths, trail, isDead, source }, ttlMs)
    if (isDead && message.firstTakenMs !== undefined) model.messages.at(-1)!.firstTakenMs = message.firstTakenMs
  }
}

/** Appends a dead letter, or a redriven or moved message, to another queue, with its counters reset. */
function move(
  model: ModelState,
  message: DeadMessage,
  queue: ModelQueue,
  metadata: Pick<ModelMessage, 'deaths' | 'isDead' | 'trail' | 'source' | 'movedFrom'>,
  ttlMs?: number,
): void {
  join(
    model,
    {
      ...message,
      source: undefined,
      ...metadata,
      bytes: sizeOnLeaving(message),
      priority: lastingPriority(model, message),
    },
    queue,
    ttlMs,
  )
  model.totals.joined++
}

type DeadMessage = Portable & Pick<ModelMessage, 'queue'> & Partial<Pick<ModelMessage, 'attempts' | 'firstTakenMs'>>

/** The fields that a message keeps in every queue. */
type Portable = Pick<
  ModelMessage,
  | 'index'
  | 'position'
  | 'key'
  | 'priority'
  | 'sent'
  | 'bytes'
  | 'deaths'
  | 'isDead'
  | 'trail'
  | 'source'
  | 'movedFrom'
  | 'maxAttempts'
  | 'readAt'
  | 'usage'
>

/** Appends the message to the queue. It expires by its own TTL, or by that of the queue if that is shorter. */
export function join(
  model: ModelState,
  {
    index,
    position,
    key,
    priority,
    sent,
    bytes,
    deaths,
    isDead,
    trail,
    source,
    movedFrom,
    usage,
    maxAttempts,
    readAt,
  }: Portable,
  queue: ModelQueue,
  ttlMs = Number.POSITIVE_INFINITY,
): void {
  const ofQueue = model.settingOf(queue, 'ttlMs') ?? Number.POSITIVE_INFINITY
  const shortestMs = Math.min(ttlMs, ofQueue)
  // With 0 it leaves before anything else happens, unless a consumer has it at once.
  const expiresMs = model.timeMs + ((model.machineVersion >= 5 ? ttlMs : shortestMs) || 0.5)
  if (shortestMs === 0) queue.hasZeroTtl = true
  const fresh = {
    attempts: 0,
    failures: 0,
    crashCount: 0,
    maxAttempts,
    readAt,
    trail,
    movedFrom,
    source,
    usage,
    enqueuedAt: model.index,
    enqueuedMs: model.timeMs,
    state: { is: 'ready' } as const,
  }
  const message = { index, position, key, priority, sent, bytes, deaths, isDead, queue, expiresMs, ...fresh }
  forgetFailure(queue, message)
  joinTurns(model, message)
  queue.mayBeFull = true
  model.messages.push(message)
}

/** Adds a delayed or scheduled message. It is not enqueued yet, so only a deletion or purge of the queue removes it. */
export function enqueueLater(
  model: ModelState,
  message: Portable,
  queue: ModelQueue,
  state: PendingState | ScheduledState,
): void {
  const fresh = { attempts: 0, failures: 0, crashCount: 0, enqueuedMs: 0, expiresMs: Number.POSITIVE_INFINITY, state }
  model.messages.push({ ...message, queue, ...fresh })
}

/** Enqueues a delayed or scheduled message that is due. One that was redriven to a delay queue is a new one again. */
export function arrive(model: ModelState, due: ModelMessage, ttlMs: number | undefined): void {
  remove(model, due)
  const message = { ...due, deaths: [], trail: undefined, source: undefined }
  const way = wayAfterDelay(model, message)
  if (way !== undefined) {
    const destination = { ...way, headers: way.headers ?? '{}' }
    const queues = model.exchanges.some(({ name }) => name === way.exchange) && queuesReached(model, destination)
    if (!queues || queues.length + streamsReached(model, destination).length === 0) {
      model.totals.dropped++
      sendDeadLetter(model, message, 'failed')
      return
    }
    for (const queue of queues) {
      const stores = rememberedBy(model, model.settingOf(queue, 'deadLetter'), message.sent!, 1) !== undefined
      join(model, { ...message, bytes: sizeOnLeaving(message), sent: stores ? message.sent : undefined }, queue, ttlMs)
    }
    if (queues.length > 0) model.totals.joined += queues.length - 1
    else model.totals.dropped++
    return
  }
  join(model, message, message.queue, ttlMs)
  const job = Object.assign(model.messages.at(-1)!, { holds: message.holds, debounced: message.debounced })
  noteSuccessor(model, job)
}

/** The ready dead letters of a queue. */
export function deadLettersIn(model: ModelState, queue: ModelQueue): ModelMessage[] {
  return model.waitingIn(queue, 'ready').filter(({ isDead }) => isDead)
}

/**
 * Moves the next dead letters of a redrive, oldest first, one origin after the other. With a rate limit it moves a
 * batch ten times a second, or one message at a time if the rate is lower.
 */
export function continueRedrive(
  model: ModelState,
  redrive: ModelRedrive,
  refill: (most: number) => 'retry' | 'wait' | 'end',
): void {
  const { perSecond, isMove, max = Number.POSITIVE_INFINITY } = redrive
  const isAway = ({ queue, state }: ModelMessage) => queue === redrive.queue && ['open', 'delayed'].includes(state.is)
  if (redrive.inOrder && model.messages.some(isAway)) {
    redrive.nextMs = model.timeMs + 500
    return
  }
  const batchMax = perSecond === undefined ? Number.POSITIVE_INFINITY : Math.max(1, Math.floor(perSecond / 10))
  const most = Math.min(batchMax, max - redrive.moved)
  let moved = 0
  let mustWait = false
  let awaitsFeed = false
  while (moved < most && !mustWait && !redrive.isDone) {
    const letter = nextToMove(model, redrive)
    const target = letter && targetOf(model, redrive, letter)
    if (letter === undefined && redrive.movesUnread) {
      const next = refill(most - moved)
      if (next === 'retry') continue
      awaitsFeed = next === 'wait'
      if (awaitsFeed) break
    }
    if (letter === undefined || target === undefined) {
      redrive.isDone = true
      break
    }
    if (!isMove) redrive.reached = originOf(letter)
    if (!redrive.mayStop || !isFull(model, target, sizeOnLeaving(letter))) {
      moveBack(model, redrive, letter, target)
      moved++
    } else if (moved > 0) mustWait = true
    else {
      redrive.stoppedBy ??= { queue: target.name, reason: 'full' }
      redrive.isDone = redrive.to !== undefined
      // The name that follows directly.
      redrive.reached += ' '
    }
  }
  redrive.moved += moved
  redrive.isDone ||= redrive.moved === max
  redrive.nextMs = model.timeMs + (perSecond === undefined ? 1 : Math.ceil((moved * 1000) / perSecond))
  if (!awaitsFeed) return
  model.fedGroups.add(redrive.queue.id)
  if (perSecond === undefined || moved === 0) redrive.nextMs = model.timeMs + FEED_WAIT_MS
}

function targetOf(model: ModelState, redrive: ModelRedrive, letter: ModelMessage): ModelQueue | undefined {
  const target = redrive.to ?? model.queueNamed(originOf(letter))
  return target === redrive.queue ? undefined : target
}

export function nextToMove(model: ModelState, redrive: ModelRedrive): ModelMessage | undefined {
  const { queue, isMove, letters, reached } = redrive
  if (isMove) {
    const mayGo = (each: ModelMessage) => !redrive.mayStop || isSuspect(each) || busy(model, each) === 0
    return model
      .waitingIn(queue, 'ready')
      .find((each) => (redrive.movesUnread || letters.includes(each)) && mayGo(each))
  }
  const left = deadLettersIn(model, queue).filter((each) => {
    return letters.includes(each) && originOf(each) >= reached && targetOf(model, redrive, each) !== undefined
  })
  // A dead letter that the user may not access ends the redrive from its origin.
  const isBarred = (origin: string) => {
    const first = left.find((each) => originOf(each) === origin)!
    return (
      redrive.user !== undefined &&
      !mayHaveLettersOf(
        model,
        redrive.user,
        origin,
        first.deaths[0]!.owner,
        redrive.to === undefined ? 'write' : 'read',
      )
    )
  }
  return left
    .filter((each) => !isBarred(originOf(each)))
    .sort((a, b) => (originOf(a) < originOf(b) ? -1 : originOf(a) > originOf(b) ? 1 : 0))[0]
}

/** A message that returns to a queue in which it was a dead letter is one again. */
export function moveBack(
  model: ModelState,
  { isMove }: Pick<ModelRedrive, 'isMove'>,
  letter: ModelMessage,
  target: ModelQueue,
): void {
  remove(model, letter)
  model.totals[isMove ? 'moved' : 'redriven']++
  const isBack = !isMove && target.name === originOf(letter)
  const former = isBack ? letter.deaths.find(({ queue }) => queue === letter.deaths[0]!.origin) : undefined
  const deaths = former === undefined ? letter.deaths : [former, ...letter.deaths.filter((each) => each !== former)]
  const trail = model.machineVersion >= 5 ? { queues: [], copies: 1 } : undefined
  const source = letter.source && { ...letter.source, keepsKey: false }
  const isFirstStep = model.machineVersion >= 6 && deaths.length === 0
  const movedFrom = letter.movedFrom ?? (isFirstStep ? letter.queue.name : undefined)
  const metadata = { deaths, trail, isDead: former !== undefined, source, movedFrom }
  if (isMove || metadata.isDead || wayAfterDelay(model, { ...letter, queue: target }) === undefined)
    return move(model, letter, target, metadata)
  const waiting = { ...letter, ...metadata, bytes: sizeOnLeaving(letter), priority: lastingPriority(model, letter) }
  enqueueLater(model, waiting, target, { is: 'pending', untilMs: model.timeMs, ttlMs: undefined })
  model.totals.joined++
}

function originOf({ deaths }: Pick<ModelMessage, 'deaths'>): string {
  return deaths[0]!.queue
}
