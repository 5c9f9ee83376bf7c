/**
 * Checks whether all replicas, learners included, hold the same state: equal applied index, equal hash, and every
 * message body that the state refers to, since the hash does not cover bodies. Different hashes at one index are a
 * divergence, which is permanent.
 *
 * A body that is still missing at the deadline is not a divergence. The node keeps requesting it from its peers, and
 * the repair time has no guaranteed bound. But such a run has not shown that the node holds its data again.
 */
import { performance } from 'node:perf_hooks'
import type { NodeStatus } from './admin.ts'

const POLL_MS = 100

export type Agreement =
  | { readonly ok: true; readonly index: number; readonly hash: string }
  /** `diverged`: two replicas differ at the same index. If false, the replicas did not agree before the deadline. */
  | { readonly ok: false; readonly diverged: boolean; readonly what: string }

/**
 * `query` returns an entry for each node; undefined if the node did not respond. Polls until the nodes agree or
 * diverge, the deadline has passed, or agreement has become impossible.
 */
export async function agreement(
  query: () => Promise<ReadonlyMap<string, NodeStatus | undefined>>,
  withinMs: number,
  isImpossible: () => boolean = () => false,
): Promise<Agreement> {
  const deadlineMs = performance.now() + withinMs
  for (;;) {
    const found = checkAgreement(await query())
    if (found.ok || found.diverged || isImpossible() || performance.now() >= deadlineMs) return found
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

export function checkAgreement(statuses: ReadonlyMap<string, NodeStatus | undefined>): Agreement {
  const descriptions: string[] = []
  const hashes = new Map<number, Set<string>>()
  let isRecovered = statuses.size > 0
  for (const [id, status] of statuses) {
    if (status?.stateHash === undefined) {
      descriptions.push(`${id} gives no hash`)
      isRecovered = false
      continue
    }
    const isInDoubt = status.doubt !== 0
    const { stateHash, appliedIndex, member, missingBodies } = status
    const lacks = missingBodies === 0 ? '' : `, bodies of ${missingBodies} entries missing`
    descriptions.push(`${id} ${stateHash} at ${appliedIndex}${isInDoubt ? ', in doubt' : ''}${lacks}`)
    // A node that may have lost data does not count as a replica yet.
    if (member === 'none' || isInDoubt || missingBodies !== 0) isRecovered = false
    hashes.getOrInsertComputed(appliedIndex, () => new Set()).add(stateHash)
  }
  const diverged = [...hashes.values()].some(({ size }) => size > 1)
  const [[index, [hash] = []] = []] = hashes
  if (isRecovered && hashes.size === 1 && !diverged && index !== undefined && hash !== undefined) {
    return { ok: true, index, hash }
  }
  return { ok: false, diverged, what: descriptions.join(', ') }
}
