/**
 * Admits unique and debounced jobs (ADR 63). These are messages with the attribute `dedupMode`. Their `dedupId` stays
 * reserved for as long as they are in their queue. The table of reserved ids is in state/dedup/job-ids.ts. Every rule
 * that moves a message updates that table.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import {
  type CommonAttributes,
  DedupMode,
  dedupOptionOf,
  type MessageAttributes,
} from '../../../wire/message/attributes.ts'
import { destinedQueue } from '../../../wire/model/destination.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import { DEBOUNCE_ROUTING_COST, JOB_ID_ROUTING_COST, READY_DEBOUNCE_ROUTING_COST } from '../base/constants.ts'
import { store } from '../delivery/admit.ts'
import { holderOf, remember, retainsId } from '../delivery/dedup.ts'
import { noteSuccessor } from '../delivery/job-tracking.ts'
import { rangeOfHandle } from '../delivery/waiting.ts'
import { removeMessage } from '../lifecycle/single-messages.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { type IdHolder, JobIds } from '../state/dedup/job-ids.ts'
import { type DedupKey, nameText } from '../state/dedup/key.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Route, Session } from '../state/state.ts'
import { appendedAt, positionOf } from './receipts.ts'

export function dedupModeRejection(
  destination: string,
  { dedupMode }: MessageAttributes,
  hasId: boolean,
): Rejection | undefined {
  if (!dedupMode || (hasId && destinedQueue(destination) !== undefined)) return undefined
  const need = hasId ? 'a message that is sent to one queue by name' : 'a dedupId'
  return { code: 'Validation', message: `${dedupOptionOf(dedupMode)} needs ${need}` }
}

/**
 * Stores message `i` of the frame, and reserves its dedup id. With a `dedupMode`, the id is reserved until the job
 * ends. Otherwise it is reserved for `dedupMs`. Returns the number of ranges that were stored, and the debounced job
 * that the message has replaced, if any.
 */
export function storeWithId(
  context: ApplyContext,
  session: Session,
  route: Route,
  frame: PublishFrame,
  i: number,
  attributes: CommonAttributes | undefined,
  key: DedupKey,
  sequence: number,
): { readonly ranges: number; readonly replaced: IdHolder | undefined } {
  const { state } = context
  const mode = attributes?.dedupMode
  const replaced = mode ? holdId(context, session, route, key, mode, frame, i, sequence) : undefined
  const ranges = store(context, route, frame, i, 1, attributes)
  if (mode === DedupMode.debounce && noteSuccessor(context, route.queues[0]!, positionOf(context, i)))
    context.routing -= READY_DEBOUNCE_ROUTING_COST
  if (!mode && retainsId(route))
    remember(state, session, key, attributes?.dedupMs, appendedAt(state, route, frame, i), sequence)
  return { ranges, replaced }
}

/**
 * Reserves the dedup id for message `i` of the frame, which the caller must store next. An earlier job may hold the id.
 * That job is deleted and returned if both jobs are debounced and the earlier job was never delivered.
 */
function holdId(
  context: ApplyContext,
  { id: session, user }: Session,
  route: Route,
  key: DedupKey,
  mode: number,
  frame: PublishFrame,
  i: number,
  sequence: number,
): IdHolder | undefined {
  const queue = route.queues[0]!
  const isDebounced = mode === DedupMode.debounce
  const previous = isDebounced ? holderOf(route, key) : undefined
  const handle = previous?.handle
  const cost = handle?.dueMs === undefined ? READY_DEBOUNCE_ROUTING_COST : DEBOUNCE_ROUTING_COST
  context.routing -= handle === undefined ? JOB_ID_ROUTING_COST : cost
  if (handle !== undefined) {
    const wanted = rangeOfHandle(handle)
    // Look a delayed job up directly, since `find` would first scan the messages that wait for a retry.
    const found =
      handle.dueMs === undefined ? queue.backlog.find(wanted, handle) : queue.backlog.findPending(wanted, handle.dueMs)
    removeMessage(context, queue, found!)
  }
  const place = positionOf(context, i)
  const { index, position } = place
  const name = nameText(key.bytes, key.length)
  queue.jobIds ??= new JobIds(queue, context.state.dedup.accounts)
  // The job's state and handle are placeholders, which are updated when the caller stores the message.
  const placed = isDebounced ? place : undefined
  // The default dead-letter queue limits no retries, since dead-lettering would delete the message.
  const mayBeSuperseded = isDebounced && context.state.rules.deadLettersSupersededJobs && queue.name !== DEAD_LETTERS
  const orderingKey = mayBeSuperseded ? frame.keyOf(i) : undefined
  queue.jobIds.add({
    name,
    session,
    sequence,
    user,
    index,
    position,
    state: 'waiting',
    handle: placed,
    key: orderingKey,
  })
  return handle && previous
}
