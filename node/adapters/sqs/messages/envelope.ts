/**
 * Completes an SNS envelope when it is received. Two fields cannot be stored in it: `UnsubscribeURL` differs between
 * the queues that share the stored message, and `SequenceNumber` is known only after the commit.
 */
import * as z from 'zod'
import type { ReceivedMessage } from '../../../../client/raw/index.ts'
import { exchangeNameOf, identityOf } from '../subscription-identity.ts'
import { type SqsMessage, sequenceNumberOf } from './mapping.ts'

/**
 * A message's sequence number in a topic is its sequence number in the queue plus this offset, because in SNS the two
 * differ. The offset is only half the number of positions in one frame, so the numbers still rise if some come from
 * nodes of release 0.3.0, which add no offset.
 */
const TOPIC_SEQUENCE_OFFSET = 2 ** 19

const contextSchema = z.object({
  baseUrl: z.string(),
  topicArn: z.string(),
  /**
   * Set only by a FIFO topic: how many stored copies of the same publish precede this one. Subtracting it from the
   * position gives all copies the same sequence number.
   */
  copy: z.int().nonnegative().optional(),
  /** Pairs of [dead-letter queue, subscribed queue]: the first gets the message because the second is missing. */
  redrives: z.array(z.tuple([z.string(), z.string()])).optional(),
})

/**
 * The data from which a receive computes the `UnsubscribeURL` and `SequenceNumber` of an SNS envelope. It is stored in
 * the properties of the message.
 */
export type EnvelopeContext = z.infer<typeof contextSchema>

/**
 * Adds the missing fields to an SNS envelope, and returns any other message unchanged. The context is validated, since
 * any client may have written it.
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
