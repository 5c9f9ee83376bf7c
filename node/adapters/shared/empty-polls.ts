/** Answers the poll of an empty queue from the replica, so that it needs no log entry. */
import type { AdapterHost } from './adapter.ts'
import type { SessionView } from './session-view.ts'

/**
 * Whether the replica shows that a poll would get nothing and change nothing. False if the cluster may refuse the poll:
 * for an exclusive queue, and for a user who may not read the queue.
 */
export function looksEmpty(view: SessionView, queue: string): boolean {
  const info = view.queueInfo(queue)
  return info?.ready === 0 && !info.exclusive && view.isEmpty(queue) === true && view.needsRenewal(queue) === false
}

/** Like `looksEmpty`, but first waits until this node has applied all committed entries. Rejects with NoQuorum. */
export async function isStillEmpty(
  cluster: AdapterHost['cluster'],
  view: SessionView,
  queue: string,
): Promise<boolean> {
  await cluster.catchUp()
  return looksEmpty(view, queue)
}
