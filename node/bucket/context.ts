/** The dependencies and helper functions that the components of node/bucket/ share. */
import type { Clock } from '../../raft/index.ts'
import { pause } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'
import type { Machine, NodeCommand } from '../machine/index.ts'
import type { ListedObject, ObjectStore } from './store.ts'

const RESEND_MS = 1_000
const POLL_MS = 20

export interface BucketContext {
  readonly clock: Clock
  readonly logger: Logger
  readonly machine: Pick<Machine, 'bucket' | 'timeMs' | 'lastTerms'>
  /** `name` defaults to the cluster's bucket. Throws BucketError if no object store is available for it. */
  readonly store: (name?: string) => ObjectStore
  /** Returns a name of letters and digits that is unique across all nodes and clusters. */
  readonly uniqueName: () => string
  /** Sends a command to the leader. It is not retried. */
  readonly propose: (command: NodeCommand) => void
  readonly signal: AbortSignal
  readonly onFatal: (error: unknown) => void
}

export async function proposeUntil(
  { clock, propose, signal }: BucketContext,
  command: NodeCommand,
  isDone: () => boolean,
  deadlineMs: number,
): Promise<void> {
  for (
    let resendMs = clock.now();
    !signal.aborted && clock.now() < deadlineMs && !isDone();
    await pause(clock, POLL_MS, signal)
  ) {
    if (clock.now() < resendMs) continue
    resendMs = clock.now() + RESEND_MS
    propose(command)
  }
}

/** Only for prefixes that few objects have. */
export async function listAll(
  { signal, store }: BucketContext,
  bucket: string,
  prefix: string,
): Promise<ListedObject[]> {
  const objects: ListedObject[] = []
  for await (const page of store(bucket).list(prefix, signal)) objects.push(...page)
  return objects.filter(({ key }) => key.startsWith(prefix))
}

/** Runs at most `most` calls at once, in the order of the items. After a failure, no further call is started. */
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
