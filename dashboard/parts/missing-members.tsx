/** A notice that names the members that this node cannot reach, and explains the consequences. */
import type { NodeStatus } from '../status.ts'

export function MissingMembers({ status }: { readonly status: NodeStatus }) {
  const missing = missingMembers(status).join(', ')
  if (missing === '') return null
  if (status.clusterId === undefined) {
    return (
      <p class="notice bad" role="alert">
        The first start of a cluster needs all members, each with an empty directory. This node does not reach {missing}
        .
      </p>
    )
  }
  const voters = status.members.filter(({ role }) => role === 'voter').length
  return (
    <p class="notice bad" role="alert">
      This node does not reach {missing}. The cluster works while {Math.floor(voters / 2) + 1} of its {voters} voters
      are up and reach each other. Start the missing members again, or repair their network.
    </p>
  )
}

/** Returns the ids of the unreachable members. Before the cluster is bootstrapped, every listed node counts. */
export function missingMembers({ clusterId, members }: NodeStatus): string[] {
  const missing = members.filter(({ connected, role }) => !connected && (role !== 'none' || clusterId === undefined))
  return missing.map(({ id }) => id)
}
