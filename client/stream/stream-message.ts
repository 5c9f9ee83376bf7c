/** The messages that readers of a stream get. */

import { decodeDeliverFrame, type OutgoingDelivery } from '../../wire/frames/deliver.ts'
import type { KafkaFields } from '../../wire/message/kafka-properties.ts'
import { offsetsAfter, type StreamPage } from '../../wire/model/stream.ts'
import { type DeadLetter, deadLettersOf } from '../message/dead-letter.ts'
import { encodeChecked } from '../message/encode.ts'
import { LazyContent } from '../message/lazy-content.ts'
import type { Body, Message } from '../message/message.ts'
import { formatPosition } from './position.ts'

/** A message of a stream. Reading it changes nothing in the cluster, so it is not acknowledged. */
export interface StreamMessage<T = Body>
  extends Pick<
    Message<T>,
    'id' | 'topic' | 'exchange' | 'body' | 'raw' | 'headers' | 'contentType' | 'correlationId' | 'replyTo' | 'key'
  > {
  /** When the cluster accepted the message, by the clocks of its nodes. */
  readonly timestamp: Date
  /** The partition of the message, counted from 0. */
  readonly partition: number
  /** The number of the message in its partition, counted from 0. Compaction and Kafka's transactions leave gaps. */
  readonly offset: number
  /** True if the message is a tombstone with a null body: its `key` was deleted or expired (retention `'latest'`). */
  readonly deleted: boolean
  /** An opaque string. A reader with `from: { after: position }` continues after this message, in all partitions. */
  readonly position: string
  /** If the message has reached the stream as a dead letter: its dead-letter records, newest first. */
  readonly deadLetters?: readonly DeadLetter[] | undefined
  /** If a Kafka producer has written the message: the timestamp, the binary key and all headers of its record. */
  readonly kafka?: KafkaFields | undefined
}

const NULL_MESSAGE = encodeChecked(null, undefined, undefined)

interface PageContext {
  readonly page: StreamPage
  readonly source: string
  readonly idPrefix: string
}

class ReadMessage extends LazyContent implements StreamMessage<unknown> {
  readonly topic: string
  readonly exchange: string | undefined
  readonly key: string | undefined
  readonly partition: number
  readonly offset: number
  readonly deleted: boolean
  readonly #row: OutgoingDelivery
  readonly #context: PageContext
  /** The index of the offset range in `page.ranges` that contains this message. */
  readonly #range: number

  constructor(row: OutgoingDelivery, context: PageContext, range: number, offset: number) {
    const deleted = row.message.length === 0 && context.page.isAtEnd !== undefined
    super(deleted ? NULL_MESSAGE : row.message)
    this.deleted = deleted
    this.topic = row.topic
    this.exchange = row.exchange
    this.key = row.key
    this.partition = context.page.ranges[range]![0]
    this.offset = offset
    this.#row = row
    this.#context = context
    this.#range = range
  }

  get attempt(): number {
    return 1
  }

  get id(): string {
    return `${this.#context.idPrefix}${this.#row.session}-${this.#row.sequence}`
  }

  get deadLetters(): readonly DeadLetter[] | undefined {
    return this.#row.deaths && deadLettersOf(this.#row.deaths, this.#context.idPrefix)
  }

  get timestamp(): Date {
    return new Date(this.#row.wallMs)
  }

  get position(): string {
    const { page, source } = this.#context
    const offsets = offsetsAfter({ offsets: page.offsets, ranges: page.ranges.slice(0, this.#range) })
    offsets[this.partition] = this.offset + 1
    return formatPosition({ source, offsets })
  }

  protected override shownFields(): object {
    const { partition, offset, key, deleted } = this
    return { partition, offset, ...(key !== undefined && { key }), ...(deleted && { deleted }) }
  }
}

export function messagesOf(
  page: StreamPage,
  source: string,
  idPrefix: string,
): (StreamMessage<unknown> & LazyContent)[] {
  if (page.messages === undefined) return []
  const rows = decodeDeliverFrame(page.messages).deliveries
  const context = { page, source, idPrefix }
  const messages: ReadMessage[] = []
  for (const [range, [, offset, count]] of page.ranges.entries()) {
    for (let i = 0; i < count; i++) messages.push(new ReadMessage(rows[messages.length]!, context, range, offset + i))
  }
  return messages
}
