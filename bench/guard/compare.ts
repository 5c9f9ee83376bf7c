/** Compares the present costs of the workloads with the baseline. */
import type { Counts } from './workloads/workload.ts'

export const CODE = 'characters of code run'
export const MEMORY = 'bytes of memory'
/** These depend on V8, so another version of Node gives other figures for the same code. */
const unitsOfNode = [CODE, MEMORY]

/**
 * How far a figure may be from the baseline. All but memory are the same in each run. Memory differs by up to 1 %, and
 * by 2 % if V8 makes different inlining decisions.
 */
const TOLERANCE = 0.03
const MEMORY_TOLERANCE = 0.05

/** How much more a workload may cost at its large size, which is ten times the small one. That allows for deeper trees. */
const GROWTH_MAX = 1.5

/** The costs of all workloads. */
export interface Figures {
  /** The major version of Node. */
  readonly node: number
  /** Workload → its costs per message. */
  readonly workloads: Readonly<Record<string, Counts>>
}

export interface Row {
  readonly workload: string
  readonly unit: string
  readonly now: number
  /** Undefined: the baseline does not have this figure, or has it for another version of Node. */
  readonly before: number | undefined
  /** `unknown`: the figure is missing from the baseline. */
  readonly verdict: 'same' | 'more' | 'less' | 'unknown' | 'other node'
}

export function compare(baseline: Figures, now: Figures): Row[] {
  return Object.entries(now.workloads).flatMap(([workload, counts]) =>
    Object.entries(counts).map(([unit, count]): Row => {
      const row = { workload, unit, now: count }
      if (baseline.node !== now.node && unitsOfNode.includes(unit))
        return { ...row, before: undefined, verdict: 'other node' }
      const before = baseline.workloads[workload]?.[unit]
      return { ...row, before, verdict: before === undefined ? 'unknown' : verdictOf(unit, before, count) }
    }),
  )
}

/** Describes each figure that grows with the size of its workload. The baseline has no say in that. */
export function growthIn(now: Figures['workloads'], smallerOf: (workload: string) => string | undefined): string[] {
  return Object.entries(now).flatMap(([workload, counts]) => {
    const smaller = smallerOf(workload)
    return Object.entries(smaller === undefined ? {} : (now[smaller] ?? {}))
      .filter(([unit, count]) => counts[unit]! > GROWTH_MAX * count)
      .map(([unit, count]) => `${workload}: ${counts[unit]} ${unit}, but ${count} at the smaller size`)
  })
}

function verdictOf(unit: string, before: number, now: number): Row['verdict'] {
  const tolerance = unit === MEMORY ? MEMORY_TOLERANCE : TOLERANCE
  if (now > before * (1 + tolerance)) return 'more'
  return now < before * (1 - tolerance) ? 'less' : 'same'
}
