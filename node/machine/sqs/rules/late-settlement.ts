/**
 * Settles a message by a receipt whose delivery is over. The message may be back in its queue, in another take, or a dead
 * letter, which may have been redriven since. A message that a session holds is left to that session, and one that a
 * stream has stored stays there.
 */
import { SettleOutcome } from '../../../../wire/frames/settle.ts'
import { limits } from '../../../../wire/limits.ts'
import { type DetachedSettlement, Unsettled } from '../../../../wire/model/detached.ts'
import type { MessageHandle } from '../../../../wire/model/queued-message.ts'
import { handleOf } from '../../backlog/backlog.ts'
import { withSqsReceive } from '../../backlog/message-metadata.ts'
import { type MessageRun, withMetadata } from '../../backlog/order-key.ts'
import { messageIn } from '../../backlog/single-message.ts'
import { SINGLE_MESSAGE_WORK } from '../../base/constants.ts'
import { deadLetterQueue } from '../../delivery/dead-letters.ts'
import { startConsumer } from '../../lifecycle/consumers.ts'
import { settleRun } from '../../lifecycle/settle-run.ts'
import { type Located, locate, removeWaiting } from '../../lifecycle/single-messages.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import { type Consumer, type Queue, type State, settingOf } from '../../state/state.ts'
import { copyId, forgetRequest, indexDelivery } from './receive.ts'

type Waiting = Exclude<Located, { is: 'in-flight' }>

const outcomes = {
  ack: SettleOutcome.accepted,
  ackLate: SettleOutcome.accepted,
  release: SettleOutcome.failed,
  return: SettleOutcome.returned,
  extend: SettleOutcome.extended,
} as const

/** Applies the settlement to an open delivery of a take. */
export function settleOpen(
  context: ApplyContext,
  take: Consumer,
  delivery: number,
  { action, ms = 0 }: DetachedSettlement,
): undefined {
  const isExtension = action === 'extend'
  if (isExtension) forgetRequest(context.state, take)
  const item = { consumer: take.id, firstDelivery: delivery, count: 1, outcome: outcomes[action], error: 0 }
  settleRun(context, take, { ...item, ms: isExtension ? ms : 0 }, [])
}

/** Returns why the settlement has no effect. `settlements` is the number of settlements in its command. */
export function settleLate(
  context: ApplyContext,
  queue: Queue,
  settlement: DetachedSettlement,
  settlements: number,
): Unsettled | undefined {
  const { state } = context
  const { action, attempt, message, late, ms = 0 } = settlement
  state.walked += SINGLE_MESSAGE_WORK
  if (!state.rules.settlesLate) return ackIfLatest(state, queue, settlement)
  const mayBeLate = action === 'ackLate' || (late === true && (action === 'extend' || action === 'release'))
  const wanted = runOf(message)
  const id = copyId(queue, wanted)
  const found = inSqsReceive(queue, id, (run) => messageIn(run, wanted) !== undefined) ?? locate(queue, message)
  if (found === undefined) return settleDeadLetter(context, queue, id, settlement, mayBeLate)
  if (!mayBeLate || found.run.attempts < attempt) return Unsettled.requeued
  if (found.is === 'in-flight') {
    const { consumer, row } = found
    return consumer.isSqsReceive
      ? settleOpen(context, consumer, consumer.open.deliveryAt(row), settlement)
      : Unsettled.requeued
  }
  if (action === 'extend') return resumeDelivery(context, queue, found, ms, settlements)
  return action === 'ackLate' ? ackWaiting(state, queue, found) : undefined
}

/** Before the rule `settlesLate`, only the latest receipt could delete a message, and only while the message waited. */
function ackIfLatest(
  state: State,
  queue: Queue,
  { action, attempt, message }: DetachedSettlement,
): Unsettled | undefined {
  const found = locate(queue, message)
  if (found === undefined) return Unsettled.gone
  const isLatest = found.is !== 'in-flight' && found.run.attempts === attempt
  return action === 'ackLate' && isLatest ? ackWaiting(state, queue, found) : Unsettled.requeued
}

/** A late deletion removes the dead letter. Other late settlements succeed and leave it, so that the worker can finish. */
function settleDeadLetter(
  context: ApplyContext,
  source: Queue,
  id: string,
  settlement: DetachedSettlement,
  mayBeLate: boolean,
): Unsettled | undefined {
  const { state } = context
  const setting = settingOf(state, source, 'deadLetter')
  const stream = typeof setting === 'string' ? state.streams.get(setting) : undefined
  const forStream = stream && state.streamDeadLetters.withSource(stream.id, id)
  const inQueue = forStream === undefined ? findDeadLetter(state, source, id) : undefined
  const run = forStream ?? inQueue?.found.run
  if (run?.index !== settlement.message.index || run.position !== settlement.message.position) return Unsettled.gone
  if (!mayBeLate) return Unsettled.requeued
  if (settlement.action !== 'ackLate') return undefined
  if (inQueue === undefined) {
    state.streamDeadLetters.withdraw(stream!.id, run)
    // The leader may be waiting for its copy of this dead letter to take effect.
    context.effects.push({ type: 'feedable', queue: stream!.id })
    return undefined
  }
  const { queue, found } = inQueue
  if (found.is !== 'in-flight') return ackWaiting(state, queue, found)
  return settleOpen(context, found.consumer, found.consumer.open.deliveryAt(found.row), settlement)
}

/** Looks in the dead-letter queue, and in the queues to which a redrive or a move may have taken the dead letter. */
function findDeadLetter(state: State, source: Queue, id: string): { queue: Queue; found: Located } | undefined {
  const targets = Array.from(state.redrives.values(), ({ to }) => to)
  for (const queue of [deadLetterQueue(state, source, 'failed'), source, ...targets]) {
    if (queue === undefined) continue
    const ready = queue.backlog.sqsDeadLetters?.bySourceId.get(id)
    const found = ready
      ? locate(queue, handleOf(ready))
      : inSqsReceive(queue, id, (run) => run.metadata!.source?.id === id)
    if (found !== undefined) return { queue, found }
  }
  return undefined
}

function ackWaiting(state: State, queue: Queue, message: Waiting): undefined {
  removeWaiting(state, queue, message)
  queue.settled++
  state.totals.acked++
}

/** Puts the message in flight again as the same attempt, and takes back the failure that its deadline has counted. */
function resumeDelivery(
  context: ApplyContext,
  queue: Queue,
  message: Waiting,
  ms: number,
  most: number,
): Unsettled | undefined {
  const { state } = context
  const isAtLimit = queue.receives >= limits.takesPerQueueMax || state.detached.consumers.size >= limits.takesMax
  if (isAtLimit || message.is === 'suspect' || queue.policy?.singleActive === true) return Unsettled.requeued
  const take = takeOfCommand(context, queue, most)
  const metadata = withSqsReceive(message.run.metadata, state.wallMs)
  const run = withMetadata(message.run, { ...metadata, failures: Math.max(0, metadata.failures - 1) })
  queue.backlog.hold(run)
  removeWaiting(state, queue, message)
  take.open.add(take.nextDelivery++, run, run.attempts, state.timeMs + ms, state.timeMs)
  indexDelivery(take, run)
  state.detached.open++
  queue.unsettled++
  state.timers.setNoLater(take.visibility, state.timeMs + ms)
  return undefined
}

/** A command can create one consumer, so the deliveries that it resumes share a take. */
function takeOfCommand(context: ApplyContext, queue: Queue, most: number): Consumer {
  const { detached, waits } = context.state
  const take = detached.consumers.get(context.generateId()) ?? startConsumer(context, detached, queue, most, 0, 0)
  take.isSqsReceive = true
  take.served = true
  waits.stop(take.wait!)
  return take
}

/** Finds a message in the take that the index has for this id. */
function inSqsReceive({ takes }: Queue, id: string, isWanted: (run: MessageRun) => boolean): Located | undefined {
  const consumer = takes?.holders.get(id)
  if (consumer === undefined) return undefined
  const { open } = consumer
  for (let row = open.startRow; row < open.endRow; row++) {
    const run = open.isOpen(row) ? open.runAt(row, row + 1) : undefined
    if (run !== undefined && isWanted(run)) return { is: 'in-flight', run, consumer, row }
  }
  return undefined
}

function runOf({ index, position, orderIndex = 0, orderNumber = 0 }: MessageHandle): MessageRun {
  return { index, position, count: 1, attempts: 0, orderIndex, orderNumber, metadata: undefined }
}
