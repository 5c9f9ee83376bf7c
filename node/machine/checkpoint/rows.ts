/**
 * The rows from which a checkpoint is written. They are captured while the state machine is paused, and encoded after
 * it has resumed. So each row must be a copy, an immutable object, or part of a copy-on-write array.
 */
import type { ChunkWriter } from './format/chunk-writer.ts'

/** Rows of a checkpoint section that share a header, such as one consumer's id and its unacked deliveries. */
export interface Rows {
  readonly isDone: boolean
  /** Called before the first row in each chunk: writes the shared header, and resets the delta-encoded columns. */
  begin(out: ChunkWriter): void
  /** Encodes the next row into the chunk. Must not be called once `isDone` is true. */
  write(out: ChunkWriter): void
}

/** The measured cost of writing a row of a table, relative to the cheapest row. It bounds the time for one chunk. */
export const TABLE_WORK = 4

export class ListRows<T> implements Rows {
  readonly #head: readonly (string | number)[]
  readonly #length: number
  readonly #itemAt: (row: number) => T
  readonly #write: (out: ChunkWriter, item: T, previous: T | undefined) => void
  #row = 0
  #previous: T | undefined

  /** `itemAt` is called once per row, in order. `write` also gets the previous item, except at the start of a chunk. */
  constructor(
    head: readonly (string | number)[],
    length: number,
    itemAt: (row: number) => T,
    write: (out: ChunkWriter, item: T, previous: T | undefined) => void,
  ) {
    this.#head = head
    this.#length = length
    this.#itemAt = itemAt
    this.#write = write
  }

  get isDone(): boolean {
    return this.#row === this.#length
  }

  begin(out: ChunkWriter): void {
    for (const value of this.#head) {
      if (typeof value === 'string') out.text(value)
      else out.number(value)
    }
    this.#previous = undefined
  }

  write(out: ChunkWriter): void {
    const item = this.#itemAt(this.#row++)
    this.#write(out, item, this.#previous)
    this.#previous = item
  }
}
