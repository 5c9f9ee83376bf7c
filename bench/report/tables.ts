/** Writes the tables of bench/README.md, each between `<!-- table NAME -->` and `<!-- end -->`. */
import { formatFigure, formatRuns, median, tableLine } from '../stats/figures.ts'
import { type Results, valuesOf } from './results.ts'
import { groups, peerTitles, type ReportRow } from './rows.ts'

type Column<T = ReportRow> = readonly [title: string, cell: (row: T) => string]

const CPU_FIGURES = ['node CPU s/M', 'busiest CPU s/M']
/** The table of features has this many for each kind of ratio. */
const WORST_FEATURES = 10

/** Returns the page with new tables. Throws if a marker names no table. */
export function fillTables(page: string, results: Results): string {
  const tables = tablesOf(results)
  return page.replaceAll(/(<!-- table (\S+) -->\n).*?(?=<!-- end -->)/gs, (_, marker: string, name: string) => {
    if (tables[name] === undefined) throw new Error(`there is no table '${name}': choose from ${Object.keys(tables)}`)
    return `${marker}\n${tables[name]}\n`
  })
}

function tablesOf(results: Results): Record<string, string> {
  const titleOf = (broker: string) => peerTitles[broker] ?? broker
  const brokersIn = (rows: readonly ReportRow[]) => {
    const peers = Object.keys(peerTitles).filter((peer) => rows.some(({ command }) => command.peers.includes(peer)))
    return ['meshmq', ...peers]
  }
  const runs = (title: string, broker: string, figure?: string): Column => [
    title,
    (row) => formatRuns(valuesOf(results, row, broker, figure ?? row.compared)),
  ]
  const medians = (title: string, broker: string, ...figures: string[]): Column => [
    title,
    (row) => {
      const cells = figures.map((figure) => formatFigure(median(valuesOf(results, row, broker, figure))))
      return cells[0] === '-' ? '-' : cells.join(' / ')
    },
  ]
  const compared = (rows: readonly ReportRow[]) => brokersIn(rows).map((broker) => runs(titleOf(broker), broker))
  const cpu = (rows: readonly ReportRow[], prefix = '') =>
    brokersIn(rows).map((broker) => medians(prefix + titleOf(broker), broker, ...CPU_FIGURES))
  const withCpu = (title: string, rows: readonly ReportRow[]) =>
    table(title, rows, [...compared(rows), ...cpu(rows, 'CPU, ')])
  const compressed = groups.kafka.filter(({ label }) => label.includes('JSON'))
  const bytes = (broker: string): Column[] => [
    medians(`Stored, ${titleOf(broker)}`, broker, 'stored B'),
    medians(`Network, ${titleOf(broker)}`, broker, 'network B'),
  ]
  // A fetch repeats the stored bytes of its produce.
  const onceStored = ([title, cell]: Column): Column => [
    title,
    (row) => (title.startsWith('Stored') && row.id.endsWith('fetch') ? '' : cell(row)),
  ]
  return {
    kafka: withCpu('Records per second', groups.kafka),
    'kafka-bytes': table('Bytes per record', compressed, brokersIn(compressed).flatMap(bytes).map(onceStored)),
    sqs: withCpu('Messages per second', groups.sqs),
    redis: withCpu('Commands per second', groups.redis),
    'redis-latency': withCpu('Median latency, ms', groups.redisLatency),
    frameworks: withCpu('Jobs per second', groups.frameworks),
    scripts: withCpu('Jobs per second', groups.scripts),
    amqp: withCpu('Messages per second', groups.amqp),
    sdk: table('Per second', groups.sdk, compared(groups.sdk)),
    'sdk-cpu': table('CPU seconds per million', groups.sdk, cpu(groups.sdk)),
    latency: table('Median latency, ms', groups.latency, compared(groups.latency)),
    'latency-cpu': table('CPU seconds per million', groups.latency, cpu(groups.latency)),
    synced: withCpu('Messages per second', groups.synced),
    listeners: table(
      'Deliveries per second',
      groups.listeners.filter(({ name }) => name.endsWith('full rate')),
      compared(groups.listeners),
    ),
    'listeners-cpu': table('For a delivery, µs', groups.listeners, [
      ...brokersIn(groups.listeners).map((broker) => runs(titleOf(broker), broker, 'node CPU s/M')),
      ...brokersIn(groups.listeners).map((broker) => medians(`MB, ${titleOf(broker)}`, broker, 'node MB', 'own MB')),
    ]),
    memory: table('Message size', groups.memory, [
      runs('Messages per second', 'meshmq', 'msgs/s'),
      medians('Before, MB', 'meshmq', 'fresh MB', 'fresh own MB'),
      medians('Peak, MB', 'meshmq', 'peak MB', 'peak own MB'),
      medians('A minute later, MB', 'meshmq', 'after 60 s MB', 'after 60 s own MB'),
    ]),
    'framework-memory': table('Peak, MB', groups.frameworkMemory, compared(groups.frameworkMemory)),
    start: table('', groups.start, [
      runs('Start, ms', 'meshmq'),
      runs('Of which replay, ms', 'meshmq', 'replay ms'),
      runs('CPU seconds', 'meshmq', 'CPU s'),
    ]),
    failover: table('', groups.failover, [
      runs('Longest pause, ms', 'meshmq'),
      medians('Confirmed messages', 'meshmq', 'confirmed'),
      runs('Lost', 'meshmq', 'missing'),
      runs('Stored twice', 'meshmq', 'stored twice'),
    ]),
    features: worstFeatures(results),
  }
}

/** The features that are furthest behind their peers, and then those whose cost grows most with the input. */
function worstFeatures(results: Results): string {
  const all = groups.features.flatMap(({ id }) => Object.entries(results[id] ?? {}))
  const features = all.map(([label, [figures]]) => ({ label, figures: figures! }))
  type Feature = (typeof features)[number]
  const worstBy = (...ratios: string[]) => {
    const worst = ({ figures }: Feature) => Math.max(...ratios.map((name) => figures[name] || 0))
    return features.toSorted((a, b) => worst(b) - worst(a)).slice(0, WORST_FEATURES)
  }
  const chosen = new Set([...worstBy('small / peer', 'large / peer'), ...worstBy('large / small')])
  const names = ['small µs', 'large µs', 'large / small', 'small / peer', 'large / peer']
  const columns = names.map(
    (name): Column<Feature> => [name, ({ figures }) => formatFigure(figures[name] ?? Number.NaN)],
  )
  return table('Feature', [...chosen], columns)
}

function table<T extends { label: string }>(corner: string, rows: readonly T[], columns: readonly Column<T>[]): string {
  const head = tableLine([corner, ...columns.map(([title]) => title)])
  const lines = rows.map((row) => tableLine([row.label, ...columns.map(([, cell]) => cell(row))]))
  return `${head}|---|${'--:|'.repeat(columns.length)}\n${lines.join('')}`
}
