/**
 * Rows in the order of their offsets, any of which can be removed. A removed row is only marked, and the array is replaced
 * when half of its rows are. So a checkpoint shares the array, and tells by the marks which rows it had.
 */
import { partitionPoint } from '../base/binary-search.ts'

export interface OffsetRow {
  readonly offset: number
  /** The number of the removal that took the row out. Infinity while it is in the list. */
  removal: number
}

export class OffsetList<Row extends OffsetRow> {
  #rows: Row[] = []
  /** All rows before it are removed. */
  #start = 0
  #size = 0
  #removals = 0

  get size(): number {
    return this.#size
  }

  get first(): Row | undefined {
    return this.#rows[this.#start]
  }

  /** Its offset must be above all others. */
  push(row: Row): void {
    this.#rows.push(row)
    this.#size++
  }

  remove(row: Row): void {
    row.removal = ++this.#removals
    this.#size--
    while (this.first !== undefined && this.first.removal <= this.#removals) this.#start++
    if (this.#rows.length <= 2 * this.#size) return
    this.#rows = this.#rows.filter(({ removal }) => removal > this.#removals)
    this.#start = 0
  }

  /** The first row after the leading ones for which the condition holds. */
  find(holds: (row: Row) => boolean): Row | undefined {
    const row = this.#rows[partitionPoint(this.#rows.length, (each) => holds(this.#rows[each]!))]
    return row && this.from(row.offset).next().value
  }

  /** The rows from this offset on, as of this call. */
  from(offset: number): Iterator<Row, undefined> & Iterable<Row> {
    const [rows, end, removals] = [this.#rows, this.#rows.length, this.#removals]
    const start = Math.max(
      this.#start,
      partitionPoint(end, (each) => rows[each]!.offset < offset),
    )
    return (function* () {
      for (let i = start; i < end; i++) if (rows[i]!.removal > removals) yield rows[i]!
      return undefined
    })()
  }
}
