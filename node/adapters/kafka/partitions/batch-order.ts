/**
 * Decides whether a producer's first batch in a partition may have a sequence number other than 0. That is safe only if
 * the producer has given up all earlier batches. Otherwise the producer could take the confirmation of this batch to
 * mean that the earlier batches are stored too.
 *
 * So a connection remembers each producer's oldest unconfirmed batch, and only that batch may be the first. An even
 * older batch could still be on its way to another node. To rule that out, the adapter refuses the batch once with a
 * retriable error. Clients retry in sequence order, so the batch is accepted if it comes back before any older batch.
 */
import type { BatchProducer } from '../../../../wire/frames/batch.ts'
import { limits } from '../../../../wire/limits.ts'
import { BATCH_HEADER_BYTES } from '../../../record-batches/format.ts'
import { Code, type Failure } from '../errors.ts'
import type { RequestContext } from '../request-context.ts'

/** The most unconfirmed batches that a connection remembers. */
const BATCHES_MAX = 10_000
/** An idempotent producer has at most five batches in flight for a partition. */
const LATER_BATCHES_MAX = 4
const At = { producerId: 43, epoch: 51, sequence: 53 } as const
/** The errors after which no client sends the same batch again. */
const FINAL: readonly Code[] = [
  Code.messageTooLarge,
  Code.topicAuthorizationFailed,
  Code.invalidTimestamp,
  Code.policyViolation,
  Code.invalidProducerEpoch,
  Code.unsupportedCompressionType,
  Code.invalidRecord,
]
const SEND_AGAIN: Failure = {
  errorCode: Code.notEnoughReplicas,
  errorMessage: "the producer's first batch does not have the sequence 0: send it again, after any earlier batches",
}

interface Unconfirmed {
  readonly epoch: number
  readonly sequence: number
  /** Whether the client was told to send the batch again. */
  isRequested: boolean
  /** The sequence numbers of the producer's newer batches, which the client may also resend, in ascending order. */
  later: readonly number[]
}

export interface Arrival {
  readonly key: string
  readonly producer: number
  readonly epoch: number
  readonly sequence: number
  readonly order: BatchProducer['order']
  /** The tracking state of this batch. Undefined unless it was its producer's oldest unconfirmed batch on arrival. */
  readonly oldest: Unconfirmed | undefined
}

const orders = new WeakMap<AbortSignal, BatchOrder>()

export class BatchOrder {
  /** The oldest unconfirmed batch for each producer, partition and topic. */
  readonly #oldest = new Map<string, Unconfirmed>()
  /**
   * True once `BATCHES_MAX` batches were tracked at the same time. From then on, the connection cannot tell whether an
   * arriving batch is its producer's oldest.
   */
  #hasOverflowed = false

  static of({ signal }: RequestContext): BatchOrder {
    if (!orders.has(signal)) orders.set(signal, new BatchOrder())
    return orders.get(signal)!
  }

  /** Call this before any check that can refuse the batch. Returns undefined if the batch has no producer id. */
  arrive(topic: string, partition: number, bytes: Buffer | null): Arrival | undefined {
    if (bytes === null || bytes.length < BATCH_HEADER_BYTES || bytes.readInt8(At.producerId) < 0) return undefined
    const producer = Number(bytes.readBigInt64BE(At.producerId))
    const [epoch, sequence] = [bytes.readInt16BE(At.epoch), bytes.readInt32BE(At.sequence)]
    const key = `${producer} ${partition} ${topic.length > limits.nameBytesMax ? '' : topic}`
    const known = this.#oldest.get(key)
    const isLater = known?.epoch === epoch && known.sequence < sequence
    if (isLater && !known.later.includes(sequence))
      known.later = [...known.later, sequence].sort((a, b) => a - b).slice(0, LATER_BATCHES_MAX)
    if (this.#oldest.size >= BATCHES_MAX) this.#hasOverflowed = true
    if (isLater || this.#hasOverflowed)
      return { key, producer, epoch, sequence, order: isLater ? 'later' : undefined, oldest: undefined }
    const oldest =
      known?.epoch === epoch && known.sequence === sequence ? known : { epoch, sequence, isRequested: false, later: [] }
    this.#oldest.set(key, oldest)
    return { key, producer, epoch, sequence, order: oldest.isRequested ? 'oldest' : undefined, oldest }
  }

  confirm({ key }: Arrival): void {
    this.#oldest.delete(key)
  }

  /**
   * Records that a batch has failed, and returns the error for the client. `mayBegin` means that the producer is new to
   * the partition, and may start with a sequence number other than 0.
   */
  fail({ key, epoch, sequence, oldest }: Arrival, failure: Failure, mayBegin: boolean): Failure {
    if (FINAL.includes(failure.errorCode)) this.#forget(key, epoch, sequence)
    if (oldest === undefined || this.#oldest.get(key) !== oldest) return failure
    if (failure.errorCode !== Code.outOfOrderSequenceNumber || !mayBegin) return failure
    oldest.isRequested = true
    return SEND_AGAIN
  }

  /** Forgets a batch that will not be sent again. If it was the oldest one, the next batch takes its place. */
  #forget(key: string, epoch: number, sequence: number): void {
    const known = this.#oldest.get(key)
    if (known?.epoch !== epoch) return
    const [next, ...later] = known.later
    if (known.sequence !== sequence) known.later = known.later.filter((each) => each !== sequence)
    else if (next === undefined) this.#oldest.delete(key)
    else this.#oldest.set(key, { epoch, sequence: next, isRequested: false, later })
  }
}
