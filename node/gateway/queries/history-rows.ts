/** Code that the rate history of the cluster shares with the rate histories of single queues. */
import type { HistoryRow } from '../../../wire/frames/queries.ts'

/** The interval at which the message counters are sampled for the rate histories, in milliseconds. */
export const SAMPLE_MS = 5_000
export const HISTORY_MS = 15 * 60_000

export type Counters = Pick<HistoryRow, 'published' | 'delivered' | 'settled' | 'deadLettered'>

export type Depths = Pick<HistoryRow, 'ready' | 'deadLetters' | 'unsettled' | 'delayed' | 'blocked'>

export function noDepths(): Record<keyof Depths, number> {
  return { ready: 0, deadLetters: 0, unsettled: 0, delayed: 0, blocked: 0 }
}

export function addDepths(sum: Record<keyof Depths, number>, queue: Required<Depths>): void {
  sum.ready += queue.ready
  sum.deadLetters += queue.deadLetters
  sum.unsettled += queue.unsettled
  sum.delayed += queue.delayed
  sum.blocked += queue.blocked
}

export function depthsOf({ ready, deadLetters, unsettled, delayed, blocked }: Required<Depths>): Depths {
  return { ready, unsettled, delayed, ...(blocked > 0 && { blocked }), ...(deadLetters > 0 && { deadLetters }) }
}

export function keepRow(rows: HistoryRow[], row: HistoryRow): void {
  rows.push(row)
  if (rows.length > HISTORY_MS / SAMPLE_MS) rows.shift()
}

export function ratesBetween(before: Counters, after: Counters, ms: number): Counters {
  const seconds = ms / 1000
  return {
    published: perSecond(after.published - before.published, seconds),
    delivered: perSecond(after.delivered - before.delivered, seconds),
    settled: perSecond(after.settled - before.settled, seconds),
    deadLettered: perSecond(after.deadLettered - before.deadLettered, seconds),
  }
}

/** `count` can be negative when a queue was deleted and declared again, which resets its counters. */
export function perSecond(count: number, seconds: number): number {
  return seconds > 0 ? Math.max(0, Math.round((10 * count) / seconds) / 10) : 0
}
