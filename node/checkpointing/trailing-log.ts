/**
 * Tells how far back the last N bytes of the applied log reach, so that a compaction can keep that much for lagging
 * peers. It keeps samples of the applied entries, not a record for each. It knows no entries from before the process
 * started, and so never returns their indexes.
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
  /**
   * Samples of applied log entries, oldest first: the entry's index, and the total bytes that were applied before it.
   */
  #samples: { readonly index: LogIndex; readonly before: number }[] = []
  #total = 0

  /** `bytesMax` is the size of the longest log suffix that `startOf` will be asked about. */
  constructor(bytesMax: number) {
    this.#sampleBytes = Math.max(1, Math.floor((2 * bytesMax) / SAMPLES_MAX))
  }

  /** Call this for every entry, in order. */
  applied(index: LogIndex, bytes: number): void {
    const last = this.#samples[this.#samples.length - 1]
    if (last === undefined || this.#total - last.before >= this.#sampleBytes) this.#sample(index)
    this.#total += bytes
  }

  #sample(index: LogIndex): void {
    this.#samples.push({ index, before: this.#total })
    if (this.#samples.length > SAMPLES_MAX) this.#samples = this.#samples.slice(SAMPLES_MAX / 4)
  }

  /** Called when an installed checkpoint has replaced the log that the samples describe. */
  clear(): void {
    this.#samples = []
  }

  /**
   * Returns the log index at which roughly the last `bytesMax` bytes of applied entries begin. The result is rounded up
   * to a sampled index, and is undefined if no sample is recent enough.
   */
  startOf(bytesMax: number): LogIndex | undefined {
    return this.#samples.find(({ before }) => this.#total - before <= bytesMax)?.index
  }
}
