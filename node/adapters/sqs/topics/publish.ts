/**
 * The SNS operations Publish and PublishBatch. The adapter evaluates the filter policies, and publishes with the
 * routing keys of the matching subscriptions. Queues that get the message in the same form (raw or in an envelope) and
 * after the same delay share one stored copy. All copies are stored in one transaction.
 */

import { hash } from 'node:crypto'
import type { Packed } from '../../../../client/raw/index.ts'
import { limits } from '../../../../wire/limits.ts'
import { headersText } from '../../../../wire/message/header-text.ts'
import { exchangeDestination } from '../../../../wire/model/destination.ts'
import { checkDestination } from '../../../../wire/model/name-checks.ts'
import { checkedEntries, failedEntry, runBatch } from '../batch.ts'
import { AwsError, invalidParameter } from '../codec/errors.ts'
import { list, structure, text, type Values } from '../codec/shapes.ts'
import { topicSequenceNumberOf } from '../messages/envelope.ts'
import { headerOf } from '../messages/mapping.ts'
import { DEDUPLICATION_MS, sizeOfEntry } from '../messages/send.ts'
import { DESTINATIONS_BYTES_MAX, type PreparedEntry, type StoredMessage, sendBatch } from '../messages/send-batch.ts'
import { type Call, operation } from '../operation.ts'
import { attributeOf } from '../queues/attributes.ts'
import { isFifo } from '../queues/names.ts'
import { INCARNATION } from './administration.ts'
import { messageBytesMaxOf } from './attributes.ts'
import { Budget } from './conditions.ts'
import { snsErrorOf } from './errors.ts'
import { Candidate } from './filter.ts'
import {
  checkBatchEntry,
  encodeEnvelope,
  encodeRaw,
  envelopeOf,
  type Notification,
  type NotificationInput,
  notificationFields,
  notificationOf,
} from './notification.ts'
import { subscribersOf } from './subscribers.ts'
import { TO_PUBLISH, type Topic, topicArn, topicNamed, topicNameIn } from './topic.ts'

/**
 * The maximum number of routing keys of non-SNS bindings that share one stored message. A key may have 255 bytes, and
 * all keys must fit into the message's destination, which may have 65,535 bytes.
 */
const OTHER_KEYS_PER_MESSAGE = 128
/**
 * The maximum number of subscriptions' dead-letter queues that share one stored message. Each of them adds two queue
 * names to the message's properties, hence the limit.
 */
const REDRIVES_PER_MESSAGE = 32

const result = { MessageId: text, SequenceNumber: text }

export const publish = operation({
  input: { TopicArn: text, TargetArn: text, PhoneNumber: text, ...notificationFields },
  output: result,
  async handle(call, input) {
    if (input.PhoneNumber) throw invalidParameter('meshmq does not support PhoneNumber: it publishes only to topics.')
    const name = topicNameIn('TopicArn', input.TopicArn ?? input.TargetArn)
    if (name.startsWith('endpoint/'))
      throw invalidParameter('meshmq does not support mobile endpoints: it publishes only to topics.')
    const topic = topicNamed(call, name, TO_PUBLISH)
    return await (await prepare(call, topic, input, new Budget())).sendAlone()
  },
})

export const publishBatch = operation({
  input: { TopicArn: text, PublishBatchRequestEntries: list(structure({ Id: text, ...notificationFields })) },
  output: { Successful: list(structure({ Id: text, ...result })), Failed: list(failedEntry) },
  async handle(call, { TopicArn, PublishBatchRequestEntries }) {
    const topic = topicNamed(call, topicNameIn('TopicArn', TopicArn), TO_PUBLISH)
    const entries = checkedEntries(PublishBatchRequestEntries)
    const size = entries.reduce((sum, entry) => sum + sizeOfEntry(entry.Message, entry.MessageAttributes), 0)
    const most = messageBytesMaxOf(topic)
    if (size > most) {
      throw new AwsError(
        'BatchRequestTooLong',
        `The batch has ${size} bytes, and the topic's MaximumMessageSize is ${most}.`,
      )
    }
    for (const entry of entries) checkBatchEntry(topic, entry)
    const budget = new Budget()
    const prepared = await Promise.allSettled(entries.map((entry) => prepare(call, topic, entry, budget)))
    const outcomes = sendBatch(call.client, topic, prepared, (entry) => {
      if (entry.status === 'rejected') throw entry.reason
      return entry.value
    })
    return await runBatch(entries, (_, i) => outcomes[i]!, inSns)
  },
})

function inSns(thrown: unknown): { error: AwsError; code: string } | undefined {
  const error = snsErrorOf(thrown)
  return error && { error, code: error.type }
}

async function prepare(
  call: Call,
  topic: Topic,
  input: NotificationInput,
  budget: Budget,
): Promise<PreparedEntry<Values<typeof result>>> {
  const notification = notificationOf(call, topic, input)
  const { id: MessageId, deduplicationId } = notification
  const recipients = recipientsOf(call, topic, notification, budget)
  // Send the message even if no queue gets it, so that it counts as unroutable and a FIFO topic remembers its id.
  if (recipients.length === 0) recipients.push({ isRaw: true, delayMs: 0, keys: [], redrives: [] })
  const envelope = recipients.some(({ isRaw }) => !isRaw) ? await envelopeOf(call, topic, notification) : ''
  const messages = messagesOf(call, topic, notification, envelope, recipients)
  const resultOf = (ack: StoredMessage) => ({
    MessageId,
    SequenceNumber: deduplicationId && topicSequenceNumberOf(ack),
  })
  const sendAlone = async () => resultOf((await call.client.transaction([], messages)) as unknown as StoredMessage)
  return { messages, sendAlone, resultOf }
}

/**
 * A group of a topic's bindings that share one stored copy of a published message. All of them get the same form (raw
 * or in an envelope) and the same delay.
 */
interface Recipients {
  readonly isRaw: boolean
  readonly delayMs: number
  readonly keys: string[]
  /**
   * Pairs of [dead-letter queue, subscribed queue]. The subscribed queue does not exist, so the subscription's
   * dead-letter queue gets the message instead.
   */
  readonly redrives: [string, string][]
}

function recipientsOf(call: Call, topic: Topic, { body, attributes }: Notification, budget: Budget): Recipients[] {
  const { subscriptions, redriveBindings, otherKeys } = subscribersOf(call, topic.name)
  const candidate = new Candidate(body, attributes)
  const all: Recipients[] = []
  const lastByKind = new Map<string, Recipients>()
  const add = (key: string, isRaw: boolean, delayMs: number, most: number, redrive?: [string, string]) => {
    // Store a separate copy of the message for dead-letter queues. A queue may be both a subscriber and another
    // subscription's dead-letter queue, and must then get the message twice.
    const kind = `${isRaw} ${delayMs} ${redrive === undefined}`
    let last = lastByKind.get(kind)
    if (last === undefined || last.keys.length >= most) {
      last = { isRaw, delayMs, keys: [], redrives: [] }
      all.push(last)
      lastByKind.set(kind, last)
    }
    last.keys.push(key)
    if (redrive !== undefined) last.redrives.push(redrive)
  }
  for (const key of otherKeys) add(key, true, 0, OTHER_KEYS_PER_MESSAGE)
  for (const { queue, binding: own, deadLetterQueue, isRaw, filter } of subscriptions.values()) {
    const binding = own.to.isAbsent ? redriveBindings.get(queue)?.find(({ to }) => to.name === deadLetterQueue) : own
    if (binding === undefined || binding.to.isAbsent) continue
    if (filter !== undefined && !filter(candidate, budget)) continue
    const { name } = binding.to
    const protocol = call.view.targetProtocol(binding)
    const delayMs = 1000 * Number(attributeOf({ name, settings: protocol ? { protocol } : {} }, 'DelaySeconds'))
    // One routing key is reserved for the name of the topic.
    if (binding === own) add(binding.key, isRaw, delayMs, limits.routingKeysMax - 1)
    else add(binding.key, isRaw, delayMs, REDRIVES_PER_MESSAGE, [name, queue])
  }
  return all
}

function messagesOf(
  call: Call,
  topic: Topic,
  notification: Notification,
  envelope: string,
  recipients: readonly Recipients[],
): Packed[] {
  const { name: exchange } = topic
  // Put the topic's name first among the routing keys, since clients of other protocols see the first key as the
  // message's topic. Omit it if a non-SNS binding has that key, because that binding would match every stored copy of
  // the message.
  const first = subscribersOf(call, exchange).otherKeys.has(exchange) ? [] : [exchange]
  const headers = call.host.publicFacts.mayReachHeaders(exchange) ? headersOf(notification) : undefined
  const shared = { key: notification.group, ...deduplicationOf(topic, notification) }
  const origin = { baseUrl: call.baseUrl, topicArn: topicArn(call, exchange) }
  let storedBytes = 0
  let size = 0
  return recipients.map(({ isRaw, delayMs, keys, redrives }, copy) => {
    const destination = exchangeDestination({ exchange, keys: [...first, ...keys], headers })
    checkDestination(destination)
    size += Buffer.byteLength(destination)
    if (size > DESTINATIONS_BYTES_MAX) throw invalidParameter('The exchange of the topic has too many bindings.')
    const context = { ...origin, ...(isFifo(exchange) && { copy }), ...(redrives.length > 0 && { redrives }) }
    const isShared = keys.length > 1
    const bytes = isRaw
      ? encodeRaw(call, notification, isShared)
      : encodeEnvelope(call, notification, envelope, context, isShared)
    storedBytes += bytes.length
    if (storedBytes > limits.frameBytesMax) {
      throw invalidParameter(
        `The ${recipients.length} stored copies of the message exceed ${limits.frameBytesMax} bytes.`,
      )
    }
    return {
      destination,
      bytes,
      attributes: { ...shared, delayMs: delayMs > 0 ? delayMs : undefined },
    }
  })
}

function headersOf({ attributes }: Notification): string {
  return headersText(Object.fromEntries(Array.from(attributes, ([name, each]) => [name, headerOf(each)])))
}

function deduplicationOf({ protocol: { values } }: Topic, { deduplicationId, group }: Notification) {
  if (deduplicationId === undefined) return undefined
  const scope = values.FifoThroughputScope === 'MessageGroup' ? `${hash('sha256', group!)} ` : ''
  // Each topic stores a random prefix for its deduplication ids. Any client may have overwritten that value, and the
  // length of an id is limited, so use at most 8 letters, digits, `_` or `-` of it.
  const incarnation = /^[\w-]{0,8}/.exec(`${values[INCARNATION] ?? ''}`)![0]
  return { dedupId: `${incarnation} ${scope}${deduplicationId}`, dedupMs: DEDUPLICATION_MS }
}
