/**
 * Admits unique and debounced jobs: messages with the attribute `dedupMode`, which hold their `dedupId` while they are in
 * their queue (ADR 63). state/dedup/job-ids.ts has the table, which the rules that move messages keep up to date.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import {
  type CommonAttributes,
  DedupMode,
  dedupOptionOf,
  type MessageAttributes,
} from '../../../wire/message/attributes.ts'
import { destinedQueue } from '../../../wire/model/destination.ts'
import { DEBOUNCE_ROUTING_COST, JOB_ID_ROUTING_COST, READY_DEBOUNCE_ROUTING_COST } from '../base/constants.ts'
import { store } from '../delivery/admit.ts'
import { holderOf, remember, retainsId } from '../delivery/dedup.ts'
import { rangeOfHandle } from '../delivery/waiting.ts'
import { removeMessage } from '../lifecycle/single-messages.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { type IdHolder, JobIds } from '../state/dedup/job-ids.ts'
import { type DedupKey, nameText } from '../state/dedup/key.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Route, Session } from '../state/state.ts'
import { appendedAt, positionOf } from './receipts.ts'

/** Returns why a message cannot have its `dedupMode`, or undefined. */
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
 * Stores message `i` of the frame, and retains its dedup id: until the job ends if it has a `dedupMode`, and otherwise
 * for `dedupMs`. Returns the result of `store` as `ranges`, and the debounced job that the message has replaced.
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
  const replaced = mode ? holdId(context, session, route, key, mode, i, sequence) : undefined
  const ranges = store(context, route, frame, i, 1, attributes)
  if (!mode && retainsId(route))
    remember(state, session, key, attributes?.dedupMs, appendedAt(state, route, frame, i), sequence)
  return { ranges, replaced }
}

/**
 * Gives the dedup id to message `i` of the frame, which the caller must store next. A debounced job deletes the job that
 * had the id, if that one was debounced too and never delivered. Returns the deleted job.
 */
function holdId(
  context: ApplyContext,
  { id: session, user }: Session,
  route: Route,
  key: DedupKey,
  mode: number,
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
  queue.jobIds.add({ name, session, sequence, user, index, position, state: 'waiting', handle: placed })
  return handle && previous
}
