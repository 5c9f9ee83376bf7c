/**
 * Columns that a list of messages needs only if a message has an explicit order key or metadata. A list allocates them
 * for its first such message, and each column is allocated on its first write.
 */
import { type History, isSameHistory } from './message-metadata.ts'
import type { MessageRun } from './order-key.ts'

export function isRare({ orderIndex, history }: MessageRun): boolean {
  return orderIndex !== 0 || history !== undefined
}

export class RareColumns {
  readonly #rows: number
  /** 0: the order key follows from the message's position in the log. Undefined while this holds for all messages. */
  #indexes: Float64Array | undefined
  #numbers: Float64Array | undefined
  /** Undefined while no message has metadata. */
  #histories: (History | undefined)[] | undefined

  constructor(rows: number) {
    this.#rows = rows
  }

  indexAt(row: number): number {
    return this.#indexes === undefined ? 0 : this.#indexes[row]!
  }

  numberAt(row: number): number {
    return this.#numbers === undefined ? 0 : this.#numbers[row]!
  }

  historyAt(row: number): History | undefined {
    return this.#histories?.[row]
  }

  /** Whether the message in the row has this order index, and this metadata. */
  isAlike(row: number, orderIndex: number, history: History | undefined): boolean {
    return this.indexAt(row) === orderIndex && isSameHistory(this.#histories?.[row], history)
  }

  /** Writes the order key and metadata of message `i` of the run. */
  set(row: number, { orderIndex, orderNumber, history }: MessageRun, i: number): void {
    if (orderIndex !== 0 || this.#indexes !== undefined) {
      this.#indexes ??= new Float64Array(this.#rows)
      this.#numbers ??= new Float64Array(this.#rows)
      this.#indexes[row] = orderIndex
      this.#numbers[row] = orderNumber + i
    }
    this.setHistory(row, history)
  }

  setHistory(row: number, history: History | undefined): void {
    if (history !== undefined) this.#histories ??= new Array(this.#rows)
    if (this.#histories !== undefined) this.#histories[row] = history
  }

  move(from: number, to: number): void {
    if (this.#indexes !== undefined) {
      this.#indexes[to] = this.indexAt(from)
      this.#numbers![to] = this.numberAt(from)
    }
    if (this.#histories !== undefined) this.#histories[to] = this.#histories[from]
  }

  /** Returns new columns with `rows` rows. The first `kept` rows are copied. */
  resized(rows: number, kept: number): RareColumns {
    const columns = new RareColumns(rows)
    columns.#indexes = resizedColumn(this.#indexes, rows, kept)
    columns.#numbers = resizedColumn(this.#numbers, rows, kept)
    if (this.#histories !== undefined) {
      columns.#histories = this.#histories.slice(0, kept)
      columns.#histories.length = rows
    }
    return columns
  }
}

function resizedColumn(column: Float64Array | undefined, rows: number, kept: number): Float64Array | undefined {
  if (column === undefined) return undefined
  const resized = new Float64Array(rows)
  resized.set(column.subarray(0, kept))
  return resized
}
