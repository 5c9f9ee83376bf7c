/**
 * A list of rows sorted by offset, from which any row can be removed. Removal only marks the row, and the array is
 * replaced once more than half of its rows are marked. So a checkpoint can share the array without copying it: the
 * marks tell which rows were in the list when the checkpoint began.
 */
import { partitionPoint } from '../base/binary-search.ts'

export interface OffsetRow {
  readonly offset: number
  /**
   * Infinity while the row is in the list, and afterwards the serial number of its removal. An iterator that was
   * created before that removal still yields the row.
   */
  removal: number
}

export class OffsetList<Row extends OffsetRow> {
  #rows: Row[] = []
  /** The array index of the first row that is still in the list. Earlier rows are removed, but not yet dropped. */
  #start = 0
  #size = 0
  #removals = 0

  get size(): number {
    return this.#size
  }

  get first(): Row | undefined {
    return this.#rows[this.#start]
  }

  /** Appends a row, whose offset must be higher than all offsets in the list. */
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

  /** Finds the first row that fails the predicate `holds`, by binary search. All rows that pass it must come first. */
  find(holds: (row: Row) => boolean): Row | undefined {
    const row = this.#rows[partitionPoint(this.#rows.length, (each) => holds(this.#rows[each]!))]
    return row && this.from(row.offset).next().value
  }

  findLast(holds: (row: Row) => boolean): Row | undefined {
    return this.#rows.findLast((row) => row.removal > this.#removals && holds(row))
  }

  /** Iterates over the rows at or after `offset`. Changes to the list after this call do not affect the iterator. */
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
