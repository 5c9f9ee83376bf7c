/** A published message: its validation, and the two forms in which queues get it, raw or in an envelope. */

import { hash, randomInt } from 'node:crypto'
import { isObject, parseJson } from '../../../../wire/guards.ts'
import { publishUuid } from '../../../../wire/model/message-uuid.ts'
import { AwsError, invalidParameter, quoted } from '../codec/errors.ts'
import { map, text, toBase64, type Values } from '../codec/shapes.ts'
import { type Attributes, attributeValue, checkedAttributes, sizeOf } from '../messages/attributes.ts'
import { type EnvelopeContext, envelopeText } from '../messages/envelope.ts'
import { encodeSqsMessage } from '../messages/mapping.ts'
import { type Call, checkedId, required } from '../operation.ts'
import { isFifo } from '../queues/names.ts'
import { messageBytesMaxOf } from './attributes.ts'
import { type SignedFields, signatureOf } from './signer.ts'
import { type Topic, topicArn } from './topic.ts'

const ATTRIBUTES_MAX = 100
/** The number of possible values for the random part of a publish id. `randomInt` supports no larger range. */
const RANDOM_IDS = 2 ** 48 - 1

export const notificationFields = {
  Message: text,
  Subject: text,
  MessageStructure: text,
  MessageAttributes: map(attributeValue, {}),
  MessageDeduplicationId: text,
  MessageGroupId: text,
}

export type NotificationInput = Values<typeof notificationFields>

export interface Notification {
  readonly id: string
  /**
   * The message body that subscribed queues get. If the publish has one body for each protocol (`MessageStructure`),
   * this is the body for `sqs`.
   */
  readonly body: string
  readonly subject: string | undefined
  readonly attributes: Attributes
  readonly group: string | undefined
  /** The id by which a FIFO topic recognizes a repeated publish. Undefined in a standard topic. */
  readonly deduplicationId: string | undefined
}

export function notificationOf({ client, host }: Call, topic: Topic, input: NotificationInput): Notification {
  const message = required('Message', input.Message)
  const attributes = attributesOf(input)
  const [size, most] = [sizeOf(message, attributes), messageBytesMaxOf(topic)]
  if (size > most)
    throw invalidParameter(`The message has ${size} bytes, and the topic's MaximumMessageSize is ${most}.`)
  const { Subject: subject } = input
  if (subject !== undefined && !/^\P{Cc}{1,100}$/u.test(subject)) {
    throw invalidParameter('Subject must have 1 to 100 characters, and no line breaks or control characters.')
  }
  return {
    id: publishUuid(client.idPrefix, host.publicFacts.appliedIndex, randomInt(RANDOM_IDS)),
    body: bodyOf(message, input.MessageStructure),
    subject,
    attributes,
    group: checkedId('MessageGroupId', input.MessageGroupId),
    deduplicationId: deduplicationIdOf(topic, message, input),
  }
}

/**
 * Validates an entry of PublishBatch, and throws only for the faults for which SNS refuses the whole batch. An entry
 * with any other fault fails later, without affecting the others.
 */
export function checkBatchEntry(topic: Topic, input: NotificationInput): void {
  attributesOf(input)
  if (input.Message) bodyOf(input.Message, input.MessageStructure)
  if (isFifo(topic.name)) requireFifoIds(topic, input)
}

function attributesOf({ MessageAttributes: given = new Map() }: NotificationInput): Attributes {
  for (const [name, { DataType }] of given) {
    if (DataType === undefined)
      throw new AwsError('ValidationError', `The message attribute ${quoted(name)} has no DataType.`)
  }
  // Validate attributes of the SNS type `Number.Array` as strings. The validation follows SQS, which would read that
  // type as `Number` with the custom label `Array`.
  const isList = (name: string) => given.get(name)!.DataType === 'Number.Array'
  const asText = Array.from(
    given,
    ([name, value]) => [name, isList(name) ? { ...value, DataType: 'String' } : value] as const,
  )
  try {
    const checked = checkedAttributes(new Map(asText), ATTRIBUTES_MAX)
    return new Map(
      Array.from(checked, ([name, each]) => [name, isList(name) ? { ...each, type: 'Number.Array' } : each]),
    )
  } catch (error) {
    throw error instanceof AwsError ? new AwsError('ParameterValueInvalid', error.message) : error
  }
}

function bodyOf(message: string, structure: string | undefined): string {
  if (!structure) return message
  if (structure !== 'json') throw invalidParameter('MessageStructure must be json, or be left out.')
  const texts = parseJson(message)
  if (!isObject(texts) || typeof texts.default !== 'string' || texts.default === '') {
    throw invalidParameter('With MessageStructure, Message must be a JSON object whose key default has a text.')
  }
  return typeof texts.sqs === 'string' && texts.sqs !== '' ? texts.sqs : texts.default
}

/**
 * Returns the deduplication id of a message for a FIFO topic, or undefined for a standard topic. Throws if an id that a
 * FIFO topic requires is missing, or if a standard topic is given a deduplication id.
 */
function deduplicationIdOf(topic: Topic, message: string, input: NotificationInput): string | undefined {
  const given = checkedId('MessageDeduplicationId', input.MessageDeduplicationId)
  if (!isFifo(topic.name)) {
    if (given === undefined) return undefined
    throw invalidParameter('Only a FIFO topic takes the parameter MessageDeduplicationId.')
  }
  requireFifoIds(topic, input)
  return given ?? hash('sha256', message)
}

function requireFifoIds({ protocol }: Topic, input: NotificationInput): void {
  required('MessageGroupId', input.MessageGroupId)
  if (input.MessageDeduplicationId !== undefined || protocol.values.ContentBasedDeduplication === 'true') return
  throw invalidParameter('The message needs a MessageDeduplicationId, unless the topic has ContentBasedDeduplication.')
}

export function encodeRaw(
  { user: sender, traceHeader }: Call,
  { id: publishId, body, attributes, deduplicationId }: Notification,
  isShared: boolean,
): Uint8Array {
  return encodeSqsMessage({ body, attributes, deduplicationId, sender, traceHeader, isShared, publishId })
}

/** `body` is the envelope's JSON, from `envelopeOf`. */
export function encodeEnvelope(
  { user: sender, traceHeader }: Call,
  { id: publishId, deduplicationId }: Notification,
  body: string,
  envelope: EnvelopeContext,
  isShared: boolean,
): Uint8Array {
  const attributes = new Map()
  return encodeSqsMessage({ body, attributes, deduplicationId, sender, traceHeader, envelope, isShared, publishId })
}

/**
 * Builds the JSON envelope in which SNS wraps a message. Some fields are added only when the message is received
 * (messages/envelope.ts). As in SNS, the envelope of a FIFO topic has no signature.
 */
export async function envelopeOf(call: Call, topic: Topic, notification: Notification): Promise<string> {
  const attributes = Array.from(notification.attributes, ([name, { type, value }]) => {
    return [name, { Type: type, Value: typeof value === 'string' ? value : toBase64(value) }] as const
  })
  const fields: SignedFields = {
    Type: 'Notification',
    MessageId: notification.id,
    TopicArn: topicArn(call, topic.name),
    Subject: notification.subject,
    Message: notification.body,
    Timestamp: new Date(call.host.cluster.now()).toISOString(),
  }
  const isSigned = !isFifo(topic.name) && call.host.options.signEnvelopes !== false
  const version = topic.protocol.values.SignatureVersion === '2' ? '2' : '1'
  return envelopeText({
    ...fields,
    ...(isSigned && (await signatureOf(call, fields, version))),
    MessageAttributes: attributes.length > 0 ? Object.fromEntries(attributes) : undefined,
  })
}
