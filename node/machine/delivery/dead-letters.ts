/**
 * Dead letters: messages that were rejected or that failed too often. They leave their queue and are appended to
 * another one, with their counters reset. Their bodies stay where they are in the log. Dead letters for a stream wait
 * until the leader has copied them (apply/dead-letter-copy.ts).
 */

import type { DeathReason } from '../../../wire/frames/deliver.ts'
import { defaults, limits } from '../../../wire/limits.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import {
  type DeadLetterRecord,
  type ErrorLocation,
  isSameRecord,
  type MessageMetadata,
  withDeadLetterRecord,
  withTransfer,
} from '../backlog/message-metadata.ts'
import { type MessageRange, partOf } from '../backlog/order-key.ts'
import { hasIncompleteChild, hasParentOrCancelledJob } from '../flows/returns.ts'
import { trackFailures } from '../flows/tracking.ts'
import { countedAsDeadLetter, receiverOf } from '../routing/dead-letter-owners.ts'
import { deadLetterRefusal } from '../routing/dead-letter-permissions.ts'
import {
  deadLetterDestination,
  deadLetterRoute,
  hasTooManyHops,
  nextHop,
  queuesPassed,
  streamsForDeadLetter,
} from '../routing/dead-letters.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { reordered } from '../state/priorities.ts'
import { withEstimatedSize } from '../state/size-estimate.ts'
import { isPermanent, Queue, type State, type Stream, settingOf } from '../state/state.ts'
import { mayReceiveDeadLetter } from '../state/usage/shares.ts'
import { enqueue } from './enqueue.ts'
import { finishJobs } from './job-tracking.ts'
import { dropsOnlyByDefault, isFailure, keepsForSdk, keepsUnrouted, ttlOfDeadLetter } from './kept-dead-letters.ts'

/**
 * The default dead-letter queue, for all queues that name no other one. The upgrade to machine version 4 creates it.
 */

/** The id of the default dead-letter queue. Generated ids are far higher. */
const DEAD_LETTERS_ID = 1

interface Targets {
  readonly queues: readonly Queue[]
  readonly streams: readonly Stream[]
}

export function createDeadLetterQueue({ queues }: State): void {
  if (queues.has(DEAD_LETTERS)) return
  const queue = new Queue(DEAD_LETTERS_ID, DEAD_LETTERS, true, undefined)
  queue.settings = { ttlMs: defaults.deadLetterTtlMs }
  queues.set(DEAD_LETTERS, queue)
}

/**
 * Returns the queue that gets the dead letters of `queue`. Returns undefined if they are deleted, or republished.
 * `isRefused` tells whether the user who set `deadLetter` has lost the permissions for it.
 */
export function deadLetterQueue(
  state: State,
  queue: Queue,
  reason: DeathReason,
  isRefused = deadLetterRefusal(state, queue) !== undefined,
): Queue | undefined {
  if (queue.name === DEAD_LETTERS) return undefined
  if (isRefused) return defaultQueue(state)
  const setting = settingOf(state, queue, 'deadLetter')
  if (typeof setting === 'object') return undefined
  // With `deadLetter: false`, dead letters are deleted. Messages that reached `maxAttempts` are kept, because only an
  // operator can have set that limit on such a queue.
  if (setting === false && reason !== 'failed') return undefined
  const named = typeof setting === 'string' && setting !== queue.name ? state.queues.get(setting) : undefined
  return named ?? defaultQueue(state)
}

function defaultQueue({ queues }: State): Queue | undefined {
  const fallback = queues.get(DEAD_LETTERS)
  return fallback !== undefined && isPermanent(fallback) ? fallback : undefined
}

/**
 * Dead-letters messages that were already taken out of `queue`. The caller must subtract them from the counters.
 * `failedIn` is the session of the consumer in which they have failed, if any.
 */
export function makeDeadLetters(
  context: ApplyContext,
  queue: Queue,
  range: MessageRange,
  reason: DeathReason,
  error: ErrorLocation | undefined,
  failedIn?: { readonly protocol?: string | undefined; readonly user?: string | undefined },
  source?: MessageMetadata['source'],
  child?: DeadLetterRecord['child'],
): void {
  const { state } = context
  const needsCheck = queue.flowJobs !== undefined && hasParentOrCancelledJob(state, queue, range)
  const receiver = receiverOf(state, queue, range.metadata, failedIn?.user)
  if ((needsCheck || receiver !== undefined) && range.count > 1) {
    for (let i = 0; i < range.count; i++)
      makeDeadLetters(context, queue, partOf(range, i, 1), reason, error, failedIn, source)
    return
  }
  const job = needsCheck ? state.flows.at(queue, range) : undefined
  if (job?.isCancelled) return finishJobs(state, queue, range, 'cancelled')
  if (queue.flowJobs !== undefined && state.rules.resumesFlows) trackFailures(state, queue, range, error)
  const isOfSdk = keepsForSdk(state, failedIn?.protocol)
  const ignoresSetting = deadLetterRefusal(state, queue) !== undefined || (isOfSdk && dropsOnlyByDefault(state, queue))
  const setting = queue.name === DEAD_LETTERS || ignoresSetting ? undefined : settingOf(state, queue, 'deadLetter')
  const route = typeof setting === 'object' ? setting : undefined
  // A job leaves its flow when its dead letter is republished, since republishing may make several copies.
  if (route !== undefined) finishJobs(state, queue, range, reason)
  if (route !== undefined && 'drop' in route) return
  if (receiver !== undefined && !mayReceiveDeadLetter(state, receiver)) {
    if (route === undefined) finishJobs(state, queue, range, reason)
    if (route === undefined && deadLetterQueue(state, queue, reason, ignoresSetting) === undefined) return
    context.deletedDeadLetters ??= new Map()
    context.deletedDeadLetters.set(receiver, (context.deletedDeadLetters.get(receiver) ?? 0) + 1)
    return
  }
  const to = route && deadLetterDestination(state, queue, route, range.metadata)
  const origin = state.rules.tracksTransfers && range.metadata?.isDead ? range.metadata.deaths[0]!.queue : undefined
  const record = sharedRecord(context, {
    queue: queue.name,
    reason,
    attempts: range.attempts,
    wallMs: state.wallMs,
    count: 1,
    ...(error && { error }),
    ...(child && { child }),
    ...(to !== undefined && { to }),
    ...(origin !== undefined && { origin }),
    ...(queue.owner !== undefined && state.rules.hasSelfService && { owner: queue.owner.user }),
    ...(queue.isTransient && state.rules.keepsSharedLists && { pushedAt: queue.pushedAt! }),
  })
  const died = countedAsDeadLetter(
    state,
    queue,
    withDeadLetterRecord(withEstimatedSize(queue, range.metadata), record, source),
    receiver,
  )
  const metadata = state.rules.boundsDeadLetters ? withTransfer(died, nextHop(range.metadata, reason)) : died
  const fallback = defaultQueue(state)
  if (to !== undefined && fallback !== undefined && mustDefer(context, fallback))
    defer(context, queue, fallback, range, metadata)
  else {
    let named = route === undefined ? deadLetterQueue(state, queue, reason, ignoresSetting) : fallback
    // A flow's parent with an incomplete child must not return to its own queue through a dead-letter cycle.
    if (job?.continues === false && job.queueName === named?.name && hasIncompleteChild(job)) named = fallback
    // A parent that has waited in the default dead-letter queue has nowhere else to go. It stays, and leaves its flow.
    const stays = child !== undefined && queue === fallback && state.rules.keepsFailedMessages
    if (stays) named = fallback
    const stream = typeof setting === 'string' ? state.streams.get(setting) : undefined
    const targets =
      to === undefined ? namedTargets(state, named, stream, metadata) : routedTargets(context, metadata, isOfSdk)
    if (route === undefined) finishJobs(state, queue, range, reason, stays ? undefined : targets.queues[0])
    if (targets.queues.length + targets.streams.length === 0) return
    state.totals.joined += range.count * targets.queues.length
    enqueueDead(context, queue, targets, range, metadata)
  }
  queue.deadLettered += range.count
  context.deaths ??= new Map()
  context.deaths.set(reason, (context.deaths.get(reason) ?? 0) + range.count)
}

/**
 * Returns the targets of a dead letter whose `deadLetter` setting names a queue or stream. A dead letter that would
 * enter a cycle goes to the default dead-letter queue.
 */
function namedTargets(
  state: State,
  named: Queue | undefined,
  stream: Stream | undefined,
  metadata: MessageMetadata,
): Targets {
  const streams = stream === undefined ? [] : streamsForDeadLetter(state, [stream], metadata)
  if (streams.length > 0) return { queues: [], streams }
  const isCycle = named !== undefined && (hasTooManyHops(metadata) || queuesPassed(metadata)?.has(named.name))
  const target = isCycle ? defaultQueue(state) : named
  return { queues: target === undefined ? [] : [target], streams }
}

/**
 * Returns the targets of a dead letter that is republished. If the route is unknown, forbidden or exceeds the limit of
 * hops or copies, the default dead-letter queue gets the message. It also gets one that reaches nothing, if `isKept` is
 * true or the message's queue keeps those.
 */
function routedTargets(context: ApplyContext, metadata: MessageMetadata, isKept: boolean): Targets {
  const { state } = context
  const { queues, streams = [], cost } = deadLetterRoute(state, metadata)
  context.deadLetterRouting -= cost
  const isUnrouted = queues?.length === 0 && streams.length === 0
  if (queues === undefined || (isUnrouted && (isKept || keepsUnrouted(state, metadata.deaths[0]!.queue))))
    return { queues: [defaultQueue(state)].filter((queue) => queue !== undefined), streams }
  return { queues, streams }
}

function enqueueDead(
  context: ApplyContext,
  from: Queue,
  { queues, streams }: Targets,
  range: MessageRange,
  died: MessageMetadata,
): void {
  const { index, position, count } = range
  const { transfer, deaths } = died
  const dead =
    transfer === undefined
      ? died
      : withTransfer(died, { ...transfer, copies: transfer.copies * (queues.length + streams.length) })
  // A dead letter that is republished to a topic or exchange arrives as an ordinary message, unless it ends up in the
  // default dead-letter queue.
  const elsewhere = deaths[0]!.to === undefined ? dead : { ...dead, isDead: false, firstTakenMs: 0 }
  for (const to of queues) {
    const metadata = reordered(context.state, from, to, to.name === DEAD_LETTERS ? dead : elsewhere)
    context.state.recorder?.arrived(to, { index, position, count, metadata })
    const ttlMs = ttlOfDeadLetter(context.state, to, deaths[0]!.reason)
    enqueue(context, to, { index, position, count, attempts: 0, ...context.nextOrderKey(count), metadata }, ttlMs)
  }
  if (streams.length === 0) return
  const metadata = reordered(context.state, from, defaultQueue(context.state) ?? from, dead)
  holdForStreams(context, streams, { index, position, count, attempts: 0, ...context.nextOrderKey(count), metadata })
}

/**
 * Holds dead letters until the leader copies them into their target streams. At most `limits.queueMessagesMax` may wait
 * for all streams together. Any further dead letters go to the default dead-letter queue.
 */
function holdForStreams(context: ApplyContext, streams: readonly Stream[], range: MessageRange): void {
  const waiting = context.state.streamDeadLetters
  if (waiting.count + range.count * streams.length > limits.queueMessagesMax) return keepInDefaultQueue(context, range)
  for (const stream of streams) {
    if (waiting.of(stream.id) === undefined) context.effects.push({ type: 'backfillDue', queue: stream.id })
    waiting.add(stream, range)
  }
}

/** For dead letters that their target stream cannot accept. */
export function keepInDefaultQueue(context: ApplyContext, range: MessageRange): void {
  const fallback = defaultQueue(context.state)
  if (fallback === undefined) return
  context.state.totals.joined += range.count
  context.state.recorder?.arrived(fallback, range)
  enqueue(context, fallback, { ...range, ...context.nextOrderKey(range.count) })
}

function mustDefer(context: ApplyContext, fallback: Queue): boolean {
  return context.state.rules.boundsDeadLetters && (context.deadLetterRouting <= 0 || fallback.backlog.unrouted > 0)
}

/**
 * Holds dead letters until a later entry routes them. They wait as delayed messages of the default dead-letter queue,
 * since their own queue may be deleted meanwhile.
 */
function defer(
  context: ApplyContext,
  from: Queue,
  fallback: Queue,
  { index, position, count }: MessageRange,
  died: MessageMetadata,
): void {
  const { state } = context
  const metadata = reordered(state, from, fallback, died)
  state.totals.joined += count
  fallback.backlog.postpone(
    { index, position, count, attempts: 0, ...context.nextOrderKey(count), metadata },
    state.timeMs,
  )
  state.timers.setNoLater(fallback.release, state.timeMs)
}

/**
 * Routes dead letters that were deferred because a log entry had used up its routing budget. The cluster's message
 * totals already include one copy of each dead letter (see `defer`).
 */
export function routeDeferred(context: ApplyContext, fallback: Queue, range: MessageRange): void {
  const { totals, rules } = context.state
  // The protocol of the consumer is no longer known, so a failed message is kept as if that had been the SDK.
  const isKept = rules.keepsFailedMessages && isFailure(range.metadata!.deaths[0]!.reason)
  const targets = routedTargets(context, range.metadata!, isKept)
  if (targets.queues.length > 0) totals.joined += range.count * (targets.queues.length - 1)
  else if (targets.streams.length > 0) totals.moved += range.count
  else totals.dropped += range.count
  enqueueDead(context, fallback, targets, range, range.metadata!)
}

/** Dead-letters or deletes expired messages, which must not be in flight. Returns their number. */
export function expire(context: ApplyContext, queue: Queue, range: MessageRange): number {
  queue.settled += range.count
  context.state.totals.died += range.count
  if (settingOf(context.state, queue, 'deleteExpired')) finishJobs(context.state, queue, range, 'expired')
  else makeDeadLetters(context, queue, range, 'expired', undefined)
  return range.count
}

/** Reuses the last dead-letter record if it equals `record`, so that a batch of dead letters shares one object. */
function sharedRecord(context: ApplyContext, record: DeadLetterRecord): DeadLetterRecord {
  if (context.lastRecord === undefined || !isSameRecord(context.lastRecord, record)) context.lastRecord = record
  return context.lastRecord
}
