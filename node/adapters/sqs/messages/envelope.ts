/**
 * Completes an SNS envelope when it is received. Two fields cannot be stored in it: `UnsubscribeURL` differs between
 * the queues that share the stored message, and `SequenceNumber` is known only after the commit.
 */
import * as z from 'zod'
import type { ReceivedMessage } from '../../../../client/raw/index.ts'
import { exchangeNameOf, identityOf } from '../subscription-identity.ts'
import { type SqsMessage, sequenceNumberOf } from './mapping.ts'

/**
 * In SNS, a message has different sequence numbers in its topic and in a queue. So the topic's number is the queue's
 * number plus this offset.
 */
const TOPIC_SEQUENCE_OFFSET = 2 ** 19

const contextSchema = z.object({
  baseUrl: z.string(),
  topicArn: z.string(),
  /**
   * The index of this copy among the stored copies of one publish. Only FIFO topics set it. It is subtracted from the
   * message's position in its log entry, so that all copies get the same sequence number.
   */
  copy: z.int().nonnegative().optional(),
  /**
   * Pairs of [dead-letter queue, subscribed queue]. The subscribed queue did not exist, so the subscription's
   * dead-letter queue got the message instead.
   */
  redrives: z.array(z.tuple([z.string(), z.string()])).optional(),
})

/**
 * The data from which a receive computes the `UnsubscribeURL` and `SequenceNumber` of an SNS envelope. It is stored in
 * the properties of the message.
 */
export type EnvelopeContext = z.infer<typeof contextSchema>

/**
 * If the message's body is an SNS envelope, adds the fields that were not known at publish time. Returns any other
 * message unchanged. `message.envelope` is validated first, since any client may have written it.
 */
export function completeEnvelope(message: SqsMessage, queue: string, received: ReceivedMessage): SqsMessage {
  const context = message.envelope === undefined ? undefined : contextSchema.safeParse(message.envelope).data
  if (context === undefined || !message.body.endsWith('}')) return message
  const { baseUrl, topicArn, copy, redrives } = context
  const firstQueue = firstQueueOf(queue, received)
  const { id } = identityOf(
    exchangeNameOf(topicArn.slice(topicArn.lastIndexOf(':') + 1)),
    new Map(redrives).get(firstQueue) ?? firstQueue,
  )
  const { index, position } = received.receipt.message
  const fields = envelopeText({
    SequenceNumber: copy === undefined ? undefined : topicSequenceNumberOf({ index, position: position - copy }),
    UnsubscribeURL: `${baseUrl}/?Action=Unsubscribe&SubscriptionArn=${topicArn}:${id}`,
  })
  return { ...message, body: `${message.body.slice(0, -1)},${fields.slice(1)}` }
}

/** Returns the queue to which the message was originally sent or published. It is now in `queue`. */
export function firstQueueOf(queue: string, { delivery: { deaths }, receipt }: ReceivedMessage): string {
  return receipt.movedFrom ?? deaths?.find(({ isFirst }) => isFirst)?.queue ?? deaths?.at(-1)?.queue ?? queue
}

/**
 * Returns the `SequenceNumber` that a FIFO topic gives the message at this log position. It rises with the log, and as
 * in SNS it differs from the message's number in a queue.
 */
export function topicSequenceNumberOf({ index, position }: Parameters<typeof sequenceNumberOf>[0]): string {
  return sequenceNumberOf({ index, position: position + TOPIC_SEQUENCE_OFFSET })
}

export function envelopeText(fields: object): string {
  // JSON leaves U+FFFE and U+FFFF unescaped, but XML forbids them, and the envelope may be sent in an XML response.
  return JSON.stringify(fields).replaceAll('\ufffe', '\\ufffe').replaceAll('\uffff', '\\uffff')
}
