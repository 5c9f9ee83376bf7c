/**
 * Applies publish frames. This is the machine's hot path: its cost grows with the number of frames and of runs of
 * messages with the same topic. Each entry has a routing budget for its runs. When a frame exhausts it, the remaining
 * messages are not applied. Their sender sees a gap, and sends them again.
 */
import { logHeader } from '../../../wire/frame.ts'
import { type PublishFrame, readPublishFrame } from '../../../wire/frames/publish.ts'
import { readRefusedPublishFrame } from '../../../wire/frames/refused-publish.ts'
import { ttlMsMaxOf } from '../base/rules.ts'
import {
  append,
  divide,
  isLater,
  joinAll,
  put,
  putMax,
  queueFull,
  refusalOf,
  roomIn,
  takeAsTheyCome,
} from '../delivery/admit.ts'
import { dedupPlace, dedupProblem, duplicateOf, remember } from '../delivery/dedup.ts'
import { findFull, mayRefuse } from '../delivery/overflow.ts'
import { publishJudge } from '../routing/authorize.ts'
import type { RoutingRejection } from '../routing/exchanges.ts'
import { route } from '../routing/route.ts'
import type { Step } from '../state/apply-context.ts'
import { DedupName } from '../state/dedup-key.ts'
import type { Attachment } from '../state/effect.ts'
import { forgetSeen, hasRoom, isSequence, keep, type Rejection, refuseFrame, tell } from '../state/outcomes.ts'
import type { Queue, Route, Session } from '../state/state.ts'
import { applyTransaction, refuseTransaction } from './transaction.ts'

/**
 * Applies each message of a frame separately. A repeated message is skipped, and a message with an invalid topic is
 * rejected. Every other message goes to all queues that are bound to its topic.
 */
export function applyPublish(
  step: Step,
  session: Session,
  to: Attachment,
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
): void {
  const isFirstVersion = !step.state.rules.hasAttributes
  const frame = readPublishFrame(bytes, view, at, length, isFirstVersion, ttlMsMaxOf(step.state.rules))
  if (!step.state.rules.keepsByteOrderMarks) frame?.dropByteOrderMarks()
  if (!step.state.rules.countsSizesByFlag) frame?.countSizesAsVersion4()
  judgeFrame(step, session, to, view, at, frame?.count, (from) => {
    const acks = frame!.acks
    if (acks === undefined) return publishFrom(step, session, to, frame!, from)
    return applyTransaction(step, session, to, frame!, acks, from)
  })
}

/**
 * Rejects every message of a publish frame with the frame's code. The leader writes such frames when the disks are
 * full.
 */
export function applyRefusedPublish(
  step: Step,
  session: Session,
  to: Attachment,
  view: DataView,
  at: number,
  length: number,
): void {
  const isFirstVersion = !step.state.rules.hasAttributes
  const frame = readRefusedPublishFrame(view, at, length, isFirstVersion)
  judgeFrame(step, session, to, view, at, frame?.count, (from) => {
    const { count, code, isTransaction } = frame!
    const rejection = { code, message: 'the cluster has no room on its disks' }
    if (isTransaction) return refuseTransaction(step, session, to, from, count, rejection)
    return refuse(step, session, to, from, count, rejection)
  })
}

/**
 * Resends the outcomes of messages that were applied before, applies the others, and confirms them. `apply` returns the
 * number of the first message that it did not apply. `count` is undefined if the frame cannot be decoded.
 */
function judgeFrame(
  step: Step,
  session: Session,
  to: Attachment,
  view: DataView,
  at: number,
  count: number | undefined,
  judge: (from: number) => number,
): void {
  const first = logHeader.sequence(view, at)
  if (count === undefined || !isSequence(first) || !isSequence(first + count - 1)) {
    refuseFrame(step, to, first, 'a publish frame that does not decode')
    return
  }
  forgetSeen(step.state, session, logHeader.seen(view, at))
  const expected = session.lastSequence + 1
  if (first > expected) {
    step.effects.push({ type: 'gap', to, expected })
    return
  }
  const repeats = Math.min(expected - first, count)
  repeatOutcomes(step, session, to, first, repeats)
  const judged = judge(repeats)
  step.effects.push({ type: 'confirm', to, upTo: session.lastSequence })
  if (judged < count) step.effects.push({ type: 'gap', to, expected: session.lastSequence + 1 })
}

/** Sends the outcomes of messages that were applied before once more. */
function repeatOutcomes(step: Step, session: Session, to: Attachment, first: number, count: number): void {
  if (session.outcomes.size === 0) return
  for (let sequence = first; sequence < first + count; sequence++) {
    const outcome = session.outcomes.get(sequence)
    if (outcome !== undefined) tell(step, to, outcome)
  }
}

/** Applies the messages from number `from` on. Returns the number of the first one that was not applied. */
function publishFrom(step: Step, session: Session, to: Attachment, frame: PublishFrame, from: number): number {
  const { state } = step
  const { count } = frame
  const judge = publishJudge(state, session)
  const routes: (Route | RoutingRejection | undefined)[] = []
  for (let i = from; i < count; ) {
    if (step.routing <= 0) return i
    const topic = frame.topicNumber(i)
    const runEnd = frame.runEnd(i)
    let way = routes[topic]
    if (way === undefined) {
      way = judge?.(frame.topic(topic)) ?? route(state, frame.topic(topic))
      routes[topic] = way
      // The cost must be the same on all replicas, but their caches differ. So a route from the cache costs as much as
      // a new one.
      step.routing -= way.cost ?? 0
    }
    i = 'code' in way ? refuse(step, session, to, i, runEnd, way) : publishRun(step, session, to, frame, i, runEnd, way)
    if (i < runEnd) return i
  }
  return count
}

/**
 * Applies consecutive messages with the same route. They have all attributes in common, except key, priority and
 * `dedupId`. Returns the number of the first one that was not applied.
 */
function publishRun(
  step: Step,
  session: Session,
  to: Attachment,
  frame: PublishFrame,
  from: number,
  runEnd: number,
  way: Route,
): number {
  const { state } = step
  const { queues } = way
  const topic = frame.topic(frame.topicNumber(from))
  const attributes = frame.commonAttributesOf(from)
  const unfit = refusalOf(state, way, topic, attributes)
  // A full queue may reject this message and accept the next one. Delayed messages are not enqueued yet.
  const mayBeFull = mayRefuse(state, queues) && !isLater(state, attributes)
  const isUsual = !mayBeFull && unfit === undefined && takeAsTheyCome(state, queues, attributes)
  const name = frame.hasDedupIds ? new DedupName(dedupPlace(way, topic)) : undefined
  for (let i = from; i < runEnd; ) {
    if (isUsual) i = publishUsual(step, session, frame, i, runEnd, queues, name, attributes?.dedupMs)
    if (i === runEnd || (i > from && step.routing <= 0)) return i
    const hasId = frame.hasDedupId(i)
    if (hasId) {
      name!.read(frame, i)
      const former = state.dedup.find(name!, state.timeMs)
      if (former !== undefined) {
        if (!hasRoom(state, session)) return i
        state.totals.duplicates++
        keep(step, session, to, { sequence: ++session.lastSequence, result: duplicateOf(former) })
        i++
        continue
      }
    }
    const end = mayBeFull ? i + 1 : Math.min(frame.orderedEnd(i, runEnd), i + putMax(step, queues))
    const unknown = hasId && queues.length > 0 ? dedupProblem(state, session, 1, name!.characters) : undefined
    const full =
      mayBeFull && (unfit ?? unknown) === undefined ? findFull(step, queues, frame.countedSize(i)) : undefined
    const refusal = unfit ?? unknown ?? full?.rejection
    const taken = refusal === undefined ? Math.min(end - i, roomIn(state, queues)) : 0
    const runs = taken > 0 ? put(step, queues, frame, i, taken, attributes) : 0
    step.routing -= state.rules.countsSplitRuns ? Math.max(runs, queues.length) : queues.length
    session.lastSequence += taken
    i += taken
    if (taken > 0 && hasId && queues.length > 0) remember(state, session, name!, attributes!.dedupMs)
    if (i < end) {
      const refused = i
      i = refuse(step, session, to, i, end, refusal ?? queueFull(queues))
      if (full !== undefined && i > refused) divide(step, queues, full.queue, frame, refused, attributes)
    }
    if (i < end) return i
  }
  return runEnd
}

/**
 * The fast path: stores messages until one needs special handling, which is usually the whole run. Returns the number
 * of the first remaining message. A frame has thousands, so work that is the same for all of them is done once.
 */
function publishUsual(
  step: Step,
  session: Session,
  frame: PublishFrame,
  from: number,
  runEnd: number,
  queues: readonly Queue[],
  name: DedupName | undefined,
  dedupMs: number | undefined,
): number {
  const { state } = step
  const room = roomIn(state, queues)
  let i = from
  while (i < runEnd && step.routing > 0) {
    const hasId = name !== undefined && frame.hasDedupId(i)
    if (hasId) {
      name.read(frame, i)
      if (state.dedup.find(name, state.timeMs) !== undefined) break
      if (queues.length > 0 && dedupProblem(state, session, 1, name.characters) !== undefined) break
    }
    const end = frame.orderedEnd(i, runEnd)
    if (end - from > room) break
    if (frame.isOrdered) append(step, queues, frame, i, end - i)
    step.routing -= queues.length
    session.lastSequence += end - i
    if (hasId && queues.length > 0) remember(state, session, name, dedupMs)
    i = end
  }
  if (i === from) return from
  if (!frame.isOrdered) append(step, queues, frame, from, i - from)
  joinAll(step, queues, frame, from, i - from)
  return i
}

/**
 * Rejects messages `from` to `end` while the session has capacity for their outcomes. Returns the number of the first
 * one that was not rejected.
 */
function refuse(
  step: Step,
  session: Session,
  to: Attachment,
  from: number,
  end: number,
  { code, message }: Rejection,
): number {
  for (let i = from; i < end; i++) {
    if (!hasRoom(step.state, session)) return i
    keep(step, session, to, { sequence: ++session.lastSequence, code, message })
  }
  return end
}
