/** Commands that make, settle and delete detached deliveries (sqs/rules/receive.ts). */
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import { type DetachedSettlement, detachedActions, Unsettled } from '../../../wire/model/detached.ts'
import { DETACHED_DROPPED_MAX } from '../base/constants.ts'
import { consumerRejection, receiveRejection } from '../commands/consumers.ts'
import { isHandle } from '../commands/messages.ts'
import { type CommandResult, invalid, isIn, limitExceeded, onQueue } from '../commands/result.ts'
import { releaseDedupIds } from '../delivery/dedup.ts'
import { removeDelivered } from '../delivery/end-delivery.ts'
import { isFields, type Value } from '../entry/msgpack-reader.ts'
import { endConsumer, startConsumer } from '../lifecycle/consumers.ts'
import { openDeliveries } from '../lifecycle/resume.ts'
import { isHeld, reportAcknowledgement, settleRun } from '../lifecycle/settle-run.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { waitingTakesOf } from '../state/consumer-ring.ts'
import { type Consumer, currentAttachment, type Queue, type Session, type State } from '../state/state.ts'
import { settleLate, settleOpen } from './rules/late-settlement.ts'
import { receivedRows, repeatedReceive } from './rules/receive.ts'

export const take = onQueue((context, queue, session, fields) => {
  const { state } = context
  const { max, waitMs, visibilityTimeoutMs, batchesKeys = false, requestId = '' } = fields
  const rejection = receiveRejection(max, waitMs)
  if (rejection !== undefined) return rejection
  if (!isDelay(visibilityTimeoutMs)) return invalid(`visibilityTimeoutMs is not from 0 to ${limits.delayMsMax}`)
  if (typeof batchesKeys !== 'boolean') return invalid('batchesKeys is not a boolean')
  if (typeof requestId !== 'string' || requestId.length > limits.nameBytesMax) {
    return invalid(`requestId is not a string of up to ${limits.nameBytesMax} characters`)
  }
  const former = requestId === '' ? undefined : repeatedReceive(state, queue, requestId)
  if (former !== undefined) return repeat(context, session, former, visibilityTimeoutMs)
  const excess = consumerRejection(state, session) ?? excessOfReceives(state, queue)
  if (excess !== undefined) return excess
  const consumer = startConsumer(context, session, queue, max as number, visibilityTimeoutMs, waitMs as number)
  consumer.isSqsReceive = true
  consumer.batchesKeys = batchesKeys
  consumer.retriesKeys = batchesKeys && state.rules.retriesWithinBatches
  if (consumer.next !== undefined) waitingTakesOf(consumer)?.put(consumer)
  consumer.requestId = requestId
  return { result: { consumer: consumer.id } }
})

function isDelay(value: Value): value is number {
  return value === 0 || isIn(value, limits.delayMsMax)
}

function excessOfReceives({ detached }: State, queue: Queue): CommandResult {
  const { takesPerQueueMax, takesMax } = limits
  if (queue.receives >= takesPerQueueMax) {
    return limitExceeded(`${takesPerQueueMax} receives from the queue '${queue.name}' wait or hold messages already`)
  }
  return detached.consumers.size >= takesMax ? limitExceeded(`${takesMax} receives hold messages already`) : undefined
}

/** Sends the deliveries of a take once more. The frames get a new number, since the first ones may still be under way. */
function repeat(context: ApplyContext, session: Session, former: Consumer, ms: number): CommandResult {
  const { size: count } = former.open
  const item = { consumer: former.id, firstDelivery: 1, count, outcome: SettleOutcome.extended, ms, error: 0 }
  settleRun(context, former, item, [])
  context.state.walked += count
  const [to, consumer] = [currentAttachment(session)!, context.generateId()]
  context.afterOutcome = [
    ...Array.from(openDeliveries(to, former), (effect) => ({ ...effect, consumer })),
    { type: 'received', to, consumer, count, taken: receivedRows(former) },
  ]
  return { result: { consumer } }
}

export const settleDetached = onQueue((context, queue, session, { settlements }) => {
  if (!areSettlements(settlements)) return invalid(`settlements is not a list of 1 to ${limits.namedMessagesMax}`)
  reportDuration(context, session, settlements[0]!)
  const problems = settlements.flatMap((each, i) => {
    const problem = each.queue === queue.id ? settle(context, queue, each, settlements.length) : Unsettled.foreign
    return problem === undefined ? [] : [[i, problem] as const]
  })
  return problems.length === 0 ? undefined : { result: Object.fromEntries(problems) }
})

/** The metrics take one sample from a batch. The start of a delivery that has timed out is no longer known. */
function reportDuration(
  context: ApplyContext,
  session: Session,
  { action, consumer, delivery }: DetachedSettlement,
): void {
  const holder = context.state.detached.consumers.get(consumer)
  if (!action.startsWith('ack') || holder === undefined || !isHeld(holder, delivery)) return
  reportAcknowledgement(context, session, holder.open.startAt(holder.open.lowerBound(delivery)))
}

function settle(
  context: ApplyContext,
  queue: Queue,
  settlement: DetachedSettlement,
  settlements: number,
): Unsettled | undefined {
  const { state } = context
  const { delivery, message } = settlement
  const holder = state.detached.consumers.get(settlement.consumer)
  state.walked++
  // Two restores of one backup may give the same numbers to other deliveries, so the message is compared too.
  if (
    holder?.queue === queue &&
    isHeld(holder, delivery) &&
    holder.open.hasAt(holder.open.lowerBound(delivery), message)
  ) {
    return settleOpen(context, holder, delivery, settlement)
  }
  return settleLate(context, queue, settlement, settlements)
}

function areSettlements(value: Value): value is readonly (Value & DetachedSettlement)[] {
  return Array.isArray(value) && isIn(value.length, limits.namedMessagesMax) && value.every(isSettlement)
}

function isSettlement(value: Value): boolean {
  if (!isFields(value)) return false
  const { queue, consumer, delivery, attempt, message, action, ms = 0 } = value
  const areNumbers = [queue, consumer, delivery, attempt].every((each) => isIn(each, Number.MAX_SAFE_INTEGER))
  return areNumbers && isHandle(message) && isDelay(ms) && (detachedActions as readonly Value[]).includes(action)
}

/** Deletes the messages of the queue's detached deliveries, and its dedup ids. Returns false if another command must go on. */
export function dropDetached(context: ApplyContext, queue: Queue): boolean {
  const { state } = context
  if (state.rules.purgesDedupIds) releaseDedupIds(state, queue)
  let dropped = 0
  for (const consumer of queue.consumers.values()) {
    state.walked++
    if (consumer.session !== state.detached) continue
    if (dropped >= DETACHED_DROPPED_MAX) return false
    const { open } = consumer
    dropped += open.size
    state.walked += open.size
    while (open.size > 0) removeDelivered(context, consumer, open.startRow, open.startRow + 1, 'dropped')
    endConsumer(state, consumer)
  }
  return true
}
