/** ReceiveMessage. */

import type { Taken } from '../../../../client/raw/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { COPY_HASHES, messageUuid } from '../../../../wire/model/message-uuid.ts'
import { AwsError, quoted } from '../codec/errors.ts'
import { integer, list, structure, text, type ValueOf } from '../codec/shapes.ts'
import { ACCOUNT, type Call, checkedId, inRange, operation } from '../operation.ts'
import { attributeMap } from '../queues/administration.ts'
import { attributeOf, VISIBILITY_SECONDS_MAX, visibilityMsOf, WAIT_SECONDS_MAX } from '../queues/attributes.ts'
import { isFifo, queueArn, queueAt, queueNamed } from '../queues/names.ts'
import { attributeValuesOf, md5Of, md5OfAttributes } from './attributes.ts'
import { completeEnvelope, firstQueueOf } from './envelope.ts'
import { decodeSqsMessage, type SqsMessage, sequenceNumberOf } from './mapping.ts'
import { receiptHandleOf } from './receipt-handle.ts'
import { messageAttributeMap } from './send.ts'

const MESSAGES_MAX = 10
/** A receive that finds only messages for the dead-letter queue in so many takes returns none, once its wait is over. */
const TAKES_MAX = 100
/** Messages that are released must not time out first, which would count as a receive. */
const HELD_MS_MIN = 1_000

type TakeOptions = Parameters<Call['client']['take']>[0]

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
    const queue = await queueAt(call, input.QueueUrl)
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
    const all = await takeDeliverable(call, options).catch((error) => explain(call, queue.name, error))
    if (all.length > 0) call.beforeResponse = (isSent) => finish(call, options, all, isSent)
    const system = [...AttributeNames, ...MessageSystemAttributeNames]
    const Messages = all.map((taken) => messageOf(call, queue.name, taken, system, MessageAttributeNames))
    return { Messages: Messages.length > 0 ? Messages : undefined }
  },
})

/** The cluster cancels a long poll if the queue is deleted, and also if the caller is removed or loses its right to it. */
async function explain(call: Call, queue: string, error: unknown): Promise<never> {
  if (call.user !== '' && call.host.replica.user(call.user) === undefined) {
    throw new AwsError('InvalidClientTokenId', `The user ${quoted(call.user)} was removed.`, 403)
  }
  if (error instanceof MeshError && error.code === 'Cancelled') await queueNamed(call, queue)
  throw error
}

/**
 * Messages may be ready although they have reached `maxReceiveCount`: the policy is newer, or they had to wait for earlier
 * ones of their group. A release makes them dead letters. The others go back too, so that the take which the caller gets
 * is whole, and can be repeated.
 */
async function takeDeliverable(call: Call, options: TakeOptions): Promise<Taken[]> {
  const { queue } = options
  const visibilityTimeoutMs = options.visibilityTimeoutMs || HELD_MS_MIN
  const endMs = performance.now() + options.waitMs
  for (let takes = 1, { waitMs } = options; ; takes++) {
    const all = await call.client.take({ ...options, waitMs, visibilityTimeoutMs }, call.signal)
    const exhausted = exhaustedAmong(call, options, all)
    if (exhausted.size === 0) return all
    await settleAll(call, queue, all, (taken) => (exhausted.has(taken) ? 'release' : 'return'))
    waitMs = Math.max(0, Math.ceil(endMs - performance.now()))
    if (call.signal.aborted || (takes >= TAKES_MAX && waitMs === 0)) return []
  }
}

/** In a FIFO queue, a message stays behind an earlier one of its group that has receives left, and is delivered with it. */
function exhaustedAmong({ host }: Call, { queue, batchesKeys }: TakeOptions, all: readonly Taken[]): Set<Taken> {
  const { deadLetter, maxAttempts } = host.replica.queueBrief(queue) ?? {}
  const exhausted = new Set<Taken>()
  if (typeof deadLetter !== 'string' || maxAttempts === undefined) return exhausted
  const liveGroups = new Set<string | undefined>()
  for (const taken of all) {
    const { key } = taken.delivery
    if (taken.receipt.failures >= maxAttempts && !liveGroups.has(key)) exhausted.add(taken)
    else if (batchesKeys && key !== undefined) liveGroups.add(key)
  }
  return exhausted
}

/** Undoes a receive whose response is not sent, and ends a visibility timeout of 0. After a failure, the timeout does. */
async function finish(call: Call, options: TakeOptions, all: readonly Taken[], isSent: boolean): Promise<void> {
  const end = (action: 'release' | 'return') => settleAll(call, options.queue, all, () => action).catch(() => {})
  if (isSent && options.visibilityTimeoutMs === 0) await end('release')
  // Another call with the same id may have got these deliveries, and the caller's retry will get them. Without a wait
  // for the result, the memory of the response is freed at once.
  else if (!isSent && !options.requestId) void end('return')
}

async function settleAll(
  { client }: Call,
  queue: string,
  all: readonly Taken[],
  actionOf: (taken: Taken) => 'release' | 'return',
): Promise<void> {
  const settlements = all.map((taken) => {
    const { firstTakenMs, failures, sourceAttempts, ...receipt } = taken.receipt
    return { ...receipt, action: actionOf(taken) }
  })
  await client.command({ type: 'settleDetached', queue, settlements })
}

function messageOf(
  call: Call,
  queue: string,
  taken: Taken,
  systemNames: readonly string[],
  patterns: readonly string[],
): ValueOf<typeof message> {
  const { delivery, receipt } = taken
  const decoded = completeEnvelope(decodeSqsMessage(delivery.message), queue, taken)
  const attributes = new Map([...decoded.attributes].filter(([name]) => patterns.some((each) => matches(each, name))))
  const system = new Map<string, string>()
  for (const [name, value] of systemNames.length > 0
    ? Object.entries(systemAttributesOf(call, queue, taken, decoded))
    : []) {
    if (value !== undefined && (systemNames.includes('All') || systemNames.includes(name))) system.set(name, `${value}`)
  }
  return {
    MessageId: idOf(call, queue, delivery, decoded),
    ReceiptHandle: receiptHandleOf(receipt),
    MD5OfBody: md5Of(decoded.body),
    Body: decoded.body,
    Attributes: system.size > 0 ? system : undefined,
    MD5OfMessageAttributes: md5OfAttributes(attributes),
    MessageAttributes: attributes.size > 0 ? attributeValuesOf(attributes) : undefined,
  }
}

/** A message keeps its id as a dead letter, and after a move task. */
function idOf({ client }: Call, queue: string, delivery: Taken['delivery'], { isShared }: SqsMessage): string {
  const digest = isShared ? md5Of(firstQueueOf(queue, delivery)) : undefined
  const copy = digest === undefined ? undefined : Number.parseInt(digest.slice(0, 8), 16) % COPY_HASHES
  return messageUuid(client.idPrefix, delivery.session, delivery.sequence, copy)
}

function matches(pattern: string, name: string): boolean {
  if (pattern === name || pattern === 'All' || pattern === '*') return true
  return pattern.endsWith('.*') && name.startsWith(pattern.slice(0, -2))
}

function systemAttributesOf(call: Call, queue: string, { delivery, receipt }: Taken, decoded: SqsMessage) {
  const { sourceAttempts } = receipt
  const [death] = delivery.deaths ?? []
  const source = sourceAttempts === undefined ? undefined : death
  // As in SQS, so that a program can send a dead letter back within the interval of deduplication.
  const deduplicationId = death === undefined ? decoded.deduplicationId : idOf(call, queue, delivery, decoded)
  return {
    SenderId: decoded.sender ?? ACCOUNT,
    SentTimestamp: Math.floor(delivery.wallMs),
    ApproximateReceiveCount: delivery.attempt + (sourceAttempts ?? 0),
    ApproximateFirstReceiveTimestamp: Math.floor(receipt.firstTakenMs),
    // A FIFO topic passes its groups only to FIFO queues.
    MessageGroupId: isFifo(queue) || decoded.deduplicationId === undefined ? delivery.key : undefined,
    MessageDeduplicationId: isFifo(queue) ? deduplicationId : undefined,
    SequenceNumber: isFifo(queue) ? sequenceNumberOf(receipt.message) : undefined,
    AWSTraceHeader: decoded.traceHeader,
    DeadLetterQueueSourceArn: source && queueArn(call, source.queue),
  }
}
