/**
 * The deliveries that a transaction acknowledges. A publish frame with this section is a transaction, and is applied
 * atomically (publish.ts). Transactions exist since machine version 4.
 *
 *     u32 count | count × (f64 consumer, f64 delivery)
 */
export interface DeliveryAck {
  /** The consumer's incarnation: the number that the cluster gave it. */
  readonly consumer: number
  readonly delivery: number
}

/** The bit of `tableBytes` that marks a transaction. */
export const TRANSACTION_MARK = 2 ** 31

const COUNT_BYTES = 4
const ACK_BYTES = 16

export function acksSize(count: number): number {
  return COUNT_BYTES + ACK_BYTES * count
}

export function writeAcks(view: DataView, start: number, acks: readonly DeliveryAck[]): void {
  view.setUint32(start, acks.length, true)
  let at = start + COUNT_BYTES
  for (const { consumer, delivery } of acks) {
    view.setFloat64(at, consumer, true)
    view.setFloat64(at + 8, delivery, true)
    at += ACK_BYTES
  }
}

/** Returns the offset after the section at `start`. In a malformed frame it may be out of bounds. Never throws. */
export function acksEnd(view: DataView, start: number): number {
  if (start + COUNT_BYTES > view.byteLength) return Number.POSITIVE_INFINITY
  return start + acksSize(view.getUint32(start, true))
}

/** Reads a section whose end was validated. */
export function readAcks(view: DataView, start: number): DeliveryAck[] {
  return Array.from({ length: view.getUint32(start, true) }, (_, i) => {
    const at = start + acksSize(i)
    return { consumer: view.getFloat64(at, true), delivery: view.getFloat64(at + 8, true) }
  })
}
