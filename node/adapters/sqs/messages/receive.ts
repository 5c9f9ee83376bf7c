/** The SQS operation ReceiveMessage. */

import type { ReceivedMessage } from '../../../../client/raw/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { COPY_HASHES, messageUuid } from '../../../../wire/model/message-uuid.ts'
import { AwsError, quoted } from '../codec/errors.ts'
import { integer, list, structure, text, type ValueOf } from '../codec/shapes.ts'
import { ACCOUNT, type Call, checkedId, inRange, operation } from '../operation.ts'
import { attributeMap } from '../queues/administration.ts'
import { attributeOf, VISIBILITY_SECONDS_MAX, visibilityMsOf, WAIT_SECONDS_MAX } from '../queues/attributes.ts'
import { isFifo, queueArn, queueAt, queueNamed } from '../queues/names.ts'
import { type Attributes, attributeValuesOf, md5Of, md5OfAttributes } from './attributes.ts'
import { MESSAGES_MAX, type ReceiveOptions, receiveFromCluster, settleAll } from './cluster-receive.ts'
import { completeEnvelope, firstQueueOf } from './envelope.ts'
import { decodeSqsMessage, type SqsMessage, sequenceNumberOf } from './mapping.ts'
import { receiptHandleOf } from './receipt-handle.ts'
import { messageAttributeMap } from './send.ts'

/**
 * ReceiveMessage repeats its receive whenever it gets a message that must go to the dead-letter queue. It gives up and
 * returns no messages once it has made this many receives and its wait time is over.
 */
const RECEIVES_MAX = 100
/**
 * The visibility timeout that the adapter uses when the caller asks for 0. It gives the adapter time to release the
 * messages or to undo the receive, since a timeout would count toward `maxReceiveCount`.
 */
const HELD_MS_MIN = 1_000

const message = structure({
  MessageId: text,
  ReceiptHandle: text,
  MD5OfBody: text,
  Body: text,
  Attributes: attributeMap,
  MD5OfMessageAttributes: text,
  MessageAttributes: messageAttributeMap,
})

export const receiveMessage = operation({
  input: {
    QueueUrl: text,
    AttributeNames: list(text, 'AttributeName'),
    MessageSystemAttributeNames: list(text, 'MessageSystemAttributeName'),
    MessageAttributeNames: list(text, 'MessageAttributeName'),
    MaxNumberOfMessages: integer,
    VisibilityTimeout: integer,
    WaitTimeSeconds: integer,
    ReceiveRequestAttemptId: text,
  },
  output: { Messages: list(message, 'Message') },
  skipsCatchUp: true,
  async handle(call, input) {
    const { AttributeNames = [], MessageSystemAttributeNames = [], MessageAttributeNames = [] } = input
    const queue = await queueAt(call, input.QueueUrl, 'read')
    const wait = inRange('WaitTimeSeconds', input.WaitTimeSeconds, 0, WAIT_SECONDS_MAX)
    const visibility = inRange('VisibilityTimeout', input.VisibilityTimeout, 0, VISIBILITY_SECONDS_MAX)
    const options = {
      queue: queue.name,
      max: inRange('MaxNumberOfMessages', input.MaxNumberOfMessages, 1, MESSAGES_MAX) ?? 1,
      waitMs: 1000 * (wait ?? Number(attributeOf(queue, 'ReceiveMessageWaitTimeSeconds'))),
      visibilityTimeoutMs: visibility === undefined ? visibilityMsOf(queue) : 1000 * visibility,
      ...(isFifo(queue.name) && {
        batchesKeys: true,
        requestId: checkedId('ReceiveRequestAttemptId', input.ReceiveRequestAttemptId) ?? '',
      }),
    }
    const all = await receiveDeliverable(call, options).catch((error) => explain(call, queue.name, error))
    if (all.length === 0) return {}
    call.beforeResponse = (isSent) => finish(call, options, all, isSent)
    const system = [...AttributeNames, ...MessageSystemAttributeNames]
    return {
      // The bodies become strings only while the response is encoded. Otherwise all receives that one log entry ends
      // would hold theirs in the heap at the same time.
      get Messages() {
        return all.map((received) => messageOf(call, queue.name, received, system, MessageAttributeNames))
      },
    }
  },
})

/**
 * Replaces the error of a failed receive by a more specific error, and throws it. The cluster only reports that it has
 * cancelled a long poll. The cause may be a deleted queue, a removed user, or a lost permission.
 */
async function explain(call: Call, queue: string, error: unknown): Promise<never> {
  if (call.user !== '' && call.host.access.permissionsOf(call.user) === undefined) {
    throw new AwsError('InvalidClientTokenId', `The user ${quoted(call.user)} was removed.`, 403)
  }
  if (error instanceof MeshError && error.code === 'Cancelled') await queueNamed(call, queue, 'read')
  throw error
}

/**
 * Receives messages, and repeats that until none of them has already reached `maxReceiveCount`.
 *
 * A message at that limit can still be in the queue for two reasons: the redrive policy was set after its failures, or
 * it had to wait for earlier messages of its group. Such a message is released, which makes it a dead letter. The other
 * messages of that receive go back to the queue. So the client always gets the complete result of one receive, which a
 * retry of its request can return again.
 */
async function receiveDeliverable(call: Call, options: ReceiveOptions): Promise<ReceivedMessage[]> {
  const { queue } = options
  const visibilityTimeoutMs = options.visibilityTimeoutMs || HELD_MS_MIN
  const endMs = performance.now() + options.waitMs
  for (let receives = 1, { waitMs } = options; ; receives++) {
    const all = await receiveFromCluster(call, { ...options, waitMs, visibilityTimeoutMs })
    const exhausted = exhaustedAmong(call, options, all)
    if (exhausted.size === 0) return all
    await settleAll(call, queue, all, (received) => (exhausted.has(received) ? 'release' : 'return'))
    waitMs = Math.max(0, Math.ceil(endMs - performance.now()))
    if (call.signal.aborted || (receives >= RECEIVES_MAX && waitMs === 0)) return []
  }
}

/**
 * Returns the messages that have reached `maxReceiveCount`. In a FIFO queue, a message is exempt while an earlier
 * message of its group is below that limit. The two are then delivered together.
 */
function exhaustedAmong(
  { view }: Call,
  { queue, batchesKeys }: ReceiveOptions,
  all: readonly ReceivedMessage[],
): Set<ReceivedMessage> {
  const exhausted = new Set<ReceivedMessage>()
  if (all.every(({ receipt }) => receipt.failures === 0)) return exhausted
  const { deadLetter, maxAttempts } = view.queueInfo(queue) ?? {}
  if (typeof deadLetter !== 'string' || maxAttempts === undefined) return exhausted
  const liveGroups = new Set<string | undefined>()
  for (const received of all) {
    const { key } = received.delivery
    if (received.receipt.failures >= maxAttempts && !liveGroups.has(key)) exhausted.add(received)
    else if (batchesKeys && key !== undefined) liveGroups.add(key)
  }
  return exhausted
}

/**
 * Ends a receive. If the response cannot be sent, the receive is undone. If it is sent and the visibility timeout is 0,
 * the messages become visible again at once. Errors are ignored, since the messages also return when their visibility
 * timeout ends.
 */
function finish(
  call: Call,
  options: ReceiveOptions,
  all: readonly ReceivedMessage[],
  isSent: boolean,
): Promise<void> | undefined {
  const end = (action: 'release' | 'return') => settleAll(call, options.queue, all, () => action).catch(() => {})
  if (isSent && options.visibilityTimeoutMs === 0) return end('release')
  // Do not undo a receive that has a request id. Another call with that id may have got the same deliveries, and the
  // client's retry will get them too. Other receives are undone without waiting, so that the memory of the response is
  // freed at once.
  if (!isSent && !options.requestId) void end('return')
  return undefined
}

function messageOf(
  call: Call,
  queue: string,
  received: ReceivedMessage,
  systemNames: readonly string[],
  patterns: readonly string[],
): ValueOf<typeof message> {
  const { delivery, receipt } = received
  const decoded = completeEnvelope(decodeSqsMessage(delivery.message), queue, received)
  const attributes = matching(decoded.attributes, patterns)
  return {
    MessageId: idOf(call, queue, received, decoded),
    ReceiptHandle: receiptHandleOf(receipt),
    MD5OfBody: md5Of(decoded.body),
    Body: decoded.body,
    Attributes:
      systemNames.length > 0 ? chosen(systemAttributesOf(call, queue, received, decoded), systemNames) : undefined,
    MD5OfMessageAttributes: md5OfAttributes(attributes),
    MessageAttributes: attributes.size > 0 ? attributeValuesOf(attributes) : undefined,
  }
}

function matching(attributes: Attributes, patterns: readonly string[]): Attributes {
  if (attributes.size === 0) return attributes
  return new Map([...attributes].filter(([name]) => patterns.some((each) => matches(each, name))))
}

/** Returns the system attributes that the caller has asked for, or undefined if the message has none of them. */
function chosen(all: Readonly<Record<string, unknown>>, names: readonly string[]): Map<string, string> | undefined {
  const wantsAll = names.includes('All')
  const system = new Map<string, string>()
  for (const name in all) {
    if (all[name] !== undefined && (wantsAll || names.includes(name))) system.set(name, `${all[name]}`)
  }
  return system.size > 0 ? system : undefined
}

/** A message keeps its `MessageId` as a dead letter, and after a move or a redrive. */
function idOf({ client }: Call, queue: string, received: ReceivedMessage, { isShared }: SqsMessage): string {
  const { delivery } = received
  const digest = isShared ? md5Of(firstQueueOf(queue, received)) : undefined
  const copy = digest === undefined ? undefined : Number.parseInt(digest.slice(0, 8), 16) % COPY_HASHES
  return messageUuid(client.idPrefix, delivery.session, delivery.sequence, copy)
}

function matches(pattern: string, name: string): boolean {
  if (pattern === name || pattern === 'All' || pattern === '*') return true
  return pattern.endsWith('.*') && name.startsWith(pattern.slice(0, -2))
}

function systemAttributesOf(call: Call, queue: string, received: ReceivedMessage, decoded: SqsMessage) {
  const { delivery, receipt } = received
  const { sourceAttempts } = receipt
  const [record] = delivery.deaths ?? []
  const source = sourceAttempts === undefined ? undefined : record
  // As in SQS, the deduplication id of a dead letter is its message id. So a program can resend it to the source queue
  // within the deduplication interval, and it is not dropped as a duplicate.
  const deduplicationId = record === undefined ? decoded.deduplicationId : idOf(call, queue, received, decoded)
  return {
    SenderId: decoded.sender ?? ACCOUNT,
    SentTimestamp: Math.floor(delivery.wallMs),
    ApproximateReceiveCount: delivery.attempt + (sourceAttempts ?? 0),
    ApproximateFirstReceiveTimestamp: Math.floor(receipt.firstTakenMs),
    // In a standard queue, only a message from a FIFO topic has a deduplication id. As in SNS, such a message is shown
    // without its group id.
    MessageGroupId: isFifo(queue) || decoded.deduplicationId === undefined ? delivery.key : undefined,
    MessageDeduplicationId: isFifo(queue) ? deduplicationId : undefined,
    SequenceNumber: isFifo(queue) ? sequenceNumberOf(receipt.message) : undefined,
    AWSTraceHeader: decoded.traceHeader,
    DeadLetterQueueSourceArn: source && queueArn(call, source.queue),
  }
}
