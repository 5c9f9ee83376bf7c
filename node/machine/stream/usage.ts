/**
 * What the messages of one partition count toward the quota `diskBytes`, by quota owner (ADR 49).
 *
 * A partition may hold billions of messages in segment files, so their sizes are summed in *spans* of offsets. A span
 * is released when the partition's first offset has passed its last message. It holds either one append, or at most
 * 1/64 of what its quota owner has in the partition, so the number of spans grows only with the logarithm of that size.
 */
import { partitionPoint } from '../base/binary-search.ts'
import { Heap } from '../base/heap.ts'
import { MESSAGE_OVERHEAD_BYTES } from '../base/message-usage.ts'
import type { Tally } from '../base/tally.ts'
import type { LoggedRange } from './tail.ts'

const SPAN_SHARE = 64

/** One user's bytes in a partition, summed by offset interval so that retention can release them. Never empty. */
export interface QuotaOwnerSpans {
  readonly quotaOwner: string
  /** The end offset (exclusive) and the bytes of each interval, oldest first. */
  readonly ends: number[]
  readonly sizes: number[]
  bytes: number
  /** This object's array index in the partition's heap of quota owners. */
  slot: number
}

const slots = {
  of: ({ slot }: QuotaOwnerSpans) => slot,
  set(spans: QuotaOwnerSpans, slot: number) {
    spans.slot = slot
  },
}

/** A range's size for the quota `diskBytes`. A stored Kafka batch counts the per-message overhead only once. */
export function usageOfRange({ count, bytes, envelope }: LoggedRange): number {
  return bytes + MESSAGE_OVERHEAD_BYTES * (envelope.decodedBytes === undefined ? count : 1)
}

export class PartitionUsage {
  readonly #total: Tally
  readonly #byQuotaOwner = new Map<string, QuotaOwnerSpans>()
  /** The users with messages here. The top one is the next to get quota back as retention removes messages. */
  readonly #oldest = new Heap<QuotaOwnerSpans>(slots, (a, b) => a.ends[0]! < b.ends[0]!)

  constructor(total: Tally) {
    this.#total = total
  }

  get quotaOwners(): Iterable<Readonly<QuotaOwnerSpans>> {
    return this.#byQuotaOwner.values()
  }

  bytesOf(quotaOwner: string): number {
    return this.#byQuotaOwner.get(quotaOwner)?.bytes ?? 0
  }

  /** Counts appended messages, which end before the offset `end`. */
  add(quotaOwner: string, end: number, bytes: number): void {
    const spans = this.#byQuotaOwner.get(quotaOwner)
    if (spans === undefined || SPAN_SHARE * (spans.sizes.at(-1)! + bytes) > spans.bytes) {
      return this.addSpan(quotaOwner, end, bytes)
    }
    // Add the bytes to the user's newest offset interval. The heap sorts by the oldest one, so it needs no update.
    const last = spans.ends.length - 1
    spans.ends[last] = end
    spans.sizes[last]! += bytes
    spans.bytes += bytes
    this.#total.add(quotaOwner, bytes)
  }

  /** Charges a user for the messages before the offset `end`, as a new interval that retention releases as a whole. */
  addSpan(quotaOwner: string, end: number, bytes: number): void {
    const spans = this.#byQuotaOwner.get(quotaOwner) ?? { quotaOwner, ends: [], sizes: [], bytes: 0, slot: -1 }
    spans.ends.push(end)
    spans.sizes.push(bytes)
    spans.bytes += bytes
    this.#total.add(quotaOwner, bytes)
    this.#byQuotaOwner.set(quotaOwner, spans)
    this.#oldest.put(spans)
  }

  /**
   * Lowers a user's quota usage after the cleaner has removed messages, and merges spans that have become small. `kept`
   * maps the end offset of each span to its remaining bytes. Returns the work done.
   */
  shrink(quotaOwner: string, kept: ReadonlyMap<number, number>): number {
    const spans = this.#byQuotaOwner.get(quotaOwner)
    if (spans === undefined) return 0
    const { ends, sizes, bytes } = spans
    this.#oldest.remove(spans)
    this.#byQuotaOwner.delete(quotaOwner)
    this.#total.add(quotaOwner, -bytes)
    for (const [i, end] of ends.entries()) {
      const size = Math.min(sizes[i]!, kept.get(end) ?? Number.POSITIVE_INFINITY)
      if (size > 0) this.add(quotaOwner, end, size)
    }
    return ends.length
  }

  /** Frees the quota of the offset intervals that lie wholly below `first`. Returns the number of affected users. */
  releaseBelow(first: number): number {
    let quotaOwners = 0
    for (let spans = this.#oldest.first; spans !== undefined && spans.ends[0]! <= first; spans = this.#oldest.first) {
      const { quotaOwner, ends, sizes } = spans
      const passed = partitionPoint(ends.length, (each) => ends[each]! <= first)
      const bytes = sizes.splice(0, passed).reduce((sum, size) => sum + size, 0)
      spans.bytes -= bytes
      this.#total.add(quotaOwner, -bytes)
      quotaOwners++
      if (passed < ends.length) {
        ends.splice(0, passed)
        this.#oldest.put(spans)
      } else {
        this.#oldest.remove(spans)
        this.#byQuotaOwner.delete(quotaOwner)
      }
    }
    return quotaOwners
  }
}
