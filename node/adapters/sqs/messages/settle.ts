/** Operations on received messages: deletions and changes of visibility. */
import { limits } from '../../../../wire/limits.ts'
import { type DetachedSettlement, packSettlement, Unsettled } from '../../../../wire/model/detached.ts'
import { batchResultOf, checkedEntries, failedEntry, outcomeOf } from '../batch.ts'
import { AwsError, invalidParameter } from '../codec/errors.ts'
import { type Fields, integer, list, structure, text, type Values } from '../codec/shapes.ts'
import { type Call, inRange, type Operation, operation, required } from '../operation.ts'
import { VISIBILITY_SECONDS_MAX } from '../queues/attributes.ts'
import { isFifo, queueAt } from '../queues/names.ts'
import { Merger } from './merger.ts'
import { receiptOf } from './receipt-handle.ts'

const deletion = { ReceiptHandle: text }
const change = { ReceiptHandle: text, VisibilityTimeout: integer }

type Read<F extends Fields> = (queue: string, input: Values<F>) => DetachedSettlement

const readDeletion: Read<typeof deletion> = (queue, { ReceiptHandle }) => {
  const { queue: id, consumer, delivery, attempt, message } = receiptOf(required('ReceiptHandle', ReceiptHandle))
  // The receipt's fields are copied one by one, since an object spread with a further field is several times slower.
  return { queue: id, consumer, delivery, attempt, message, action: isFifo(queue) ? 'ack' : 'ackLate' }
}

const readChange: Read<typeof change> = (queue, { ReceiptHandle, VisibilityTimeout }) => {
  const seconds = inRange(
    'VisibilityTimeout',
    required('VisibilityTimeout', VisibilityTimeout),
    0,
    VISIBILITY_SECONDS_MAX,
  )
  const receipt = receiptOf(required('ReceiptHandle', ReceiptHandle))
  const late = !isFifo(queue)
  return seconds === 0
    ? { action: 'release', late, ...receipt }
    : { action: 'extend', ms: 1000 * seconds, late, ...receipt }
}

/** Throws if the settlement has failed in a way that SQS reports. Deleting a message twice is not an error. */
function check({ action }: DetachedSettlement, problem: unknown): void {
  if (problem === undefined) return
  if (problem === Unsettled.foreign)
    throw new AwsError('ReceiptHandleIsInvalid', 'The receipt handle is of another queue.')
  if (action === 'ack' && problem === Unsettled.requeued) throw invalidParameter('The receipt handle has expired.')
  if (action !== 'release' && action !== 'extend') return
  // Clients match this error text to recognize that they extended the visibility of an already deleted message.
  if (problem === Unsettled.gone)
    throw invalidParameter(
      'The ReceiptHandle is invalid. Reason: Message does not exist or is not available for visibility timeout change.',
    )
  throw new AwsError('MessageNotInflight', 'The visibility timeout of this receipt handle has ended.')
}

/**
 * Maps the index of each deletion or visibility change in a call to the reason why it had no effect. Successful
 * operations have no value.
 */
type Problems = Readonly<Record<number, unknown>>

const deletions = new Merger<readonly DetachedSettlement[], Problems>(limits.namedMessagesMax)

/**
 * Sends settlements to the cluster, and merges concurrent deletions from a standard queue into one command. A bad
 * receipt cannot fail the other callers, since the cluster reports a result for each receipt.
 */
function settle({ client }: Call, queue: string, settlements: readonly DetachedSettlement[]): Promise<Problems> {
  if (settlements[0]!.action !== 'ackLate') return client.command({ type: 'settleDetached', queue, settlements })
  return deletions.add(client, queue, settlements, settlements.length, async (calls) => {
    const packed = calls.flat().map(packSettlement)
    const problems = await client.command({ type: 'settleDetached', queue, settlements: packed })
    let index = 0
    return calls.map((own) => own.map(() => problems[index++]))
  })
}

/** The messages of a message group must reach a dead-letter queue in the order in which they were sent. */
function byDelivery(a: DetachedSettlement, b: DetachedSettlement): number {
  return a.consumer - b.consumer || a.delivery - b.delivery
}

function single<F extends Fields>(fields: F, read: Read<F>): Operation {
  return {
    input: { QueueUrl: text, ...fields },
    skipsCatchUp: true,
    async handle(call, input: Values<F> & { readonly QueueUrl?: string }) {
      const { name } = await queueAt(call, input.QueueUrl, 'read')
      const settlement = read(name, input)
      check(settlement, (await settle(call, name, [settlement]))[0])
    },
  }
}

function batch<F extends Fields>(action: string, fields: F, read: Read<F>): Operation {
  return operation({
    input: { QueueUrl: text, Entries: list(structure({ Id: text, ...(fields as Fields) }), `${action}RequestEntry`) },
    output: {
      Successful: list(structure({ Id: text }), `${action}ResultEntry`),
      Failed: list(failedEntry, 'BatchResultErrorEntry'),
    },
    skipsCatchUp: true,
    async handle(call, { QueueUrl, Entries }) {
      const { name } = await queueAt(call, QueueUrl, 'read')
      const entries = checkedEntries(Entries)
      const parsed = entries.map((entry) => outcomeOf(() => read(name, entry as Values<F>)))
      const valid = parsed.filter((each) => each.status === 'fulfilled').map(({ value }) => value)
      // The whole batch is settled by one command, so the call fails if that command does.
      const problems = valid.length === 0 ? {} : await settle(call, name, valid.sort(byDelivery))
      const checked = (settlement: DetachedSettlement) => {
        check(settlement, problems[valid.indexOf(settlement)])
        return {}
      }
      const outcomes = parsed.map((each) => (each.status === 'rejected' ? each : outcomeOf(() => checked(each.value))))
      return batchResultOf(entries, outcomes)
    },
  })
}

export const deleteMessage = single(deletion, readDeletion)
export const deleteMessageBatch = batch('DeleteMessageBatch', deletion, readDeletion)
export const changeVisibility = single(change, readChange)
export const changeVisibilityBatch = batch('ChangeMessageVisibilityBatch', change, readChange)
