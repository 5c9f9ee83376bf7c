/** Lays out a table for a terminal. Long cells are shortened, so that every column starts on the screen. */
import { GAP, joined, type Rows, widthsOf } from './table.ts'
import { escapeControls } from './terminal-text.ts'
import { shorten, widthOf } from './text-width.ts'

/** No table column is shortened to fewer characters than this to fit the terminal. */
const WIDTH_MIN = 12
/** The screen width that is reserved for the last column, which is never shortened, since no column follows it. */
const LAST_WIDTH_RESERVED = 24

/**
 * Formats a table for a terminal of this width. To make it fit, the widest columns are shortened first. The last column
 * and the columns whose headers are in `whole` are never shortened.
 */
export function terminalTable(
  headers: readonly string[],
  rows: Rows,
  terminalWidth: number,
  whole: readonly string[] = [],
): { lines: string[]; isShortened: boolean } {
  const cells = [headers, ...rows].map((row) => row.map((cell) => escapeControls(String(cell))))
  const natural = widthsOf(cells, widthOf)
  const last = headers.length - 1
  const widthsUpTo = (most: number) =>
    natural.map((width, column) =>
      column === last || whole.includes(headers[column]!) ? width : Math.min(width, most),
    )
  const available = terminalWidth - Math.min(natural[last]!, LAST_WIDTH_RESERVED)
  const fits = (widths: number[]) =>
    widths.slice(0, last).reduce((sum, each) => sum + each + GAP.length, 0) <= available
  let most = Math.max(terminalWidth, WIDTH_MIN)
  while (most > WIDTH_MIN && !fits(widthsUpTo(most))) most--
  const widths = widthsUpTo(most)
  const padded = (cell: string, column: number) => {
    const text = shorten(cell, widths[column]!)
    return column === last ? text : text + ' '.repeat(widths[column]! - widthOf(text))
  }
  return {
    lines: cells.map((line) => joined(line.map(padded))),
    isShortened: widths.some((width, column) => width < natural[column]!),
  }
}
