/**
 * What the messages of one partition count toward the quota `diskBytes`, by payer (ADR 49).
 *
 * A partition may hold billions of messages in segment files, so their sizes are summed in *spans* of offsets. A span
 * is released when the partition's first offset has passed its last message. It holds either one append, or at most
 * 1/64 of what its payer has in the partition, so the number of spans grows only with the logarithm of that size.
 */
import { partitionPoint } from '../base/binary-search.ts'
import { MESSAGE_OVERHEAD_BYTES } from '../base/charge.ts'
import { Heap } from '../base/heap.ts'
import type { Tally } from '../base/tally.ts'
import type { LoggedRange } from './tail.ts'

const SPAN_SHARE = 64

/** The spans of one payer in a partition, oldest first. There is at least one. */
export interface PayerSpans {
  readonly payer: string
  /** For each span, the offset after its last message, and its bytes. */
  readonly ends: number[]
  readonly sizes: number[]
  /** The sum of `sizes`. */
  bytes: number
  /** The position in the heap of payers. */
  slot: number
}

const slots = {
  of: ({ slot }: PayerSpans) => slot,
  set(spans: PayerSpans, slot: number) {
    spans.slot = slot
  },
}

/** The bytes that a range counts in a stream. A stored batch has the overhead of one message. */
export function chargeOfRange({ count, bytes, envelope }: LoggedRange): number {
  return bytes + MESSAGE_OVERHEAD_BYTES * (envelope.decodedBytes === undefined ? count : 1)
}

export class PartitionCharges {
  readonly #total: Tally
  readonly #byPayer = new Map<string, PayerSpans>()
  /** The payers, with the one whose oldest span ends first at the top. */
  readonly #oldest = new Heap<PayerSpans>(slots, (a, b) => a.ends[0]! < b.ends[0]!)

  constructor(total: Tally) {
    this.#total = total
  }

  get payers(): Iterable<Readonly<PayerSpans>> {
    return this.#byPayer.values()
  }

  bytesOf(payer: string): number {
    return this.#byPayer.get(payer)?.bytes ?? 0
  }

  /** Counts appended messages, which end before the offset `end`. */
  add(payer: string, end: number, bytes: number): void {
    const spans = this.#byPayer.get(payer)
    if (spans === undefined || SPAN_SHARE * (spans.sizes.at(-1)! + bytes) > spans.bytes) {
      return this.addSpan(payer, end, bytes)
    }
    // The payer has other spans before the last one, so the order of the heap stays the same.
    const last = spans.ends.length - 1
    spans.ends[last] = end
    spans.sizes[last]! += bytes
    spans.bytes += bytes
    this.#total.add(payer, bytes)
  }

  /** Adds a span after the payer's other spans. */
  addSpan(payer: string, end: number, bytes: number): void {
    const spans = this.#byPayer.get(payer) ?? { payer, ends: [], sizes: [], bytes: 0, slot: -1 }
    spans.ends.push(end)
    spans.sizes.push(bytes)
    spans.bytes += bytes
    this.#total.add(payer, bytes)
    this.#byPayer.set(payer, spans)
    this.#oldest.put(spans)
  }

  /**
   * Lowers the payer's spans to what the cleaner has left of them, and merges spans that have become small. `kept` has
   * the sizes by the ends of their spans. Returns the work done.
   */
  shrink(payer: string, kept: ReadonlyMap<number, number>): number {
    const spans = this.#byPayer.get(payer)
    if (spans === undefined) return 0
    const { ends, sizes, bytes } = spans
    this.#oldest.remove(spans)
    this.#byPayer.delete(payer)
    this.#total.add(payer, -bytes)
    for (const [i, end] of ends.entries()) {
      const size = Math.min(sizes[i]!, kept.get(end) ?? Number.POSITIVE_INFINITY)
      if (size > 0) this.add(payer, end, size)
    }
    return ends.length
  }

  /** Releases the spans whose messages all lie below the offset `first`. Returns the number of their payers. */
  releaseBelow(first: number): number {
    let payers = 0
    for (let spans = this.#oldest.first; spans !== undefined && spans.ends[0]! <= first; spans = this.#oldest.first) {
      const { payer, ends, sizes } = spans
      const passed = partitionPoint(ends.length, (each) => ends[each]! <= first)
      const bytes = sizes.splice(0, passed).reduce((sum, size) => sum + size, 0)
      spans.bytes -= bytes
      this.#total.add(payer, -bytes)
      payers++
      if (passed < ends.length) {
        ends.splice(0, passed)
        this.#oldest.put(spans)
      } else {
        this.#oldest.remove(spans)
        this.#byPayer.delete(payer)
      }
    }
    return payers
  }
}
