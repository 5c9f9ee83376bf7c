/** Adds the hash of the replicated state to the status, without blocking the node. */
import { systemClock } from '../base/clock.ts'
import type { NodeStatus } from '../base/node-status.ts'
import { runInTimeSlices } from '../base/time-slice.ts'
import type { AdminSource } from './source.ts'

/**
 * Returns a function that resolves with the node's status and the hash of its replicated state. One hash is computed at
 * a time, since each holds a snapshot of the state. The calls that arrive meanwhile share the next hash, so no status
 * is older than its call.
 */
export function hashedStatusOf(source: Pick<AdminSource, 'status' | 'snapshotForHash'>): () => Promise<NodeStatus> {
  let last: Promise<unknown> = Promise.resolve()
  let next: Promise<NodeStatus> | undefined
  const compute = async (): Promise<NodeStatus> => {
    next = undefined
    // No log entry is applied between reading the status and starting the snapshot, so the hash matches `appliedIndex`.
    const status = source.status()
    return { ...status, stateHash: await runInTimeSlices(systemClock, await source.snapshotForHash()) }
  }
  return () => {
    next ??= last.then(compute, compute)
    last = next
    return next
  }
}
