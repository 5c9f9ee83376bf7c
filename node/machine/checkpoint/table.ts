/**
 * Declares a section of a checkpoint as a table. Writing and reading both follow from the table's columns:
 *
 *     kept: table({
 *       columns: { consumer: consumerById, delivery: integer },
 *       rows: ({ consumers }) => flatMap(consumers, (consumer) => map(consumer.kept, (delivery) => ({ consumer, delivery }))),
 *       restore: ({ consumer, delivery }) => consumer.kept.add(delivery),
 *     })
 *
 * The order of the columns is the stored format. The snapshot copies the rows one by one, and may pause after each.
 */

import type { State } from '../state/state.ts'
import type { Cell, Column, Computed } from './columns.ts'
import type { ChunkReader } from './format/chunk-reader.ts'
import type { ChunkWriter } from './format/chunk-writer.ts'
import type { Section } from './format/section.ts'
import type { Restoration } from './restore.ts'
import { type Rows, TABLE_WORK } from './rows.ts'
import type { Snapshot } from './snapshot.ts'
import type { Found } from './snapshot-steps.ts'

/**
 * Snapshots and restores one section of a checkpoint. `table` generates most codecs. Sections with a header, or with
 * rows of varying form, implement the interface directly.
 */
export interface SectionCodec {
  readonly columns?: Columns
  /** Takes a snapshot of the section's rows. The caller may yield to the event loop after any item of the result. */
  snapshot(snapshot: Snapshot): Found<Rows>
  /** Decodes the part of the section that is in one chunk, with its header if it has one, and adds it to the state. */
  restore(from: ChunkReader, rows: number, into: Restoration): void
}

export type Sections = { readonly [Name in keyof typeof Section]?: SectionCodec }

type AnyColumn = Column<never, unknown> & Partial<Computed<never, unknown>>
type Columns = Readonly<Record<string, AnyColumn>>

/** The type of object from which a table row is built. It needs a field for each column, except computed columns. */
type RowSource<C extends Columns> = {
  readonly [K in keyof C as C[K] extends { of: unknown } ? never : K]: Parameters<C[K]['store']>[0]
}
type ReadRow<C extends Columns> = { readonly [K in keyof C]: ReturnType<C[K]['read']> }

interface Table<C extends Columns> {
  readonly columns: C
  /**
   * Finds the rows in the state. Use `map` and `flatMap` (snapshot-steps.ts), so that a long search takes many steps.
   */
  rows(snapshot: Snapshot): Found<NoInfer<RowSource<C>>>
  restore(row: NoInfer<ReadRow<C>>, into: Restoration): void
}

export function table<C extends Columns>({ columns, rows, restore }: Table<C>): SectionCodec {
  const named = Object.entries(columns)
  return {
    columns,
    *snapshot(snapshot) {
      let copied: TableRows | undefined
      for (const row of rows(snapshot)) {
        if (row !== undefined) {
          copied ??= new TableRows(named, snapshot.state)
          copied.add(row)
        }
        // Yield only when the snapshot's step is full, since a yield for each row would take longer than copying it.
        if (snapshot.steps.count()) yield undefined
      }
      yield copied
    },
    restore(from, count, into) {
      for (let i = 0; i < count; i++) {
        const row: Record<string, unknown> = {}
        for (const [name, column] of named) {
          row[name] = isStored(column, into.state) ? column.read(from, into) : column.since!.byDefault
        }
        restore(row as ReadRow<C>, into)
      }
    },
  }
}

function isStored({ since }: AnyColumn, { machineVersion }: State): boolean {
  return since === undefined || since.machineVersion <= machineVersion
}

/** The rows of a table in a snapshot. Numbers are kept in a typed array, so that they cause no garbage collection. */
export class TableRows implements Rows {
  readonly #getters: readonly ((row: never) => Cell)[]
  readonly #isText: boolean[] = []
  readonly #texts: Exclude<Cell, number>[] = []
  #numbers = new Float64Array(8)
  #numberCount = 0
  /** The indexes in `#texts` and `#numbers` of the next values to encode, and the number of rows that are left. */
  #textAt = 0
  #numberAt = 0
  #left = 0

  constructor(columns: readonly (readonly [name: string, column: AnyColumn])[], state: State) {
    this.#getters = columns
      .filter(([, column]) => isStored(column, state))
      .map(
        ([name, { of, store }]) =>
          (row) =>
            store((of === undefined ? row[name] : of(row, state)) as never),
      )
  }

  get isDone(): boolean {
    return this.#left === 0
  }

  add(row: object): void {
    for (const get of this.#getters) {
      const cell = get(row as never)
      if (this.#left === 0) this.#isText.push(typeof cell !== 'number')
      if (typeof cell === 'number') this.#addNumber(cell)
      else this.#texts.push(cell)
    }
    this.#left++
  }

  #addNumber(value: number): void {
    if (this.#numberCount === this.#numbers.length) {
      const numbers = new Float64Array(2 * this.#numbers.length)
      numbers.set(this.#numbers)
      this.#numbers = numbers
    }
    this.#numbers[this.#numberCount++] = value
  }

  begin(): void {}

  write(out: ChunkWriter): void {
    for (const isText of this.#isText) {
      if (isText) {
        const text = this.#texts[this.#textAt++]!
        out.text(typeof text === 'string' ? text : text())
      } else out.number(this.#numbers[this.#numberAt++]!)
    }
    this.#left--
    out.count(TABLE_WORK)
  }
}
