/** What the parts of node/bucket/ share. */
import type { Clock } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'
import type { Machine, NodeCommand } from '../machine/index.ts'
import type { ObjectStore } from './store.ts'

export interface BucketContext {
  readonly clock: Clock
  readonly logger: Logger
  readonly machine: Pick<Machine, 'bucket' | 'timeMs'>
  /** The store of the bucket with this name, by default the cluster's. Throws BucketError if there is none. */
  readonly store: (name?: string) => ObjectStore
  /** Returns letters and digits that no other node or cluster will ever choose. */
  readonly uniqueName: () => string
  /** Sends a command to the leader, once. */
  readonly propose: (command: NodeCommand) => void
  /** Aborted when the node stops. */
  readonly signal: AbortSignal
  readonly onFatal: (error: unknown) => void
}

/** Visits the items in their order, `most` at a time. After a failure it begins no further visit. */
export async function forEachAtOnce<T>(
  items: readonly T[],
  most: number,
  visit: (item: T) => Promise<void>,
): Promise<void> {
  let next = 0
  const work = async () => {
    try {
      while (next < items.length) await visit(items[next++]!)
    } finally {
      next = items.length
    }
  }
  await Promise.all(Array.from({ length: most }, work))
}
