/**
 * Stores a dead letter in a stream. A queue can refer to the original message in the log, but a stream cannot: it needs
 * the message's exact size, and has no field for the dead-letter records (where and why the message failed). So the leader
 * proposes a copy of the oldest waiting dead letter, in a backfill frame that names the stream instead of a group.
 *
 * The frame names the order key of its dead letter, so each is stored once, however many leaders propose it.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { keepInDefaultQueue } from '../delivery/dead-letters.ts'
import { KeyWrites } from '../delivery/key-writes.ts'
import { appendRange, partitionFor, rangesOf } from '../delivery/streams.ts'
import type { Backfill } from '../entry/backfill-frame.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { quotaOwnerOf } from '../state/usage/quota-owners.ts'

/**
 * Applies a backfill frame that carries the copy of a dead letter: appends the copy to the dead-letter stream. The
 * message goes to the default dead-letter queue instead if the frame has no copy, or if the copy would exceed the
 * stream's limits on keys.
 */
export function applyDeadLetterCopy(context: ApplyContext, backfill: Backfill, copy: PublishFrame | undefined): void {
  const { state } = context
  const waiting = state.streamDeadLetters.of(backfill.queue)
  if (waiting === undefined) return
  const { orderIndex, orderNumber } = waiting.messages.first!
  if (backfill.from !== orderIndex || backfill.next !== orderNumber) return
  const range = state.streamDeadLetters.take(backfill.queue)
  const { stream } = waiting
  context.effects.push({ type: 'backfillDue', queue: backfill.queue })
  const isRefused =
    copy === undefined ||
    KeyWrites.forDeadLetter(state).reserve({ queues: [], streams: [stream], cost: 0 }, copy, 0, undefined, false)
  if (isRefused) return keepInDefaultQueue(context, range)
  const usage = range.metadata?.usage
  state.usage.quotaOwner = usage?.bytes ? quotaOwnerOf(state, usage.quotaOwner) : undefined
  const [logged] = rangesOf(context, copy, 0, 1, true)
  state.recorder?.relogged(logged!, copy.session, copy.firstSequence)
  state.recorder?.appended(stream, logged!)
  appendRange(context, stream, partitionFor(stream, copy, 0), logged!, { isDeadLetter: true })
  state.usage.quotaOwner = undefined
}
