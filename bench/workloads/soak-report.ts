/** The report of a soak: a table of its intervals, and the trend of each figure that has to stay flat. */
import { readFileSync } from 'node:fs'
import { median } from '../stats/figures.ts'
import { type Trend, trendOf } from '../stats/trend.ts'
import { backgroundWorkOf } from './background-work.ts'
import type { NodeSample, Sample } from './sampling.ts'
import type { Row } from './workload.ts'

export interface SoakPlan {
  /** Bytes of a message. */
  readonly size: number
  readonly perSecond: number
  readonly minutes: number
  readonly killEverySeconds: number
}

/** The length of a row of the table, unless nodes are killed more often. */
const ROW_SECONDS_MAX = 300

export function reportSoak({ size, perSecond, killEverySeconds }: SoakPlan, samples: readonly Sample[]): Row[] {
  const title = `soak ${size} B at ${perSecond.toLocaleString('en-US')}/s`
  return [...tableOf(title, samples, Math.min(killEverySeconds, ROW_SECONDS_MAX)), ...trendRows(title, samples)]
}

/** Makes the report from the file of a run, which may have been interrupted. */
export function readSoak(file: string): Row[] {
  const [first, ...others] = readFileSync(file, 'utf8').trimEnd().split('\n')
  const plan = parse<Partial<SoakPlan>>(first!)
  // The files of `under-load` have the same format, but another first line.
  if (plan?.killEverySeconds === undefined) throw new Error(`${file} is not from a soak`)
  // The last line may be truncated.
  const samples = others.map((line) => parse<Sample>(line)).filter((sample) => sample !== undefined)
  return reportSoak(plan as SoakPlan, samples)
}

/** Undefined if the text is not JSON. */
function parse<T>(text: string): T | undefined {
  try {
    // JSON has no NaN.
    return JSON.parse(text, (_, value) => value ?? Number.NaN)
  } catch {
    return undefined
  }
}

/** One row for each interval of `rowSeconds`. Samples around a kill have their own column. */
function tableOf(title: string, samples: readonly Sample[], rowSeconds: number): Row[] {
  const rows = grouped(samples, ({ atSeconds, seconds }) => Math.floor((atSeconds - seconds / 2) / rowSeconds))
  return [...rows].map(([index, all]) => {
    const quiet = all.filter(({ disturbedBy }) => disturbedBy === undefined)
    const disturbed = all.filter(({ disturbedBy }) => disturbedBy !== undefined)
    const typical = (of: (sample: Sample) => number) => medianOf(quiet.map(of))
    const figures = {
      'confirmed/s': sum(all.map(({ publisher }) => publisher.count)) / sum(all.map(({ seconds }) => seconds)),
      'p50 ms': typical(({ publisher }) => publisher.p50Ms),
      'p99 ms': typical(({ publisher }) => publisher.p99Ms),
      'p99.9 ms': typical(({ publisher }) => publisher.p999Ms),
      'delivery p99 ms': typical(({ consumer }) => consumer!.p99Ms),
      'stall ms': worst(quiet.map(({ publisher }) => publisher.stallMs)),
      'stall after a kill ms': worst(disturbed.map(({ publisher }) => publisher.stallMs)),
      'loop stall ms': worst(quiet.flatMap(({ nodes }) => nodes.map(({ loopStallMs }) => loopStallMs))),
      'waited for a core': backgroundWorkOf(all).waitedShare,
      'memory MB': typical(largest(({ residentBytes }) => residentBytes)) / 1e6,
      'heap MB': typical(largest(({ heapBytes }) => heapBytes)) / 1e6,
      'open files': typical(largest(({ openFiles }) => openFiles)),
      'data MB': typical(largest(({ dataBytes }) => dataBytes)) / 1e6,
    }
    const [from, to] = [index, index + 1].map((row) => minutesOf(row * rowSeconds))
    return { name: `${title}, minutes ${from}–${to}`, runs: [figures], problems: [] }
  })
}

/** One row for each figure that has to stay flat. */
function trendRows(title: string, samples: readonly Sample[]): Row[] {
  const quiet = samples.filter(({ disturbedBy }) => disturbedBy === undefined)
  const whole = (of: (sample: Sample) => number) => [trendOf(known(quiet.map(of)))]
  // A restart resets a node's memory and can hide a leak. So the trend of each process is checked, too.
  const processes = [
    ...grouped(
      quiet.flatMap(({ nodes }) => nodes),
      ({ node, startedSeconds }) => `${node} ${startedSeconds}`,
    ).values(),
  ]
  const perProcess = (of: (node: NodeSample) => number) => processes.map((lived) => trendOf(known(lived.map(of))))
  const figures: [string, number, (Trend | undefined)[]][] = [
    ['memory of a node, MB', 1e6, whole(largest(({ residentBytes }) => residentBytes))],
    ['memory of a node between its kills, MB', 1e6, perProcess(({ residentBytes }) => residentBytes)],
    ['heap of a node, MB', 1e6, whole(largest(({ heapBytes }) => heapBytes))],
    ['heap of a node between its kills, MB', 1e6, perProcess(({ heapBytes }) => heapBytes)],
    ['open files of a node', 1, whole(largest(({ openFiles }) => openFiles))],
    ['open files of a node between its kills', 1, perProcess(({ openFiles }) => openFiles)],
    ['data of a node, MB', 1e6, whole(largest(({ dataBytes }) => dataBytes))],
    ['event-loop delay p99, ms', 1, whole(largest(({ loopP99Ms }) => loopP99Ms))],
    ['publish p99, ms', 1, whole(({ publisher }) => publisher.p99Ms)],
    ['delivery p99, ms', 1, whole(({ consumer }) => consumer!.p99Ms)],
    ['memory of the publisher, MB', 1e6, whole(({ publisher }) => publisher.residentBytes)],
    ['memory of the consumer, MB', 1e6, whole(({ consumer }) => consumer!.residentBytes)],
  ]
  return figures.map(([figure, unit, trends]) => {
    const checked = trends.filter((trend) => trend !== undefined)
    const growing = checked.filter(({ grows }) => grows)
    const typical = (of: (trend: Trend) => number) => medianOf(checked.map(of)) / unit
    const row = {
      level: typical(({ level }) => level),
      growth: typical(({ growth }) => growth),
      noise: typical(({ noise }) => noise),
    }
    // One process of several may grow by chance.
    const grows = growing.length > checked.length / 2
    const verdict = checked.length === 0 ? 'too few samples' : grows ? 'GROWS' : 'flat'
    return { name: `${figure}: ${verdict}`, runs: [row], problems: grows ? [`${title}: ${figure} grows`] : [] }
  })
}

function grouped<T, K>(values: readonly T[], keyOf: (value: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>()
  for (const value of values) {
    const key = keyOf(value)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [value])
    else group.push(value)
  }
  return groups
}

function largest(of: (node: NodeSample) => number): (sample: Sample) => number {
  return ({ nodes }) => Math.max(...nodes.map(of))
}

/** Drops the values of intervals in which no message arrived or no node responded. */
function known(values: readonly number[]): number[] {
  return values.filter(Number.isFinite)
}

function medianOf(values: readonly number[]): number {
  return known(values).length === 0 ? Number.NaN : median(known(values))
}

function worst(values: readonly number[]): number {
  return values.length === 0 ? Number.NaN : Math.max(...values)
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function minutesOf(seconds: number): string {
  return String(Number((seconds / 60).toFixed(1)))
}
