/** Formats the results of several brokers as one table. The first broker is compared with the others. */
import { isPeer } from '../options.ts'
import { formatFigure, formatRuns, tableLine as line, median } from '../stats/figures.ts'
import type { Row } from '../workloads/workload.ts'

export interface Comparison {
  /** The workload. */
  readonly name: string
  /** The figure by which the brokers are compared. A time is better if it is lower, a rate if it is higher. */
  readonly compared: string
  /** One row for each broker, with its name. */
  readonly brokers: readonly Row[]
}

/** `meanings`: the guarantee of each broker's publish confirmation. `missing`: brokers that are not installed. */
export function formatComparison(
  comparisons: readonly Comparison[],
  meanings: readonly string[],
  missing: readonly string[],
): string {
  const own = comparisons[0]?.brokers[0]?.name ?? ''
  const hasBytes = comparisons.some(({ brokers }) => brokers.some(({ runs }) => runs.some((run) => 'MB/s' in run)))
  const further = [...(hasBytes ? ['MB/s'] : []), 'node CPU s/M', 'busiest CPU s/M', 'node MB']
  const columns = ['', '', 'median (least–most)', `${own} is`, ...further]
  let text = `\n${line(columns)}${line(columns.map(() => '---'))}`
  for (const comparison of comparisons) text += linesOf(comparison, further)
  text += `
Ratios are above 1 where ${own} is ahead: for rates, its median divided by the peer's; for times, the peer's median
divided by its own. CPU seconds are per million messages, for all three nodes together and for the busiest one. Memory is
that of all three.

A publish is confirmed when:

`
  for (const meaning of meanings) text += `- ${meaning}\n`
  for (const name of missing) text += `\n${name} is not installed, so it is left out.\n`
  return text
}

function linesOf({ name, compared, brokers }: Comparison, further: readonly string[]): string {
  const isTime = compared.endsWith(' ms')
  const medianOf = ({ runs }: Row, figure: string) => median(runs.map((run) => run[figure] ?? Number.NaN))
  const [own, ...peers] = brokers
  const ratioTo = (peer: Row) => {
    const ratio = medianOf(own!, compared) / medianOf(peer, compared)
    return isTime ? 1 / ratio : ratio
  }
  // The floor and other builds of meshmq have a ratio, but do not count as the best peer.
  const measured = peers.filter((peer) => isPeer(peer.name) && peer.runs.length > 0)
  const [best] = measured.toSorted((a, b) => ratioTo(a) - ratioTo(b))
  const ratioCell = (broker: Row) => {
    if (broker !== own) return formatRatio(ratioTo(broker))
    if (best === undefined || own.runs.length === 0) return ''
    return `${formatRatio(ratioTo(best))} (${best.name}, the best peer)`
  }
  const title = `**${name}**, ${compared}${isTime ? ' (lower is better)' : ''}`
  return brokers
    .map((broker) => {
      const figures = formatRuns(broker.runs.map((run) => run[compared]!))
      const cells = further.map((figure) => formatFigure(medianOf(broker, figure)))
      return line([broker === own ? title : '', broker.name, figures, ratioCell(broker), ...cells])
    })
    .join('')
}

function formatRatio(ratio: number): string {
  if (Number.isNaN(ratio)) return '-'
  return `${ratio.toFixed(2)} ${ratio >= 1 ? 'ahead' : 'behind'}`
}
