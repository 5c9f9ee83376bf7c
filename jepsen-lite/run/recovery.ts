/**
 * Waits until the cluster has recovered from an episode of faults. A fixed quiet period would be too short on a slow
 * machine, so the history decides: the workload's liveness operation must begin and succeed.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Event } from '../history.ts'
import type { FaultWindow } from './result.ts'

/** The time limit for nodes to start and elect a leader, and for clients to reconnect. */
export const RECOVERY_MS_MAX = 60_000
const POLL_MS = 20

export interface RecoveryOptions {
  /** The history, which grows during the wait. */
  readonly history: readonly Event[]
  readonly operation: string
  readonly timeoutMs: number
  /** Returns the nanoseconds since the run began. */
  readonly now: () => number
}

/** `attempts` counts the operations that began during the wait. */
export type Recovery = { readonly ms: number } | { readonly ms?: undefined; readonly attempts: number }

/** Resolves with the time until the first success, or without a time after the timeout or when `stopped` aborts. */
export async function awaitRecovery(options: RecoveryOptions, stopped: AbortSignal): Promise<Recovery> {
  const { history, operation, timeoutMs, now } = options
  const sinceNs = now()
  // Count only operations that are invoked from now on, since an earlier one may have been committed before the faults.
  const invokers = new Set<Event['process']>()
  let attempts = 0
  let next = history.length
  while (!stopped.aborted && now() - sinceNs < timeoutMs * 1e6) {
    await sleep(POLL_MS)
    for (; next < history.length; next++) {
      const { f, type, process, time } = history[next]!
      if (f !== operation) continue
      if (type === 'ok' && invokers.has(process)) return { ms: Math.round((time - sinceNs) / 1e6) }
      if (type !== 'invoke') continue
      invokers.add(process)
      attempts++
    }
  }
  return { attempts }
}

export interface RecoveryTimes {
  readonly count: number
  readonly medianMs: number
  readonly longestMs: number
  /** The name of the fault before the longest recovery. */
  readonly longestAfter: string
}

/** Summarizes how long the cluster took to recover from faults. Undefined if no recovery was measured. */
export function recoveryTimesOf(faults: readonly FaultWindow[]): RecoveryTimes | undefined {
  const sorted = faults
    .flatMap(({ name, recoveryMs: ms }) => (ms === undefined ? [] : [{ name, ms }]))
    .sort((a, b) => a.ms - b.ms)
  const longest = sorted.at(-1)
  if (longest === undefined) return undefined
  const medianMs = sorted[Math.floor((sorted.length - 1) / 2)]!.ms
  return { count: sorted.length, medianMs, longestMs: longest.ms, longestAfter: longest.name }
}
