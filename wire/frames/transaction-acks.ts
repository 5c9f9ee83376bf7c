/**
 * The deliveries that a transaction settles. A publish frame with this section is a transaction, and is applied
 * atomically (publish.ts). Transactions exist since machine version 4.
 *
 *     u32 count | count × (f64 consumer, f64 delivery) | count × u32 outcome | u32 bytes of the errors | errors
 *
 * The last three are present only if the transaction rejects a delivery, which the highest bit of `count` flags. That
 * is possible since machine version 5. An outcome is 0 for an acknowledgement, and else 1 plus the number of the error
 * (error-table.ts).
 */
import { ErrorTable, type HandlerError, readError } from './error-table.ts'

export interface DeliveryAck {
  /** The number that the cluster gave the consumer. */
  readonly consumer: number
  readonly delivery: number
  /** Present if the delivery is rejected, and its message becomes a dead letter. Since machine version 5. */
  readonly rejected?: HandlerError
}

/**
 * A decoded delivery that a transaction settles. `rejected` is set only if the delivery is rejected. It is the position
 * of the handler's error in the frame's error table, or 0 if there is no error.
 */
export interface ReadDeliveryAck extends Omit<DeliveryAck, 'rejected'> {
  readonly rejected?: number
}

/** This bit is set in a transaction's `count` field if the transaction rejects at least one delivery. */
const REJECTS_MARK = 2 ** 31

const WORD_BYTES = 4
const ACK_BYTES = 16

/** The encoded size of `count` deliveries in a transaction that rejects none of them. */
export function acksSize(count: number): number {
  return WORD_BYTES + ACK_BYTES * count
}

export function encodeAcks(acks: readonly DeliveryAck[]): Uint8Array {
  const errors = new ErrorTable()
  const outcomes = acks.map(({ rejected }) => (rejected === undefined ? 0 : 1 + errors.add(rejected)))
  const hasRejects = outcomes.some((outcome) => outcome > 0)
  const outcomesAt = acksSize(acks.length)
  const errorsAt = outcomesAt + WORD_BYTES * (acks.length + 1)
  const bytes = new Uint8Array(hasRejects ? errorsAt + errors.size : outcomesAt)
  const view = new DataView(bytes.buffer)
  view.setUint32(0, acks.length + (hasRejects ? REJECTS_MARK : 0), true)
  for (const [i, { consumer, delivery }] of acks.entries()) {
    view.setFloat64(acksSize(i), consumer, true)
    view.setFloat64(acksSize(i) + 8, delivery, true)
    if (hasRejects) view.setUint32(outcomesAt + WORD_BYTES * i, outcomes[i]!, true)
  }
  if (!hasRejects) return bytes
  view.setUint32(errorsAt - WORD_BYTES, errors.size, true)
  errors.write(bytes, view, errorsAt)
  return bytes
}

/** The caller must have checked that `acksEnd` is within the frame. */
export function hasRejects(view: DataView, start: number): boolean {
  return view.getUint32(start, true) >= REJECTS_MARK
}

function countOf(view: DataView, start: number): number {
  return view.getUint32(start, true) % REJECTS_MARK
}

function errorsOffset(view: DataView, start: number): number {
  const count = countOf(view, start)
  return start + acksSize(count) + WORD_BYTES * (count + 1)
}

/**
 * Returns the offset after a transaction's list of deliveries. For a malformed frame it may be out of bounds. Never
 * throws.
 */
export function acksEnd(view: DataView, start: number): number {
  if (start + WORD_BYTES > view.byteLength) return Number.POSITIVE_INFINITY
  if (!hasRejects(view, start)) return start + acksSize(countOf(view, start))
  const errorsAt = errorsOffset(view, start)
  return errorsAt > view.byteLength ? errorsAt : errorsAt + view.getUint32(errorsAt - WORD_BYTES, true)
}

/** The caller must have checked that `acksEnd` is within the frame. */
export function readAcks(view: DataView, start: number): ReadDeliveryAck[] {
  const count = countOf(view, start)
  const outcomesAt = hasRejects(view, start) ? start + acksSize(count) : undefined
  return Array.from({ length: count }, (_, i) => {
    const at = start + acksSize(i)
    const ack = { consumer: view.getFloat64(at, true), delivery: view.getFloat64(at + 8, true) }
    const outcome = outcomesAt === undefined ? 0 : view.getUint32(outcomesAt + WORD_BYTES * i, true)
    return outcome === 0 ? ack : { ...ack, rejected: outcome - 1 }
  })
}

/** The caller must have checked that `acksEnd` is within the frame. */
export function rejectionError(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  number: number,
): HandlerError | undefined {
  if (!hasRejects(view, start)) return undefined
  return readError(bytes, view, errorsOffset(view, start), acksEnd(view, start), number)
}
