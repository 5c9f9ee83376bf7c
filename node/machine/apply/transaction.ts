/**
 * Applies transactions: publish frames that also acknowledge or reject deliveries. The whole transaction is validated
 * first, with its own messages counted toward the limits. Then it is applied atomically in this entry. A rejected
 * transaction has one outcome, at its first sequence number, and uses up all of its sequence numbers.
 */

import { FrameKind } from '../../../wire/frame.ts'
import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { type ReadSettleItem, SettleOutcome } from '../../../wire/frames/settle.ts'
import type { ReadDeliveryAck } from '../../../wire/frames/transaction-acks.ts'
import { DedupMode, type MessageAttributes } from '../../../wire/message/attributes.ts'
import { ownDedupId } from '../../../wire/model/permissions/principal.ts'
import { DEBOUNCED_PER_TRANSACTION_MAX, ORDERED_COPY_ROUTING_COST, ROUTING_PER_ENTRY_MAX } from '../base/constants.ts'
import { Capacity } from '../commands/capacity.ts'
import { mergeOnWrite } from '../commands/defaults.ts'
import { isLater, rejectionOf, store } from '../delivery/admit.ts'
import { dedupPrefix, dedupProblem, duplicateOf, holderOf, retainsId } from '../delivery/dedup.ts'
import { FanOutBuffer } from '../delivery/fan-out-buffer.ts'
import { KeyWrites } from '../delivery/key-writes.ts'
import { TRANSACTION_ERRORS_AT, TRANSACTION_ERRORS_MAX } from '../entry/entry.ts'
import { delayedRoute } from '../lifecycle/delayed-exchanges.ts'
import { isHeld, settleRange } from '../lifecycle/settle-range.ts'
import { appendRoute } from '../routing/append.ts'
import { publishAuthorizer } from '../routing/authorize.ts'
import { denyOptions } from '../routing/claims.ts'
import type { RoutingRejection } from '../routing/exchanges.ts'
import { route } from '../routing/route.ts'
import { countOf } from '../routing/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { FirstMessage } from '../state/dedup/ids.ts'
import type { IdHolder } from '../state/dedup/job-ids.ts'
import { DedupKey, nameText } from '../state/dedup/key.ts'
import type { Attachment } from '../state/effect.ts'
import { canRetainOutcome, inParts, type Rejection, rejectTransaction, retainOutcome } from '../state/outcomes.ts'
import type { Route, Session } from '../state/state.ts'
import { dedupModeRejection, storeWithId } from './job-ids.ts'
import { positionOf } from './receipts.ts'

interface Validated {
  readonly routed: Route
  readonly attributes: MessageAttributes | undefined
  /**
   * The dedup key to store for this message. Undefined if the message has no `dedupId`. Also undefined if an earlier
   * message of the transaction has the same `dedupId`, unless this message is a debounced job.
   */
  readonly name: DedupKey | undefined
  /** Set if the message is a duplicate: the first message with the same dedup id. */
  readonly original: FirstMessage | undefined
}

/**
 * Applies a transaction atomically, or rejects it as a whole. Returns the number of the first message that was not
 * processed: the frame's count, or `from` if the transaction must wait and be sent again.
 */
export function applyTransaction(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  frame: PublishFrame,
  acks: readonly ReadDeliveryAck[],
  from: number,
): number {
  const { state } = context
  const { count } = frame
  if (from === count || context.routing <= 0) return from
  const messages = from > 0 ? inParts : (problemWith(session, acks) ?? validate(context, session, frame, acks))
  if ('code' in messages) return rejectTransaction(context, session, to, from, count, messages)
  // A session may ask for the log positions of its messages. Report only the position of the transaction's first
  // message, since the other positions follow from it.
  const isReported = session.reportsPositions && messages[0]?.attributes?.dedupId !== undefined
  const outcomes = messages.filter((message, i) => message?.original !== undefined || (isReported && i === 0)).length
  if (!canRetainOutcome(state, session, outcomes)) return from
  const settle = (ack: ReadDeliveryAck) => settleRange(context, session.consumers.get(ack.consumer)!, itemOf(ack), [])
  for (const ack of acks) if (ack.rejected === undefined) settle(ack)
  const buffer = FanOutBuffer.for(state, frame)
  for (const [i, message] of messages.entries()) {
    const sequence = ++session.lastSequence
    if (message === undefined) continue
    const { routed, attributes, name, original } = message
    const position = isReported && i === 0 ? positionOf(context, i) : undefined
    if (original === undefined) {
      if (position !== undefined) retainOutcome(context, session, to, { sequence, result: position })
      const isBuffered = name === undefined && routed.queues.length > 1
      if (!isBuffered) buffer?.flush()
      mergeOnWrite(context, session, frame.topic(frame.topicNumber(i)), routed)
      if (name === undefined) store(context, routed, frame, i, 1, attributes, isBuffered ? buffer : undefined)
      else storeWithId(context, session, routed, frame, i, attributes, name, sequence)
    } else {
      state.totals.duplicates++
      // The outcome of a duplicate names the original message. Leave out that message's stream offset, since a
      // transaction returns no offsets.
      const first = duplicateOf({ ...original, appended: undefined })
      retainOutcome(context, session, to, { sequence, result: { ...first, ...position } })
    }
  }
  buffer?.flush()
  // Settle the rejected deliveries last, since their dead letters get order keys that follow those of the frame's
  // messages (backlog/order-key.ts).
  for (const ack of acks) if (ack.rejected !== undefined) settle(ack)
  return count
}

function itemOf({ consumer, delivery, rejected }: ReadDeliveryAck): ReadSettleItem {
  const outcome = rejected === undefined ? SettleOutcome.accepted : SettleOutcome.rejected
  const error =
    rejected !== undefined && rejected > 0 && rejected <= TRANSACTION_ERRORS_MAX ? TRANSACTION_ERRORS_AT + rejected : 0
  return { consumer, firstDelivery: delivery, count: 1, outcome, ms: 0, error }
}

function problemWith(session: Session, acks: readonly ReadDeliveryAck[]): Rejection | undefined {
  const named = new Set<string>()
  for (const { consumer: id, delivery } of acks) {
    const name = `${id} ${delivery}`
    if (named.has(name)) return { code: 'Validation', message: 'the transaction acknowledges a delivery twice' }
    named.add(name)
    const consumer = session.consumers.get(id)
    if (consumer === undefined || consumer.queue.deleted || !isHeld(consumer, delivery)) {
      const message = 'a message of the transaction had gone back to its queue before the cluster got the transaction'
      return { code: 'LeaseLost', message }
    }
  }
  return undefined
}

/**
 * Validates the messages of a transaction in order, each as if the earlier messages were already stored. Returns the
 * first rejection, or else the validated messages. A transaction that publishes nothing has a placeholder message,
 * which is returned as undefined. If the root job of a flow is a duplicate, only the root is returned.
 */
export function validate(
  context: ApplyContext,
  session: Session,
  frame: PublishFrame,
  acks: readonly ReadDeliveryAck[],
): Rejection | (Validated | undefined)[] {
  const { state } = context
  const isEmpty = frame.count === 1 && frame.size(0) === 0 && frame.topic(frame.topicNumber(0)) === ''
  if (isEmpty) return [undefined]
  const authorize = publishAuthorizer(state, session)
  const capacity = new Capacity(context, session, acks)
  const keys = new KeyWrites(state)
  const own = new Map<string, FirstMessage>()
  /** The dedup keys of the unique and debounced jobs in this transaction. */
  const held = new Set<string>()
  const ending = holdersAmong(session, acks)
  let [ids, characters, debounced] = [0, 0, 0]
  const routes: (Route | RoutingRejection)[] = []
  const messages: Validated[] = []
  let cost = 0
  let copies = 0
  let rejection: Rejection | undefined
  for (let i = 0; i < frame.count && rejection === undefined; i++) {
    const number = frame.topicNumber(i)
    const destination = frame.topic(number)
    const isKnown = routes[number] !== undefined
    const found: Route | RoutingRejection = routes[number] ?? authorize?.(destination) ?? route(state, destination)
    routes[number] = found
    const attributes = frame.attributesOf(i)
    const appended =
      'code' in found
        ? found
        : (denyOptions(state, session, destination, attributes) ??
          appendRoute(state, session, found, destination, attributes))
    const routed = 'code' in appended ? appended : delayedRoute(state, appended, destination, attributes)
    if ('code' in routed) {
      rejection = inFrame(frame, routed, i)
      cost += found.cost ?? 0
      break
    }
    // A message from a link may skip some of the queues and streams on its route. The skipped targets still count
    // toward the routing cost.
    cost += Math.max(countOf(routed), countOf(found as Route)) + (isKnown ? 0 : routed.cost)
    if (cost > ROUTING_PER_ENTRY_MAX) {
      rejection = { code: 'LimitExceeded', message: 'the transaction reaches more queues than one log entry may' }
      break
    }
    const id = attributes?.dedupId
    const name =
      id === undefined ? undefined : new DedupKey(dedupPrefix(routed, destination) + ownDedupId(session.user, id))
    const mode = attributes?.dedupMode
    if (mode === DedupMode.debounce && ++debounced > DEBOUNCED_PER_TRANSACTION_MAX) {
      rejection = {
        code: 'LimitExceeded',
        message: `a transaction may have ${DEBOUNCED_PER_TRANSACTION_MAX} debounced jobs`,
      }
      break
    }
    const misused = mode ? dedupModeRejection(destination, attributes, name !== undefined) : undefined
    if (misused !== undefined) {
      rejection = inFrame(frame, misused, i)
      break
    }
    const text = name === undefined ? '' : nameText(name.bytes, name.length)
    const earlier = name && own.get(text)
    const holder = name && holderOf(routed, name)
    const original =
      name === undefined || mode === DedupMode.debounce
        ? undefined
        : ((routed.dedupScope === undefined ? earlier : undefined) ??
          (holder === undefined || ending.has(holder) ? state.dedup.find(name, state.timeMs) : holder))
    const isRetained =
      name !== undefined && Boolean(mode || (earlier === undefined && retainsId(routed) && attributes!.dedupMs))
    messages.push({ routed, attributes, name: isRetained ? name : undefined, original })
    if (original !== undefined && frame.kind === FrameKind.flow) break
    if (original !== undefined) continue
    if (
      state.rules.countsSeparateMessages &&
      frame.isOrdered &&
      (frame.keyOf(i) !== undefined || frame.priorityOf(i))
    ) {
      copies += Math.max(0, routed.queues.length - 1)
    }
    if (isRetained) {
      own.set(text, { session: session.id, sequence: session.lastSequence + 1 + i })
      // Count the dedup id toward the limits, unless the job takes the id over from another job of the same user. That
      // id is already counted.
      if (!mode || (!held.has(text) && holder?.user !== session.user)) {
        ids++
        characters += name.characters
      }
      if (mode) held.add(text)
    }
    const problem =
      rejectionOf(state, routed, destination, attributes) ??
      keys.reserve(routed, frame, i, attributes, isLater(state, attributes)) ??
      capacity.reserve(routed, frame.countedSize(i), isLater(state, attributes))
    rejection = problem && inFrame(frame, problem, i)
  }
  context.routing -= cost + ORDERED_COPY_ROUTING_COST * copies
  return rejection ?? (ids > 0 ? dedupProblem(state, session, ids, characters) : undefined) ?? messages
}

/**
 * Returns the unique and debounced jobs among the deliveries that the transaction settles. The transaction's new
 * messages may reuse the dedup ids of these jobs.
 */
function holdersAmong(session: Session, acks: readonly ReadDeliveryAck[]): Set<IdHolder> {
  const holders = new Set<IdHolder>()
  for (const { consumer, delivery } of acks) {
    const { open, queue } = session.consumers.get(consumer)!
    if (queue.jobIds === undefined) continue
    const row = open.lowerBound(delivery)
    const holder = queue.jobIds.at(open.rangeAt(row, row + 1))
    if (holder !== undefined) holders.add(holder)
  }
  return holders
}

function inFrame({ kind }: PublishFrame, { code, message, result }: Rejection, i: number): Rejection {
  const which = kind === FrameKind.flow ? `job ${i + 1} of the flow` : `message ${i + 1} of the transaction`
  return { code, message: `${which}: ${message}`, ...(result && { result }) }
}
