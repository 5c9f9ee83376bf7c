/**
 * Selects the rows of the history around an anomaly: enough to understand it, and few enough to read.
 */
import type { Event } from '../history.ts'
import type { Anomaly } from '../workload.ts'

export interface ContextRow {
  readonly event: Event
  /** Whether the event is evidence of the anomaly, or belongs to the same operation as such an event. */
  readonly marked: boolean
}

/** A run of consecutive history events that the report shows around an anomaly. */
export interface ContextPart {
  /** The number of events left out before this part. */
  readonly skipped: number
  readonly rows: readonly ContextRow[]
}

export interface Context {
  readonly parts: readonly ContextPart[]
  /** The number of events of the anomaly that were left out for lack of space. */
  readonly omitted: number
}

/** The number of rows shown before and after each marked event. */
const AROUND = 4

/**
 * The context of at most `most` events that show the anomaly. `pairs` maps the index of an invocation to that of its
 * completion, and back.
 */
export function contextOf(
  history: readonly Event[],
  anomaly: Anomaly,
  pairs: ReadonlyMap<number, number>,
  most: number,
): Context {
  const known = [...new Set(anomaly.events)].filter((index) => history[index] !== undefined)
  const marked = new Set<number>()
  for (const index of known.slice(0, most)) {
    marked.add(index)
    const other = pairs.get(index)
    if (other !== undefined) marked.add(other)
  }
  const shown = new Set<number>()
  for (const index of marked) {
    for (let near = index - AROUND; near <= index + AROUND; near++) if (history[near] !== undefined) shown.add(near)
  }
  const parts: { skipped: number; rows: ContextRow[] }[] = []
  let last = -1
  for (const index of [...shown].sort((a, b) => a - b)) {
    if (parts.length === 0 || index !== last + 1) parts.push({ skipped: index - last - 1, rows: [] })
    parts.at(-1)!.rows.push({ event: history[index]!, marked: marked.has(index) })
    last = index
  }
  return { parts, omitted: Math.max(0, known.length - most) }
}
