/** The index of publishes in a checkpoint. Each number of a row is stored as its distance from an earlier one. */
import { ROW_NUMBERS } from '../base/publish-index.ts'
import type { ChunkWriter } from './format/chunk-writer.ts'
import { ListRows } from './rows.ts'
import type { Sections } from './table.ts'

export const publishIndexSections = {
  publishIndex: {
    *snapshot({ state }) {
      for (const [session, publisher] of state.publishes.bySession) {
        const rows = publisher.rows.slice()
        const write = (out: ChunkWriter, at: number, previous: number | undefined) => {
          out.number(rows[at]! - (previous === undefined ? 0 : rows[previous]!))
          out.number(rows[at + 1]! - (previous === undefined ? 0 : rows[previous + 2]!))
          out.number(rows[at + 2]! - rows[at + 1]!)
          out.count(1)
        }
        const head = [session, Number(publisher.isBackfilled)]
        yield new ListRows(head, rows.length / ROW_NUMBERS, (row) => ROW_NUMBERS * row, write)
      }
    },
    restore(from, rows, { state: { publishes } }) {
      const [session, isBackfilled] = [from.integer(), from.integer() === 1]
      for (let row = 0, sequence = 0, last = 0; row < rows; row++) {
        sequence += from.integer()
        const first = last + from.integer()
        last = first + from.integer()
        publishes.append(session, sequence, first, last)
      }
      if (isBackfilled) publishes.noteBackfill(session)
    },
  },
} satisfies Sections
