/** The figures of the report: how they are taken from the benchmark's output, stored, and compared. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { median, mediansOf } from '../stats/figures.ts'
import type { Figures, Row } from '../workloads/workload.ts'
import type { ReportRow } from './rows.ts'

/**
 * The runs of one row, by broker. They come from one call of the benchmark, so they can be compared. A row of
 * `features` has the features of its interface in place of brokers.
 */
export type Brokers = Readonly<Record<string, readonly Figures[]>>

/** By the id of the row. */
export type Results = Record<string, Brokers>

const DIGITS = 5

export function readResults(file: string): Results {
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Results) : {}
}

export function writeResults(file: string, results: Results): void {
  // A figure that does not apply is NaN, which is null in the benchmark's output.
  const rounded = (_: string, value: unknown) =>
    typeof value === 'number' && !Number.isNaN(value) ? Number(value.toPrecision(DIGITS)) : value || undefined
  writeFileSync(file, `${JSON.stringify(results, rounded, 2)}\n`)
}

/** Finds a row in the benchmark's output. A broker with a problem, or with fewer than `reps` runs, is left out. */
export function brokersOf({ name }: ReportRow, output: readonly Row[], reps: number): Brokers {
  const valid = output.filter((row) => row.name.startsWith(name) && row.problems.length === 0)
  const complete = valid.filter(({ runs }) => runs.length === reps)
  return Object.fromEntries(
    complete.map((row) => {
      const broker = row.name.slice(name.length).replace(/^[:,] /, '')
      return [broker === '' || broker.startsWith('meshmq') ? 'meshmq' : broker, row.runs]
    }),
  )
}

/** Finds the features of an interface in the benchmark's output, each with its medians. Undefined if one has failed. */
export function featuresOf({ name }: ReportRow, output: readonly Row[]): Brokers | undefined {
  const own = output.filter((row) => row.name.startsWith(name))
  if (own.length === 0 || own.some(({ problems }) => problems.length > 0)) return undefined
  return Object.fromEntries(own.map((row) => [row.name.slice('features '.length), [mediansOf(row.runs)]]))
}

/** The values of a figure in all runs. Empty if the broker was not measured. */
export function valuesOf(results: Results, { id }: ReportRow, broker: string, figure: string): number[] {
  return (results[id]?.[broker] ?? []).map((run) => run[figure] ?? Number.NaN)
}

/** The ratio of the medians, which is above 1 where meshmq is better. NaN unless both brokers were measured. */
export function ratioOf(results: Results, row: ReportRow, peer: string): number {
  const medianOf = (broker: string) => median(valuesOf(results, row, broker, row.compared))
  const ratio = medianOf('meshmq') / medianOf(peer)
  return / (ms|MB)$/.test(row.compared) ? 1 / ratio : ratio
}
