/** A sorted set of the rows of a table. It is a list of short arrays, so that a change moves few elements. */
import { partitionPoint } from '../../base/binary-search.ts'

const CHUNK_ROWS_MAX = 256

export class SortedRows {
  /** The rows in sorted order, split into short arrays, none of which is empty. */
  readonly #chunks: number[][] = []
  readonly #compare: (a: number, b: number) => number

  /** `compare` must return 0 only for the same row. A row's sort key must not change while it is in the set. */
  constructor(compare: (a: number, b: number) => number) {
    this.#compare = compare
  }

  get first(): number | undefined {
    return this.#chunks[0]?.[0]
  }

  add(row: number): void {
    const chunks = this.#chunks
    const last = chunks[chunks.length - 1]
    if (last === undefined || this.#compare(last[last.length - 1]!, row) < 0) {
      if (last !== undefined && last.length < CHUNK_ROWS_MAX) last.push(row)
      else {
        // Replace the full chunk by a copy, which frees the spare capacity that the array got while it grew.
        if (last !== undefined) chunks[chunks.length - 1] = last.slice()
        chunks.push([row])
      }
      return
    }
    const [slot, at] = this.#seek((each) => this.#compare(each, row) < 0)
    const chunk = chunks[slot]!
    chunk.splice(at, 0, row)
    if (chunk.length <= CHUNK_ROWS_MAX) return
    chunks.splice(slot, 1, chunk.slice(0, CHUNK_ROWS_MAX / 2), chunk.slice(CHUNK_ROWS_MAX / 2))
  }

  /** Removes the row, which must be in the set. */
  remove(row: number): void {
    const chunks = this.#chunks
    const slot = row === this.first ? 0 : this.#chunkOf((each) => this.#compare(each, row) < 0)
    const chunk = chunks[slot]!
    if (chunk.length === 1) chunks.splice(slot, 1)
    else if (chunk[0] === row) chunk.shift()
    else chunk.splice(chunk.indexOf(row), 1)
  }

  /** Skips the leading rows for which `isPassed` is true. The set must not change during the iteration. */
  *after(isPassed: (row: number) => boolean): Generator<number> {
    for (let [slot, at] = this.#seek(isPassed); slot < this.#chunks.length; slot++, at = 0) {
      for (const chunk = this.#chunks[slot]!; at < chunk.length; at++) yield chunk[at]!
    }
  }

  /**
   * Iterates in reverse order over the leading rows for which `isWanted` is true. The set must not change meanwhile.
   */
  *backwards(isWanted: (row: number) => boolean): Generator<number> {
    const [endSlot, end] = this.#seek(isWanted)
    for (let slot = endSlot; slot >= 0; slot--) {
      const chunk = this.#chunks[slot]
      for (let at = (slot === endSlot ? end : chunk!.length) - 1; at >= 0; at--) yield chunk![at]!
    }
  }

  #seek(isPassed: (row: number) => boolean): [slot: number, at: number] {
    const slot = this.#chunkOf(isPassed)
    const chunk = this.#chunks[slot] ?? []
    return [slot, partitionPoint(chunk.length, (i) => isPassed(chunk[i]!))]
  }

  #chunkOf(isPassed: (row: number) => boolean): number {
    return partitionPoint(this.#chunks.length, (i) => isPassed(this.#chunks[i]!.at(-1)!))
  }
}
