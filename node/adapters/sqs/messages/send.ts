/** The SQS operations SendMessage and SendMessageBatch. */
import { hash } from 'node:crypto'
import type { PositionAck } from '../../../../client/raw/index.ts'
import { queueDestination } from '../../../../wire/model/destination.ts'
import { messageUuid } from '../../../../wire/model/message-uuid.ts'
import { checkedEntries, failedEntry, runBatch } from '../batch.ts'
import { AwsError, invalidParameter } from '../codec/errors.ts'
import { integer, list, map, structure, text, type ValueOf, type Values } from '../codec/shapes.ts'
import { FORBIDDEN_CHARACTERS } from '../codec/xml.ts'
import { type Call, checkedId, inRange, operation, required } from '../operation.ts'
import { attributeOf, DELAY_SECONDS_MAX, MESSAGE_BYTES_MAX } from '../queues/attributes.ts'
import { isFifo, type NamedQueue, queueAt } from '../queues/names.ts'
import { type Attributes, attributeValue, checkedAttributes, md5Of, md5OfAttributes, sizeOf } from './attributes.ts'
import { encodeSqsMessage, sequenceNumberOf } from './mapping.ts'
import { type PreparedEntry, type StoredMessage, sendBatch } from './send-batch.ts'

export const DEDUPLICATION_MS = 5 * 60 * 1000
const TRACE_HEADER = 'AWSTraceHeader'

export const messageAttributeMap = map(attributeValue, { flattened: 'MessageAttribute' })

const message = {
  MessageBody: text,
  DelaySeconds: integer,
  MessageAttributes: messageAttributeMap,
  MessageSystemAttributes: map(attributeValue, { flattened: 'MessageSystemAttribute' }),
  MessageDeduplicationId: text,
  MessageGroupId: text,
}

const result = {
  MessageId: text,
  MD5OfMessageBody: text,
  MD5OfMessageAttributes: text,
  MD5OfMessageSystemAttributes: text,
  SequenceNumber: text,
}

export const sendMessage = operation({
  input: { QueueUrl: text, ...message },
  output: result,
  skipsCatchUp: true,
  handle: async (call, input) => await prepare(call, await queueAt(call, input.QueueUrl, 'write'), input).sendAlone(),
})

export const sendMessageBatch = operation({
  input: { QueueUrl: text, Entries: list(structure({ Id: text, ...message }), 'SendMessageBatchRequestEntry') },
  output: {
    Successful: list(structure({ Id: text, ...result }), 'SendMessageBatchResultEntry'),
    Failed: list(failedEntry, 'BatchResultErrorEntry'),
  },
  skipsCatchUp: true,
  async handle(call, { QueueUrl, Entries }) {
    const queue = await queueAt(call, QueueUrl, 'write')
    const entries = checkedEntries(Entries)
    const size = entries.reduce((sum, entry) => sum + sizeOfEntry(entry.MessageBody, entry.MessageAttributes), 0)
    if (size > MESSAGE_BYTES_MAX) {
      throw new AwsError('BatchRequestTooLong', `The batch has ${size} bytes, and may have ${MESSAGE_BYTES_MAX}.`)
    }
    if (isFifo(queue.name)) checkFifoEntries(queue, entries)
    const outcomes = sendBatch(call.client, queue, entries, (entry) => prepare(call, queue, entry))
    return await runBatch(entries, (_, i) => outcomes[i]!)
  },
})

/**
 * Throws if a FIFO batch has an entry without a message group id or a needed deduplication id. As in SQS, this fails
 * the whole call, so that a program which ignores `Failed` entries notices the mistake.
 */
function checkFifoEntries(queue: NamedQueue, entries: readonly Values<typeof message>[]): void {
  for (const { MessageGroupId, MessageDeduplicationId } of entries) {
    if (MessageGroupId === undefined) throw invalidParameter('Each entry for a FIFO queue needs a MessageGroupId.')
    if (MessageDeduplicationId === undefined) checkContentBased(queue)
  }
}

/** Returns the size in bytes of a batch entry's body and attributes. It works on entries that are not validated yet. */
export function sizeOfEntry(body = '', attributes?: ValueOf<typeof messageAttributeMap>): number {
  if (attributes === undefined) return Buffer.byteLength(body)
  const given = Array.from(attributes ?? [], ([name, { DataType = '', StringValue, BinaryValue }]) => {
    return [name, { type: DataType, value: StringValue ?? BinaryValue ?? '' }] as const
  })
  return sizeOf(body, new Map(given))
}

function prepare(call: Call, queue: NamedQueue, input: Values<typeof message>): PreparedEntry<Values<typeof result>> {
  const body = required('MessageBody', input.MessageBody)
  if (FORBIDDEN_CHARACTERS.test(body)) {
    throw new AwsError('InvalidMessageContents', 'The body has a control character, or another one that XML forbids.')
  }
  const attributes = checkedAttributes(input.MessageAttributes)
  const system = systemAttributesOf(input)
  const [size, most] = [sizeOf(body, attributes), Number(attributeOf(queue, 'MaximumMessageSize'))]
  if (size > most) throw invalidParameter(`The message has ${size} bytes, and the queue takes up to ${most}.`)
  const ownDelay = inRange('DelaySeconds', input.DelaySeconds, 0, DELAY_SECONDS_MAX)
  const key = checkedId('MessageGroupId', input.MessageGroupId)
  const deduplicationId = deduplicationIdOf(queue, body, input)
  const delaySeconds = (isFifo(queue.name) ? undefined : ownDelay) ?? Number(attributeOf(queue, 'DelaySeconds'))
  const traceHeader = (system.get(TRACE_HEADER)?.value as string | undefined) ?? call.traceHeader
  const encoded = encodeSqsMessage({ body, attributes, deduplicationId, traceHeader, sender: call.user })
  const isByGroup = attributeOf(queue, 'DeduplicationScope') === 'messageGroup'
  const destination = queueDestination(queue.name)
  const options = {
    key,
    delayMs: delaySeconds === 0 ? undefined : 1000 * delaySeconds,
    ...(deduplicationId && {
      dedupId: isByGroup ? `${hash('sha256', key!)} ${deduplicationId}` : deduplicationId,
      dedupMs: DEDUPLICATION_MS,
    }),
  }
  const digests = {
    MD5OfMessageBody: md5Of(body),
    MD5OfMessageAttributes: md5OfAttributes(attributes),
    MD5OfMessageSystemAttributes: md5OfAttributes(system),
  }
  const resultOf = (ack: StoredMessage) => {
    const [sequence, session] = ack.id.split('-').reverse().map(Number)
    return {
      MessageId: messageUuid(call.client.idPrefix, session!, sequence!),
      SequenceNumber: deduplicationId && sequenceNumberOf(ack),
      ...digests,
    }
  }
  return {
    messages: [{ destination, bytes: encoded, attributes: options }],
    sendAlone: async () => resultOf((await call.client.send(destination, encoded, options)) as PositionAck),
    resultOf,
  }
}

function systemAttributesOf({ MessageSystemAttributes }: Values<typeof message>): Attributes {
  const system = checkedAttributes(MessageSystemAttributes)
  if ([...system].every(([name, { type }]) => name === TRACE_HEADER && type === 'String')) return system
  throw invalidParameter(`The only system attribute that a sender may set is the String ${TRACE_HEADER}.`)
}

/** Returns undefined for a standard queue. Also validates the other parameters whose rules differ for FIFO queues. */
function deduplicationIdOf(queue: NamedQueue, body: string, input: Values<typeof message>): string | undefined {
  const given = checkedId('MessageDeduplicationId', input.MessageDeduplicationId)
  if (!isFifo(queue.name)) {
    if (given === undefined) return undefined
    throw invalidParameter('Only a FIFO queue takes the parameter MessageDeduplicationId.')
  }
  required('MessageGroupId', input.MessageGroupId)
  if (input.DelaySeconds)
    throw invalidParameter('A FIFO queue takes no DelaySeconds for a message. Set them on the queue.')
  if (given !== undefined) return given
  checkContentBased(queue)
  return hash('sha256', body)
}

function checkContentBased(queue: NamedQueue): void {
  if (attributeOf(queue, 'ContentBasedDeduplication') === 'true') return
  throw invalidParameter('The message needs a MessageDeduplicationId, unless the queue has ContentBasedDeduplication.')
}
