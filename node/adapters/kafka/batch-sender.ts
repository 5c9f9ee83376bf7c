/**
 * Sends the record batches of one connection through its session.
 *
 * The state machine refuses a stored batch (ADR 43) if the topic gets a queue or a group while the batch is in flight.
 * The client does not see that: the records are sent again as single messages. Until then, later batches for the
 * partition must wait, so that they do not overtake these records.
 */
import type { BatchAck, RawClient } from '../../../client/raw/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { systemClock } from '../../base/clock.ts'
import { nextTurn } from '../../base/time-slice.ts'

/** Builds a frame that has the records of a stored batch as single messages. */
type Convert = () => PublishFrameBuilder

interface RefusedBatch {
  readonly convert: Convert
  readonly deadlineMs: number
  readonly resolve: (ack: Promise<BatchAck>) => void
  readonly reject: (error: unknown) => void
}

/** Tracks a partition's unconverted record batches that are in flight, or were refused and must be resent. */
class OpenBatches {
  inFlight = 0
  /** Whether one of the batches was refused. The partition then gets no further batch until `closed` resolves. */
  hasRefusal = false
  readonly refused: RefusedBatch[] = []
  readonly closed = Promise.withResolvers<void>()
}

export class BatchSender {
  readonly #raw: Pick<RawClient, 'sendBatch' | 'isBusy' | 'untilIdle'>
  readonly #signal: AbortSignal
  /** The stored batches that are in flight or must be sent again, by a key that names the topic and the partition. */
  readonly #open = new Map<string, OpenBatches>()

  /** `signal` is aborted when the connection closes. */
  constructor(raw: Pick<RawClient, 'sendBatch' | 'isBusy' | 'untilIdle'>, signal: AbortSignal) {
    this.#raw = raw
    this.#signal = signal
  }

  /** Whether the partition has unconverted batches in flight. A converted batch would have to wait for them. */
  hasStored(partition: string): boolean {
    return this.#open.has(partition)
  }

  /**
   * Returns a promise that the partition's next batch must await to keep the order, or undefined if it need not wait.
   * The cluster may refuse a stored (unconverted) batch, which is then converted and sent again. A later converted
   * batch could overtake those records, so it waits for all earlier stored batches.
   */
  barrierFor(partition: string, isStored: boolean): Promise<void> | undefined {
    const open = this.#open.get(partition)
    return open !== undefined && (open.hasRefusal || !isStored) ? open.closed.promise : undefined
  }

  /** Sends a record batch unconverted; await `barrierFor` first. If it is refused, sends the result of `convert`. */
  sendStored(partition: string, frame: PublishFrameBuilder, convert: Convert, timeoutMs: number): Promise<BatchAck> {
    const open = this.#open.get(partition) ?? new OpenBatches()
    this.#open.set(partition, open)
    open.inFlight++
    const deadlineMs = systemClock.now() + timeoutMs
    return new Promise((resolve, reject) => {
      const onStored = (ack: BatchAck) => {
        // This batch was stored although earlier batches were refused. Resending those now would reorder the records,
        // so fail them, and let the client decide whether to retry.
        for (const each of open.refused.splice(0)) each.reject(overtaken())
        resolve(ack)
      }
      const onError = (error: unknown) => {
        const code = error instanceof MeshError ? error.code : undefined
        // Also resend after OutOfSequence, if an earlier refused batch has left a gap in the producer's sequence.
        if (code !== 'Conflict' && !(code === 'OutOfSequence' && open.refused.length > 0)) return reject(error)
        open.hasRefusal = true
        open.refused.push({ convert, deadlineMs, resolve, reject })
      }
      void this.#raw
        .sendBatch(frame, timeoutMs)
        .then(onStored, onError)
        .then(() => (--open.inFlight === 0 ? this.#close(partition, open) : undefined))
    })
  }

  /** Sends the refused batches again, in their order and one in each turn of the event loop. */
  async #close(partition: string, open: OpenBatches): Promise<void> {
    for (const { convert, deadlineMs, resolve, reject } of open.refused) {
      try {
        if (this.#raw.isBusy) await this.#raw.untilIdle(this.#signal)
        resolve(this.#raw.sendBatch(convert(), Math.max(1, deadlineMs - systemClock.now())))
      } catch (error) {
        reject(error)
      }
      await nextTurn(systemClock)
    }
    this.#open.delete(partition)
    open.closed.resolve()
  }
}

function overtaken(): MeshError {
  return new MeshError('Overloaded', 'the bindings or groups of the topic have changed while the batch was in flight')
}
