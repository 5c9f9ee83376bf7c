/**
 * Estimates the index at which a log suffix of a given size begins. It keeps a few samples of the applied entries, not
 * one for each. Entries that an earlier process has applied are unknown, and count as far away.
 *
 * Bounded: SAMPLES_MAX samples, however much is applied.
 */
import type { LogIndex } from '../../raft/index.ts'

/**
 * The most samples of (log index, bytes applied) that are kept. They are `bytesMax` / 64 apart, and so cover twice
 * `bytesMax` of log.
 */
const SAMPLES_MAX = 128

export class TrailingLog {
  readonly #sampleBytes: number
  /** Each sample has an index, and the bytes that were applied before it. Both increase. */
  #samples: { readonly index: LogIndex; readonly before: number }[] = []
  #total = 0

  /** `bytesMax` is the size of the longest log suffix that `startOf` will be asked about. */
  constructor(bytesMax: number) {
    this.#sampleBytes = Math.max(1, Math.floor((2 * bytesMax) / SAMPLES_MAX))
  }

  /** Called for every applied entry, in order. */
  applied(index: LogIndex, bytes: number): void {
    const last = this.#samples[this.#samples.length - 1]
    if (last === undefined || this.#total - last.before >= this.#sampleBytes) this.#sample(index)
    this.#total += bytes
  }

  #sample(index: LogIndex): void {
    this.#samples.push({ index, before: this.#total })
    if (this.#samples.length > SAMPLES_MAX) this.#samples = this.#samples.slice(SAMPLES_MAX / 4)
  }

  /** Called when another log has replaced this one. Its earlier entries are unknown. */
  clear(): void {
    this.#samples = []
  }

  /**
   * Returns the oldest sampled log index from which on the applied entries total at most `bytesMax`, or undefined if
   * there is no such sample.
   */
  startOf(bytesMax: number): LogIndex | undefined {
    return this.#samples.find(({ before }) => this.#total - before <= bytesMax)?.index
  }
}
