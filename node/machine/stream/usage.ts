/**
 * Counts the messages of one partition toward their owners' quota `diskBytes` (ADR 49).
 *
 * A partition may hold billions of messages, so their sizes are summed in *spans* of offsets. A span's bytes are freed
 * when the partition's first offset has passed the whole span. A span holds either one append, or at most 1/64 of its
 * owner's bytes in the partition. So the number of spans grows only logarithmically.
 */
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { Heap } from '../base/heap.ts'
import { MESSAGE_OVERHEAD_BYTES } from '../base/message-usage.ts'
import type { Tally } from '../base/tally.ts'
import type { LoggedRange } from './tail.ts'

const SPAN_SHARE = 64

/**
 * The bytes that one user has in a partition, divided into at least one interval of offsets. The user gets the quota
 * for an interval back when retention has removed the whole interval.
 */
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
  /** A heap of the users with messages in this partition. Retention will free quota for the top user first. */
  readonly #oldest = new Heap<QuotaOwnerSpans>(slots, (a, b) => a.ends[0]! < b.ends[0]!)

  constructor(total: Tally) {
    this.#total = total
  }

  get quotaOwners(): Iterable<Readonly<QuotaOwnerSpans>> {
    return this.#byQuotaOwner.values()
  }

  /** The sum of the user and its principals. It visits all quota owners. */
  bytesOf(user: string): number {
    let sum = 0
    for (const { quotaOwner, bytes } of this.quotaOwners) if (userNameOf(quotaOwner) === user) sum += bytes
    return sum
  }

  /** Charges appended messages to the user's quota. `end` is the offset after the last message. */
  add(quotaOwner: string, end: number, bytes: number): void {
    const spans = this.#byQuotaOwner.get(quotaOwner)
    if (spans === undefined || SPAN_SHARE * (spans.sizes.at(-1)! + bytes) > spans.bytes) {
      return this.addSpan(quotaOwner, end, bytes)
    }
    // Extend the user's newest span of offsets. The heap needs no update, since it sorts users by their oldest span.
    const last = spans.ends.length - 1
    spans.ends[last] = end
    spans.sizes[last]! += bytes
    spans.bytes += bytes
    this.#total.add(quotaOwner, bytes)
  }

  /**
   * Adds a span of offsets that ends before `end`, and charges its bytes to the user's quota. The bytes are freed when
   * retention has removed the whole span.
   */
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
   * Lowers a user's quota usage after the cleaner has removed messages. Usage is tracked per span of offsets, and
   * `kept` maps each span's end offset to its remaining bytes. Merges spans that have become small, and returns the
   * work done.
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
