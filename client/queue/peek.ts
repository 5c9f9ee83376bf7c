/** The options and results of `queue.peek`. */

import { MeshError } from '../../wire/errors.ts'
import { type DeathReason, deathReasons } from '../../wire/frames/deliver.ts'
import { defaults } from '../../wire/limits.ts'
import { allDeadLetterRecords } from '../../wire/message/dead-letter-history.ts'
import type { KafkaFields } from '../../wire/message/kafka-properties.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import type { PeekedMessage } from '../../wire/model/queued-message.ts'
import { integer } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { type DeadLetter, deadLettersOf } from '../message/dead-letter.ts'
import { LazyContent } from '../message/lazy-content.ts'
import type { Message } from '../message/message.ts'

/** The highest `max` of `queue.peek`: a node returns no more messages than this for one query. */
const PEEK_MESSAGES_MAX = 100

export interface DeadLetterFilter {
  /** Only dead letters that came from this queue. Default: any queue. */
  readonly origin?: string | undefined
  /** Only dead letters with this reason: `rejected`, `failed`, `expired` or `length`. Default: any reason. */
  readonly reason?: DeathReason | undefined
}

/** Options of `queue.peek`. */
export interface PeekOptions extends DeadLetterFilter {
  /**
   * The maximum number of messages to return, from 1 to 100. A result holds about 1 MiB, or one larger message. Default
   * 1.
   */
  readonly max?: number | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** A message that `peek` returns. It stays in its queue, so it cannot be settled. */
export type StoredMessage<T = unknown> = Pick<
  Message<T>,
  | 'id'
  | 'topic'
  | 'exchange'
  | 'body'
  | 'raw'
  | 'headers'
  | 'contentType'
  | 'correlationId'
  | 'replyTo'
  | 'key'
  | 'priority'
  | 'timestamp'
  | 'scheduledFor'
  | 'attempt'
  | 'deadLetters'
> & {
  /** The `dedupId` with which the message was published. Streams do not keep it for their groups. */
  readonly dedupId?: string | undefined
  /** If a Kafka producer has written the message: the timestamp, the binary key and all headers of its record. */
  readonly kafka?: KafkaFields | undefined
}

/** One message as the node sends it in its response to `queue.peek`. */
export type IncomingStored = PeekedMessage

export class Stored extends LazyContent implements StoredMessage {
  readonly id: string
  readonly topic: string
  readonly exchange: string | undefined
  readonly attempt: number
  readonly timestamp: Date
  readonly deadLetters: readonly DeadLetter[]
  readonly key: string | undefined
  readonly priority: number
  readonly dedupId: string | undefined

  constructor(row: IncomingStored, idPrefix: string) {
    super(row.message)
    const { session, sequence, topic, exchange, attempt, wallMs, deaths, key, priority = defaults.priority } = row
    this.id = `${idPrefix}${session}-${sequence}`
    this.topic = topic
    this.exchange = exchange
    this.attempt = attempt
    this.timestamp = new Date(wallMs)
    this.deadLetters = deadLettersOf(allDeadLetterRecords(row.message, deaths), idPrefix)
    this.key = key
    this.priority = priority
    this.dedupId = row.dedupId
  }
}

/** Throws MeshError Validation. */
export function readPeekOptions(options: PeekOptions = {}) {
  rejectUnknown('peek', options, ['max', 'origin', 'reason', 'signal'])
  const { max, signal } = options
  return { max: integer('max', max, 1, PEEK_MESSAGES_MAX), ...readFilter(options), signal }
}

export function readFilter({ origin, reason }: DeadLetterFilter): DeadLetterFilter {
  if (origin !== undefined) checkQueueName(origin)
  if (reason !== undefined && !deathReasons.includes(reason)) {
    throw new MeshError('Validation', `reason must be one of ${deathReasons.join(', ')}`)
  }
  return { ...(origin !== undefined && { origin }), ...(reason !== undefined && { reason }) }
}
