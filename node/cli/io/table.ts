/** Lays out a table with its cells in full, as for a pipe. */
import { constants } from 'node:buffer'

export type Rows = readonly (readonly (string | number)[])[]

export const GAP = '  '
/**
 * The maximum width to which cells are padded in a huge table, whose full padding would exceed Node's maximum string
 * length.
 */
const PADDED_WIDTH_MAX = 256

export function tableLines(headers: readonly string[], rows: Rows): string[] {
  const lines = [headers, ...rows.map((row) => row.map(String))]
  const widths = widthsOf(lines, (cell) => cell.length).with(-1, 0)
  const length = lines.length * widths.reduce((sum, each) => sum + each + GAP.length, 0)
  const most = length > constants.MAX_STRING_LENGTH ? PADDED_WIDTH_MAX : Number.POSITIVE_INFINITY
  return lines.map((line) => joined(line.map((cell, column) => cell.padEnd(Math.min(widths[column]!, most)))))
}

export function widthsOf(lines: readonly (readonly string[])[], measure: (cell: string) => number): number[] {
  return lines[0]!.map((_, column) => lines.reduce((most, line) => Math.max(most, measure(line[column]!)), 0))
}

export function joined(cells: readonly string[]): string {
  return cells.join(GAP).trimEnd()
}
