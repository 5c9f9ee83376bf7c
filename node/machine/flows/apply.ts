/** Applies flow frames. Like a transaction, a flow is validated as a whole, and then stored in this entry. */

import type { JobShape } from '../../../wire/frames/flow.ts'
import { flowOf, type PublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import { DedupMode } from '../../../wire/message/attributes.ts'
import { destinedQueue } from '../../../wire/model/destination.ts'
import { queueNameProblem } from '../../../wire/model/names.ts'
import { storeWithId } from '../apply/job-ids.ts'
import { validate } from '../apply/transaction.ts'
import { atLimit, clusterLimit } from '../base/cluster-limits.ts'
import { FLOW_JOB_ROUTING_COST } from '../base/constants.ts'
import { mergeOnWrite } from '../commands/defaults.ts'
import { invalid, notYours } from '../commands/result.ts'
import { store } from '../delivery/admit.ts'
import { duplicateOf } from '../delivery/dedup.ts'
import { generateId } from '../entry/entry.ts'
import { deny, denyQueue } from '../routing/authorize.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { nameText } from '../state/dedup/key.ts'
import type { Attachment } from '../state/effect.ts'
import { canRetainOutcome, inParts, type Rejection, rejectTransaction, retainOutcome } from '../state/outcomes.ts'
import type { Queue, Session, State } from '../state/state.ts'
import { accountOf, hasDiskQuota } from '../state/usage/quota-owners.ts'
import { Flow } from './table.ts'
import { setQueue } from './tracking.ts'

/**
 * Stores or rejects a whole flow. Returns how many of the frame's messages are now processed. If the entry's budget is
 * used up, that number stays at `from`, and the frame must be sent again.
 */
export function applyFlow(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  frame: PublishFrame,
  from: number,
): number {
  const { state } = context
  const { count } = frame
  if (from === count || context.routing <= 0) return from
  context.routing -= count * FLOW_JOB_ROUTING_COST
  const reject = (rejection: Rejection) => rejectTransaction(context, session, to, from, count, rejection)
  const shapes = flowOf(frame)
  if (from > 0) return reject(inParts)
  if (shapes === undefined) return reject(notATree)
  const problem = problemWithJobs(state, session, frame, shapes)
  if (problem !== undefined) return reject(problem)
  const messages = validate(context, session, frame, [])
  if ('code' in messages) return reject(messages)

  const sequence = session.lastSequence + 1
  const { original, name: rootKey, attributes: rootAttributes } = messages[0]!
  if (original !== undefined) {
    if (!canRetainOutcome(state, session)) return from
    state.totals.duplicates += count
    session.lastSequence += count
    retainOutcome(context, session, to, { sequence, result: duplicateOf(original) })
    return count
  }
  const most = clusterLimit(state, 'flowJobs')
  if (state.flows.jobs + count > most) {
    const message = `flows would have more than ${most} jobs, including the flows of parents that are dead letters`
    return reject(atLimit(state, 'flowJobs', message))
  }

  const quotaOwner = hasDiskQuota(state, session.user) ? accountOf(state, session.user) : ''
  const flow = new Flow<Queue>(
    generateId(context.index, context.frame),
    { session: session.id, sequence },
    session.user,
    quotaOwner,
  )
  flow.active = count
  if (rootAttributes?.dedupMode) flow.uniqueKey = nameText(rootKey!.bytes, rootKey!.length)
  state.flows.add(flow)
  for (const [i, shape] of shapes.entries()) {
    const queue = messages[i]!.routed.queues[0]!
    const job = state.flows.addJob(flow, shape, queue.name)
    if (job.parent !== undefined) job.parent.unfinished++
    if (hasChildren(shapes, i)) job.state = 'blocked'
    setQueue(job, queue)
  }
  for (let i = 0, alikeEnd = 0, orderedEnd = 0; i < count;) {
    const { routed, attributes, name } = messages[i]!
    if (i === alikeEnd) alikeEnd = frame.rangeEnd(i)
    if (i === orderedEnd) orderedEnd = frame.orderedEnd(i, alikeEnd)
    // Consecutive jobs without children are stored as one range, like plain messages.
    let end = i + 1
    if (!hasChildren(shapes, i)) while (end < orderedEnd && !hasChildren(shapes, end)) end++
    session.lastSequence += end - i
    mergeOnWrite(context, session, frame.topic(frame.topicNumber(i)), routed)
    if (name === undefined) store(context, routed, frame, i, end - i, attributes)
    else storeWithId(context, session, routed, frame, i, attributes, name, sequence)
    i = end
  }
  return count
}

const notATree: Rejection = {
  code: 'Validation',
  message: `the flow is not a tree of at most ${limits.jobsPerFlowMax} jobs and ${limits.flowLevelsMax} levels`,
}

function hasChildren(shapes: readonly JobShape[], i: number): boolean {
  return i + 1 < shapes.length && shapes[i + 1]!.depth > shapes[i]!.depth
}

/** Runs the checks that are specific to a flow's jobs. `validate` runs those that flows share with transactions. */
function problemWithJobs(
  state: State,
  session: Session,
  frame: PublishFrame,
  shapes: readonly JobShape[],
): Rejection | undefined {
  if (frame.hasAppends) return invalid('a flow cannot append to a stream')
  if (frame.commonAttributesOf(0)?.dedupMode === DedupMode.debounce) return invalid('a flow cannot be debounced')
  const readable = new Set<number>()
  for (let i = 0; i < frame.count; i++) {
    const { delayMs, deliverAtMs } = (hasChildren(shapes, i) && frame.commonAttributesOf(i)) || {}
    if ((delayMs ?? deliverAtMs) !== undefined) return invalid('a job with children cannot have delayMs or deliverAt')
    if (i > 0 && frame.hasDedupId(i)) return invalid('only the root of a flow can have a dedupId')
    const topic = frame.topicNumber(i)
    if (readable.has(topic)) continue
    const name = destinedQueue(frame.topic(topic))
    if (name === undefined || queueNameProblem(name) !== undefined) return invalid('a job of the flow names no queue')
    if (state.streams.has(name))
      return deny(state, session, 'write', name) ?? invalid(`'${name}' is a stream, and a job needs a queue`)
    if (i === 0) continue
    // The parent's consumer learns the child's result, so the flow's creator must be allowed to read it.
    const denied = denyQueue(state, session, 'read', name)
    if (denied !== undefined) return denied
    const queue = state.queues.get(name)
    if (queue?.owner !== undefined && queue.owner !== session) return notYours(queue)
    readable.add(topic)
  }
  return undefined
}
