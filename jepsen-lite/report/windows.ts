/**
 * Time windows of a run: faults in one lane per nemesis, leaderships, and times when nodes were not ready. All times
 * are in nanoseconds since the run began.
 */
import type { FaultWindow, RunResult, WatchSample } from '../run/result.ts'

export interface Lane {
  readonly nemesis: string
  readonly windows: readonly FaultWindow[]
}

/** One lane for each nemesis that had a fault, in the order of the run's settings. */
export function lanesOf(result: Pick<RunResult, 'faults' | 'settings'>): Lane[] {
  const names = [...new Set([...result.settings.nemeses, ...result.faults.map(({ nemesis }) => nemesis)])]
  return names
    .map((nemesis) => ({ nemesis, windows: result.faults.filter((fault) => fault.nemesis === nemesis) }))
    .filter(({ windows }) => windows.length > 0)
}

/** The faults that were active at this time, or that began or ended within `slack` of it. */
export function activeAt(faults: readonly FaultWindow[], time: number, slack = 0): FaultWindow[] {
  return faults.filter(({ from, to }) => from - slack <= time && time <= to + slack)
}

export interface Leadership {
  /** The leader during this period, or undefined if there was none. */
  readonly leader: string | undefined
  readonly term: number
  readonly from: number
  readonly to: number
}

/** The leaders over time. A new term counts as an election even if the same node was elected again. */
export function leadershipsOf(watch: readonly WatchSample[]): Leadership[] {
  const all: Leadership[] = []
  for (const { time, leader, term } of watch) {
    const last = all.at(-1)
    if (last !== undefined && last.leader === leader && last.term === term) all[all.length - 1] = { ...last, to: time }
    else {
      if (last !== undefined) all[all.length - 1] = { ...last, to: time }
      all.push({ leader, term, from: time, to: time })
    }
  }
  return all
}

export interface Stretch {
  readonly from: number
  readonly to: number
}

/** The times when a node was not ready, according to the samples. */
export function unreadyOf(watch: readonly WatchSample[], node: string): Stretch[] {
  const stretches: Stretch[] = []
  let since: number | undefined
  for (const { time, ready } of watch) {
    if (!ready.includes(node)) since ??= time
    else if (since !== undefined) {
      stretches.push({ from: since, to: time })
      since = undefined
    }
  }
  const end = watch.at(-1)?.time
  if (since !== undefined && end !== undefined) stretches.push({ from: since, to: end })
  return stretches
}

/** The number of terms that began while the run was watched. */
export function electionsOf(watch: readonly WatchSample[]): number {
  const terms = watch.map(({ term }) => term)
  return terms.length === 0 ? 0 : Math.max(...terms) - terms[0]!
}

/** The time range of the charts: all operations, faults, and the phases with operations. */
export function spanOfRun(result: Pick<RunResult, 'history' | 'phases' | 'faults'>): Stretch {
  const first = result.history[0]?.time ?? result.phases.find(({ name }) => name === 'faults')?.from ?? 0
  const last = Math.max(
    result.history.at(-1)?.time ?? 0,
    ...result.faults.map(({ to }) => to),
    ...result.phases.filter(({ name }) => name === 'faults' || name === 'heal' || name === 'drain').map(({ to }) => to),
  )
  return { from: first, to: Math.max(last, first + 1) }
}

/** When the last operation under faults began. After that comes the drain. */
export function endOfFaults({ phases }: Pick<RunResult, 'phases'>): number {
  return phases.find(({ name }) => name === 'faults')?.to ?? Number.POSITIVE_INFINITY
}
