/**
 * Applies publish frames. This is the machine's hot path: its cost grows with the number of frames and of ranges of
 * messages with the same topic. Each entry has a budget for routing work. When a frame exhausts it, the remaining
 * messages are not applied. The effect `gap` reports that, and they are sent again.
 */

import { FrameKind, logHeader } from '../../../wire/frame.ts'
import { onlyAcknowledges, type PublishFrame, readPublishFrame } from '../../../wire/frames/publish.ts'
import { hasValidHeader, publishHeader } from '../../../wire/frames/publish-header.ts'
import { readRefusedPublishFrame } from '../../../wire/frames/refused-publish.ts'
import { limits } from '../../../wire/limits.ts'
import { attributeBitsIn, type CommonAttributes, DEADLINE_BIT, DedupMode } from '../../../wire/message/attributes.ts'
import { hasClaims, ownDedupId } from '../../../wire/model/permissions/principal.ts'
import { NARROW_ROUTE_QUEUES, ORDERED_COPY_ROUTING_COST, WIDE_ROUTE_COST } from '../base/constants.ts'
import { type Rules, ttlMsMaxOf } from '../base/rules.ts'
import { mergeOnWrite } from '../commands/defaults.ts'
import {
  append,
  capacityIn,
  capacityOn,
  deadLetterRefused,
  enqueueWhereNotFull,
  finishAppend,
  isFastPath,
  isLater,
  rejectionOf,
  rejectionWhenFull,
  store,
  storeMax,
} from '../delivery/admit.ts'
import { dedupPrefix, dedupProblem, duplicateOf, holderOf, remember, retainsId } from '../delivery/dedup.ts'
import { KeyWrites, keepsKeys } from '../delivery/key-writes.ts'
import { findFull, mayReject } from '../delivery/overflow.ts'
import { applyFlow } from '../flows/apply.ts'
import { createDelayQueue } from '../lifecycle/delay-queues.ts'
import { delayedRoute } from '../lifecycle/delayed-exchanges.ts'
import { applyPipeline, applyProduce } from '../protocols.ts'
import { appendRoute } from '../routing/append.ts'
import { publishAuthorizer } from '../routing/authorize.ts'
import { denyOptions } from '../routing/claims.ts'
import type { RoutingRejection } from '../routing/exchanges.ts'
import { route } from '../routing/route.ts'
import { countOf } from '../routing/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { DedupKey } from '../state/dedup/key.ts'
import type { Attachment } from '../state/effect.ts'
import {
  canRetainOutcome,
  forgetSeen,
  isSequence,
  type Rejection,
  rejectFrame,
  rejectTransaction,
  retainOutcome,
  sendOutcome,
} from '../state/outcomes.ts'
import type { Queue, Route, Session, State } from '../state/state.ts'
import { endWithinQuota } from '../state/usage/planned.ts'
import { hasDiskQuota, quotaOwnerOf } from '../state/usage/quota-owners.ts'
import { admitRoute, publishPasses } from './admission.ts'
import { dedupModeRejection, storeWithId } from './job-ids.ts'
import { positionOf, reportOffsets } from './receipts.ts'
import { applyTransaction } from './transaction.ts'

/**
 * Applies a frame with messages. Kafka batches, Redis pipelines and transactions are passed to their own code. In any
 * other frame each message is applied separately: a repeated one is skipped, one with an invalid topic is rejected, and
 * every other one goes to all queues and streams that are bound to its topic.
 */
export function applyPublish(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
): void {
  const { rules, machineVersion, memory, usage, clockMs } = context.state
  const read = readPublishFrame(bytes, view, at, length, !rules.hasAttributes, ttlMsMaxOf(rules))
  const bits = read?.attributeBits ?? (hasValidHeader(view, at, length) ? publishHeader.attributeBits(view, at) : 0)
  if (bits > attributeBitsIn(machineVersion)) {
    rejectUnknownAttribute(context, session, to, view, at)
    return
  }
  const frame = read && isKnown(rules, read) ? read : undefined
  if (!rules.keepsByteOrderMarks) frame?.dropByteOrderMarks()
  if (!rules.countsSizesByFlag) frame?.countSizesAsVersion4()
  usage.quotaOwner = quotaOwnerOf(context.state, session.user)
  usage.sender = session.user
  usage.session = session.id
  if (hasClaims(session.user)) context.state.senders.add(session.id, session.user)
  processFrame(context, session, to, view, at, frame?.sequences, (from) => {
    if (frame!.kind === FrameKind.pipeline) return applyPipeline(context, session, to, frame!, from)
    // Only the client knows whether its caller still waits. A refusal would let its later writes overtake this one.
    if ((bits & DEADLINE_BIT) !== 0 && frame!.kind === FrameKind.publish && frame!.isLate(from, clockMs)) {
      context.effects.push({ type: 'late', to, clockMs })
      return from
    }
    if (memory.isRaised && !onlyAcknowledges(view, at) && !publishPasses(context.state, session, frame!)) {
      const isPlain = frame!.kind === FrameKind.publish && frame!.acks === undefined
      if (isPlain && memory.level === 'high') return publishFrom(context, session, to, frame!, from, true)
      const rejectAll = publishHeader.isAtomic(view, at) ? rejectTransaction : reject
      return rejectAll(context, session, to, from, frame!.sequences, memory.rejection)
    }
    if (frame!.kind === FrameKind.batch) return applyProduce(context, session, to, frame!, from)
    if (frame!.kind === FrameKind.flow) return applyFlow(context, session, to, frame!, from)
    if (from < frame!.count) createDelayQueue(context, frame!)
    const acks = frame!.acks
    if (acks === undefined) return publishFrom(context, session, to, frame!, from)
    return applyTransaction(context, session, to, frame!, acks, from)
  })
  usage.quotaOwner = undefined
  usage.sender = undefined
  usage.session = undefined
  if (context.refused !== undefined) deadLetterRefused(context)
}

/** A frame that uses a feature of a later machine version is rejected like one that cannot be decoded. */
function isKnown(rules: Rules, frame: PublishFrame): boolean {
  return (rules.rejectsInTransactions || !frame.hasRejects) && (rules.hasStreams || frame.kind === FrameKind.publish)
}

/**
 * Rejects all messages of a frame that uses a message attribute of a later machine version. Only the header is read,
 * since the size of that attribute is unknown. The frame's sequence numbers are used up, so the sender's session can
 * continue. Machine versions without extended frames treat such a frame as undecodable instead.
 */
function rejectUnknownAttribute(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  view: DataView,
  at: number,
): void {
  const count = logHeader.count(view, at)
  const number = 31 - Math.clz32(publishHeader.attributeBits(view, at))
  const message = `the frame has the message attribute ${number}, which machine version ${context.state.machineVersion} does not know`
  const rejectAll = publishHeader.isAtomic(view, at) ? rejectTransaction : reject
  processFrame(context, session, to, view, at, context.state.rules.hasExtendedFrames ? count : undefined, (from) =>
    rejectAll(context, session, to, from, count, { code: 'Unsupported', message }),
  )
}

/**
 * Applies a publish that the leader has marked as refused, as it does when the disks are full. Every message is
 * rejected with the error code in the frame.
 */
export function applyRefusedPublish(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  view: DataView,
  at: number,
  length: number,
): void {
  const isFirstVersion = !context.state.rules.hasAttributes
  const frame = readRefusedPublishFrame(view, at, length, isFirstVersion, context.state.rules.hasStreams)
  processFrame(context, session, to, view, at, frame?.count, (from) => {
    const { count, code, isTransaction } = frame!
    const rejection = { code, message: 'the cluster has no room on its disks' }
    if (isTransaction) return rejectTransaction(context, session, to, from, count, rejection)
    return reject(context, session, to, from, count, rejection)
  })
}

/**
 * Handles the sequence numbers of a publish frame: resends the outcomes of messages that were applied before, calls
 * `apply` for the others, and confirms them. `apply` returns the number of the first message that it did not apply.
 * `count` is undefined if the frame cannot be decoded, which rejects the frame.
 */
function processFrame(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  view: DataView,
  at: number,
  count: number | undefined,
  apply: (from: number) => number,
): void {
  const first = logHeader.sequence(view, at)
  const countMax = context.state.rules.hasHigherKafkaLimits ? limits.batchRecordsMax : limits.batchMessagesMax
  if (count === undefined || count > countMax || !isSequence(first) || !isSequence(first + count - 1)) {
    rejectFrame(context, to, first, 'a publish frame that does not decode')
    return
  }
  forgetSeen(context.state, session, logHeader.seen(view, at))
  const expected = session.lastSequence + 1
  if (first > expected) {
    context.effects.push({ type: 'gap', to, expected })
    return
  }
  const repeats = Math.min(expected - first, count)
  repeatOutcomes(context, session, to, first, repeats)
  const applied = apply(repeats)
  if (session.lastSequence >= expected && context.state.rules.indexesPublishes)
    context.state.publishes.add(session.id, expected, context.index)
  context.effects.push({ type: 'confirm', to, upTo: session.lastSequence })
  if (applied < count) context.effects.push({ type: 'gap', to, expected: session.lastSequence + 1 })
}

/** Answers messages that the client has resent although they were already applied. */
function repeatOutcomes(context: ApplyContext, session: Session, to: Attachment, first: number, count: number): void {
  if (session.outcomes.size === 0) return
  for (let sequence = first; sequence < first + count; sequence++) {
    const outcome = session.outcomes.get(sequence)
    if (outcome !== undefined) sendOutcome(context, to, outcome)
  }
}

/**
 * Routes and stores the messages of an ordinary publish frame, from message number `from` on. Returns the number of the
 * first one that was not applied, for example because the entry's routing budget is used up.
 */
function publishFrom(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  frame: PublishFrame,
  from: number,
  isUnderAlarm = false,
): number {
  const { state } = context
  const { count } = frame
  const authorize = publishAuthorizer(state, session)
  const checksOptions = hasClaims(session.user)
  const routes: (Route | RoutingRejection | undefined)[] = []
  for (let i = from; i < count;) {
    if (context.routing <= 0) return i
    const topic = frame.topicNumber(i)
    // The messages of a range may differ in key and priority, which `denyOptions` checks.
    const rangeEnd = checksOptions && frame.isOrdered ? i + 1 : frame.rangeEnd(i)
    let routed = routes[topic]
    if (routed === undefined) {
      routed = authorize?.(frame.topic(topic)) ?? route(state, frame.topic(topic))
      if (isUnderAlarm) routed = admitRoute(state, frame.topic(topic), routed)
      routes[topic] = routed
      // Charge the full routing cost even for a cached route. The caches of replicas differ, but the cost must be the
      // same on all of them.
      context.routing -= routed.cost ?? 0
      if (!('code' in routed)) mergeOnWrite(context, session, frame.topic(topic), routed)
    }
    if (checksOptions && !('code' in routed))
      routed = denyOptions(state, session, frame.topic(topic), frame.attributesOf(i)) ?? routed
    i =
      'code' in routed
        ? reject(context, session, to, i, rangeEnd, routed)
        : publishRange(context, session, to, frame, i, rangeEnd, routed)
    if (!('code' in routed) && routed.queues.length > NARROW_ROUTE_QUEUES && state.rules.chargesWideRoutes)
      context.routing -= WIDE_ROUTE_COST * (routed.queues.length - NARROW_ROUTE_QUEUES)
    if (i < rangeEnd) return i
  }
  return count
}

/**
 * Applies consecutive messages of a frame that have the same route. Their attributes may differ only in key, priority
 * and `dedupId`. Returns the index in the frame of the first message that was not applied.
 */
function publishRange(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  frame: PublishFrame,
  from: number,
  rangeEnd: number,
  topicRoute: Route,
): number {
  const { state } = context
  const topic = frame.topic(frame.topicNumber(from))
  const attributes = frame.commonAttributesOf(from)
  const appended = appendRoute(state, session, topicRoute, topic, attributes)
  if ('code' in appended) return reject(context, session, to, from, rangeEnd, appended)
  const routed = delayedRoute(state, appended, topic, attributes)
  // A message from a link may skip some of the queues and streams on its route. The skipped targets still count toward
  // the routing budget.
  if (routed !== topicRoute) context.routing -= Math.max(0, countOf(topicRoute) - countOf(routed))
  const isPlain = attributes === undefined && isFastRoute(state, routed, attributes)
  const next = isPlain ? publishFast(context, session, frame, from, rangeEnd, routed.queues) : from
  if (next === rangeEnd || (next > from && context.routing <= 0)) return next
  return publishChecked(context, session, to, frame, next, rangeEnd, routed, attributes)
}

/**
 * Whether messages on this route can take the fast path. The route must lead only to queues. Neither these queues nor
 * the sender's quotas may require a check of each message.
 */
function isFastRoute(
  state: State,
  { queues, streams, dedupScope }: Route,
  attributes: CommonAttributes | undefined,
): boolean {
  const { quotaOwner } = state.usage
  if (streams?.length || dedupScope !== undefined || (quotaOwner !== undefined && hasDiskQuota(state, quotaOwner)))
    return false
  return !mayReject(state, queues) && isFastPath(state, queues, attributes)
}

/** Continues `publishRange` for messages that have attributes or may be rejected. */
function publishChecked(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  frame: PublishFrame,
  from: number,
  rangeEnd: number,
  routed: Route,
  attributes: CommonAttributes | undefined,
): number {
  const { state } = context
  const topic = frame.topic(frame.topicNumber(from))
  const { queues, target } = routed
  const recipients = countOf(routed)
  const invalid = rejectionOf(state, routed, topic, attributes)
  // If a queue has a length limit, each message is checked separately, since the queue may reject one and accept the
  // next. Delayed messages need no such check, because they are not enqueued yet.
  const mayBeFull = mayReject(state, queues) && !isLater(state, attributes)
  const hasKeys = invalid === undefined && keepsKeys(routed)
  const reportsPositions = session.reportsPositions && frame.hasDedupIds && target === undefined
  const quotaOwner = hasDiskQuota(state, state.usage.quotaOwner) ? state.usage.quotaOwner : undefined
  const mode = attributes?.dedupMode ?? 0
  const isDebounced = mode === DedupMode.debounce
  const mayBeHeld = mode !== 0 || (frame.hasDedupIds && queues[0]?.jobIds !== undefined)
  const isFast = invalid === undefined && !reportsPositions && !mayBeHeld && isFastRoute(state, routed, attributes)
  const name = frame.hasDedupIds ? new DedupKey(dedupPrefix(routed, topic) + ownDedupId(session.user, '')) : undefined
  for (let i = from; i < rangeEnd;) {
    if (isFast) i = publishFast(context, session, frame, i, rangeEnd, queues, name, attributes?.dedupMs)
    if (i === rangeEnd || (i > from && context.routing <= 0)) return i
    if ((target !== undefined || reportsPositions || mode !== 0) && !canRetainOutcome(state, session)) return i
    const hasId = frame.hasDedupId(i)
    const misused = mode === 0 ? undefined : dedupModeRejection(topic, attributes!, hasId)
    if (misused !== undefined) {
      i = reject(context, session, to, i, i + 1, misused)
      continue
    }
    if (hasId) name!.read(frame, i)
    const holder = hasId && mayBeHeld ? holderOf(routed, name!) : undefined
    if (hasId && !isDebounced) {
      const previous = holder ?? state.dedup.find(name!, state.timeMs)
      if (previous !== undefined) {
        if (!canRetainOutcome(state, session)) return i
        state.totals.duplicates++
        const result = reportsPositions
          ? { ...duplicateOf(previous), ...positionOf(context, i) }
          : duplicateOf(previous)
        retainOutcome(context, session, to, { sequence: ++session.lastSequence, result })
        i++
        continue
      }
    }
    const most =
      mayBeFull || hasKeys ? i + 1 : Math.min(frame.orderedEnd(i, rangeEnd), i + storeMax(context, routed, attributes))
    const fitting =
      quotaOwner === undefined || hasKeys || invalid !== undefined
        ? most
        : endWithinQuota(state, quotaOwner, routed, frame, i, most)
    const end = typeof fitting === 'number' ? fitting : most
    // If the job takes its dedup id over from another job of the same user, the id already counts toward the limits.
    const isNewId = hasId && retainsId(routed) && holder?.user !== session.user
    const dedupRejection = isNewId ? dedupProblem(state, session, 1, name!.characters) : undefined
    const problem =
      invalid ??
      dedupRejection ??
      (typeof fitting === 'number' ? undefined : fitting) ??
      (hasKeys ? new KeyWrites(state).reserve(routed, frame, i, attributes, isLater(state, attributes)) : undefined)
    const full = mayBeFull && problem === undefined ? findFull(context, queues, frame.countedSize(i)) : undefined
    const rejection = problem ?? full?.rejection
    const taken = rejection === undefined ? Math.min(end - i, capacityOn(state, routed, attributes)) : 0
    // Messages with a dedup id are stored one at a time, and all others in batches.
    const withId =
      taken > 0 && hasId
        ? storeWithId(context, session, routed, frame, i, attributes, name!, session.lastSequence + 1)
        : undefined
    const ranges = withId?.ranges ?? (taken > 0 ? store(context, routed, frame, i, taken, attributes) : 0)
    const replaced = withId?.replaced
    if (taken > 0 && target !== undefined) reportOffsets(context, session, to, target, frame, i, taken)
    if (taken > 0 && hasId && (reportsPositions || replaced !== undefined)) {
      const result = {
        ...(reportsPositions && positionOf(context, i)),
        ...(replaced && { replacedSession: replaced.session, replacedSequence: replaced.sequence }),
      }
      retainOutcome(context, session, to, { sequence: session.lastSequence + 1, result })
    }
    context.routing -= state.rules.countsSplitRanges ? Math.max(ranges, recipients) : recipients
    if (taken > 0 && frame.isOrdered) context.routing -= fanOutCost(state.rules, queues)
    session.lastSequence += taken
    i += taken
    if (i < end) {
      const rejected = i
      i = reject(context, session, to, i, end, rejection ?? rejectionWhenFull(state, routed))
      if (full !== undefined && i > rejected)
        enqueueWhereNotFull(context, routed, full.queue, frame, rejected, attributes)
    }
    if (i < end) return i
  }
  return rangeEnd
}

/**
 * The fast path: stores the messages of a range, and stops early only at one that needs special handling, such as a
 * duplicate. Returns the number of the first remaining message. A frame may have thousands of messages, so work that is
 * the same for all of them is done once.
 */
function publishFast(
  context: ApplyContext,
  session: Session,
  frame: PublishFrame,
  from: number,
  rangeEnd: number,
  queues: readonly Queue[],
  name?: DedupKey,
  dedupMs?: number,
): number {
  const { state } = context
  const capacity = capacityIn(state, queues)
  const { isOrdered } = frame
  const cost = isOrdered ? queues.length + fanOutCost(state.rules, queues) : queues.length
  let i = from
  while (i < rangeEnd && context.routing > 0) {
    const hasId = name !== undefined && frame.hasDedupId(i)
    if (hasId) {
      name.read(frame, i)
      if (state.dedup.find(name, state.timeMs) !== undefined) break
      if (queues.length > 0 && dedupProblem(state, session, 1, name.characters) !== undefined) break
    }
    const end = frame.orderedEnd(i, rangeEnd)
    if (end - from > capacity) break
    if (isOrdered) append(context, queues, frame, i, end - i)
    context.routing -= cost
    session.lastSequence += end - i
    if (hasId && queues.length > 0) remember(state, session, name, dedupMs)
    i = end
  }
  if (i === from) return from
  if (!isOrdered) append(context, queues, frame, from, i - from)
  finishAppend(context, queues, frame, from, i - from)
  return i
}

/** The extra routing cost of messages with a key or a priority, of which each queue stores its own copy. */
function fanOutCost(rules: Rules, queues: readonly Queue[]): number {
  return rules.countsSeparateMessages ? ORDERED_COPY_ROUTING_COST * Math.max(0, queues.length - 1) : 0
}

/**
 * Rejects the frame's messages `from` to `end` (exclusive), as long as the session may retain further outcomes. Returns
 * the number of the first message that was not rejected.
 */
function reject(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  from: number,
  end: number,
  { code, message, result }: Rejection,
): number {
  for (let i = from; i < end; i++) {
    if (!canRetainOutcome(context.state, session)) return i
    retainOutcome(context, session, to, { sequence: ++session.lastSequence, code, message, ...(result && { result }) })
  }
  return end
}
