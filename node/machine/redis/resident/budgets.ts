/** The work and the memory that one run of a transaction may use (ADR 67). All numbers belong to the machine version. */
import type { Attempt } from '../../../../wire/frames/pipeline.ts'
import { BYTES_PER_UNIT, COMMAND_UNITS_MAX } from '../../../redis-keyspace/base/meter.ts'
import { clusterLimit } from '../../base/cluster-limits.ts'
import type { State } from '../../state/state.ts'

const MIB = 1024 * 1024

export interface Budget {
  /** The work of all commands together. It is checked between steps, so the last step may exceed it. */
  readonly totalUnits: number
  /**
   * The work of one step, which is a client's command or a part of a script. Memory is checked only between steps, so
   * this limit also bounds the memory that a step can take.
   */
  readonly stepUnits: number
  /** Where a script begins a new step: nowhere, before each write, or before and after each command. */
  readonly steps: 'none' | 'writes' | 'commands'
  /**
   * The memory of the new values and the replies. The cluster's limits apply only at the commit, and a few short commands
   * such as SETRANGE could fill the heap of every node before that. Lua gets as much again, outside the heap.
   */
  readonly bytes: number
  /** The cost of committing one changed key. */
  readonly rowUnits: number
}

/** The budget of all transactions in machine version 7. Later it is that of reads on a replica, and of reduced attempts. */
export const STANDARD_BUDGET: Budget = {
  totalUnits: 5 * COMMAND_UNITS_MAX,
  stepUnits: COMMAND_UNITS_MAX,
  steps: 'writes',
  bytes: 64 * MIB,
  rowUnits: 150,
}

/** A short attempt ends well within an election timeout. */
const SHORT_UNITS = 5_000_000
/** A long attempt may use this share of the smallest heap, and at most `LONG_BYTES_MAX`. */
const HEAP_SHARE = 1 / 5
const LONG_BYTES_MAX = 1024 * MIB
/** With more work, a step could build a string that exceeds the longest one that V8 allows. */
const STEP_UNITS_MAX = 125_000_000
const LONG_ROW_UNITS = 1_500

export function budgetOf(state: State, attempt: Attempt): Budget {
  if (!state.rules.hasLongAttempts) return STANDARD_BUDGET
  const limit = clusterLimit(state, 'redisScriptUnits')
  if (attempt === 'short') return fixedBudget(Math.min(SHORT_UNITS, limit))
  const budget = attempt === 'long' ? longBudget(state, limit) : STANDARD_BUDGET
  return { ...budget, totalUnits: Math.min(budget.totalUnits, limit), stepUnits: Math.min(budget.stepUnits, limit) }
}

/** A budget in which a whole script is one step. */
export function fixedBudget(units: number): Budget {
  return {
    totalUnits: units,
    stepUnits: units,
    steps: 'none',
    bytes: STANDARD_BUDGET.bytes,
    rowUnits: STANDARD_BUDGET.rowUnits,
  }
}

function longBudget({ boots, memory }: State, totalUnits: number): Budget {
  const heaps = Array.from(boots.values(), ({ heapBytes }) => heapBytes).filter((bytes) => bytes > 0)
  const share = heaps.length === 0 || memory.isRaised ? 0 : MIB * Math.floor((HEAP_SHARE * Math.min(...heaps)) / MIB)
  const bytes = Math.max(STANDARD_BUDGET.bytes, Math.min(LONG_BYTES_MAX, share))
  const stepUnits = Math.max(COMMAND_UNITS_MAX, Math.min(STEP_UNITS_MAX, bytes / BYTES_PER_UNIT))
  return { totalUnits, stepUnits, steps: 'commands', bytes, rowUnits: LONG_ROW_UNITS }
}
