/**
 * Recomputes the usage of the quota `diskBytes` from the messages that a cleaning pass keeps. Usage is tracked for each
 * owner in offset ranges, called spans (node/machine/stream/usage.ts). A message of unknown owner counts in every span
 * that contains its offset.
 */
import { type CleanerStep, type CleaningView, USAGE_SPANS_MAX } from '../../machine/index.ts'

interface Account {
  /**
   * `bytes` is the size of this user's kept messages in the current offset interval. `unattributedBefore` is the total
   * size of the kept messages without a known owner before that interval.
   */
  bytes: number
  unattributedBefore: number
  /**
   * The offset intervals in which compaction has lowered this user's quota usage. `ends` has the end offset of each
   * interval, and `sizes` has its new usage.
   */
  readonly ends: number[]
  readonly sizes: number[]
}

export class KeptUsage {
  readonly #accounts = new Map<string, Account>()
  readonly #bySession = new Map<number, Account | undefined>()
  /**
   * Each user's quota usage by offset interval, for the intervals that the pass has not finished reading. They are
   * sorted by descending end offset, so that the next interval can be popped.
   */
  readonly #spans: { first: number; end: number; size: number; account: Account }[] = []
  readonly #unattributedTo: number
  #unattributed = 0
  #unreadTo = 0

  constructor({ usage, cleaning }: CleaningView) {
    for (const { quotaOwner, ends, sizes } of usage) {
      const account = { bytes: 0, unattributedBefore: 0, ends: [], sizes: [] }
      this.#accounts.set(quotaOwner, account)
      for (const [i, end] of ends.entries())
        this.#spans.push({ first: ends[i - 1] ?? 0, end, size: sizes[i]!, account })
    }
    this.#spans.sort((a, b) => b.end - a.end)
    for (const [session, { quotaOwner }] of cleaning.writers)
      this.#bySession.set(session, this.#accounts.get(quotaOwner))
    this.#unattributedTo = Math.max(cleaning.unattributedTo, cleaning.compactedFrom)
  }

  /** Counts a kept message. Call it in the order of the offsets. */
  add(offset: number, session: number, bytes: number): void {
    this.#closeSpans(offset)
    const account = this.#bySession.get(session)
    if (account !== undefined) account.bytes += bytes
    else if (offset < this.#unattributedTo) this.#unattributed += bytes
  }

  /**
   * Excludes a segment that the cleaner could not read completely, so that the quota usage of its messages stays
   * unchanged.
   */
  skip({ first, next }: { readonly first: number; readonly next: number }): void {
    this.#unreadTo = next
    for (const { ends, sizes } of this.#accounts.values()) {
      while ((ends.at(-1) ?? 0) > first) ends.pop()
      sizes.length = ends.length
    }
  }

  /** Yields the commands that lower each quota owner's usage, after a pass that has ended at the offset `end`. */
  *steps(end: number): Generator<CleanerStep> {
    this.#closeSpans(end)
    for (const [quotaOwner, { ends, sizes }] of this.#accounts)
      if (ends.length > 0) yield { type: 'lowerCharges', payer: quotaOwner, ends, sizes }
  }

  #closeSpans(offset: number): void {
    while (this.#spans.length > 0 && this.#spans.at(-1)!.end <= offset) {
      const { first, end, size, account } = this.#spans.pop()!
      const kept = account.bytes + this.#unattributed - account.unattributedBefore
      account.bytes = 0
      account.unattributedBefore = this.#unattributed
      if (kept >= size || first < this.#unreadTo || account.ends.length === USAGE_SPANS_MAX) continue
      account.ends.push(end)
      account.sizes.push(kept)
    }
  }
}
