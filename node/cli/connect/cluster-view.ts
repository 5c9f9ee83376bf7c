/**
 * Collects the status of a cluster over HTTP. A client session would need a leader, and the status matters most when
 * there is no leader.
 *
 * The nodes' statuses are never merged. The most up-to-date node supplies the status of the cluster and the list of
 * members. Each member supplies its own status.
 */
import { MeshError } from '../../../wire/errors.ts'
import { MACHINE_VERSION_MIN } from '../../../wire/machine-version.ts'
import { PREVIOUS_RELEASE } from '../../../wire/release.ts'
import type { MemberStatus, NodeStatus } from '../../admin/index.ts'
import { type AdminCaller, fetchAdmin, rejectionOf } from './admin-client.ts'

/**
 * A member of the cluster, as listed by the most up-to-date node. `status` is the member's own report, and is undefined
 * if the member did not answer.
 */
export type MemberView = MemberStatus & { readonly status: NodeStatus | undefined }

export interface Unanswered {
  readonly server: string
  readonly why: string
}

export interface ClusterView {
  readonly seen: NodeStatus
  readonly members: readonly MemberView[]
  /** The given servers that returned no status. */
  readonly unanswered: readonly Unanswered[]
}

/**
 * Collects the statuses of the servers and of the members that they list. Rejects with MeshError: Validation,
 * Connection if no server answered, or the error of a server if all refused.
 */
export async function viewCluster(servers: readonly string[], caller: AdminCaller): Promise<ClusterView> {
  const answers = await Promise.all(servers.map((server) => fetchStatus(server, caller)))
  const statuses = new Map<string, NodeStatus>()
  for (const answer of answers) if (!(answer instanceof MeshError)) statuses.set(answer.node, answer)
  const unanswered = servers.flatMap((server, i) => {
    const answer = answers[i]
    return answer instanceof MeshError ? [{ server, why: answer.message }] : []
  })
  if (statuses.size === 0) throw noStatusError(answers, unanswered)
  await addMemberStatuses(statuses, caller)
  const seen = [...statuses.values()].reduce((best, other) => (isBetter(other, best) ? other : best))
  const members = seen.members.map((member) => ({ ...member, status: statuses.get(member.id) }))
  return { seen, members, unanswered }
}

async function addMemberStatuses(statuses: Map<string, NodeStatus>, caller: AdminCaller): Promise<void> {
  const others = new Map<string, string>()
  for (const { id, url } of [...statuses.values()].flatMap(({ members }) => members)) {
    // A node may not know every member's URL, so collect the URLs from the statuses of all nodes.
    if (url !== undefined && !statuses.has(id)) others.set(id, url)
  }
  const answers = await Promise.all([...others.values()].map((url) => fetchStatus(url, caller)))
  for (const answer of answers) if (!(answer instanceof MeshError)) statuses.set(answer.node, answer)
}

async function fetchStatus(url: string, caller: AdminCaller): Promise<NodeStatus | MeshError> {
  const answer = await fetchAdmin(url, '/status?stateHash=0', caller)
  if (answer === undefined) return new MeshError('Connection', 'no answer')
  if (!answer.ok) return rejectionOf(answer)
  const status = answer.value as NodeStatus
  if (status.machine?.known >= MACHINE_VERSION_MIN) return status
  const message = `the node is older than ${PREVIOUS_RELEASE}: upgrade it, or use the CLI of its release`
  return new MeshError('UnsupportedVersion', message)
}

/** Within one term the leader's own status wins, since it has the progress of the followers. */
function isBetter(one: NodeStatus, other: NodeStatus): boolean {
  const leads = ({ leader }: NodeStatus) => Number(leader !== undefined)
  const isLeader = ({ role }: NodeStatus) => Number(role === 'leader')
  return (leads(one) - leads(other) || one.term - other.term || isLeader(one) - isLeader(other)) > 0
}

/** The code of a rejection, such as Unauthorized, takes precedence over Connection, since it is more specific. */
function noStatusError(answers: readonly (NodeStatus | MeshError)[], unanswered: readonly Unanswered[]): MeshError {
  const rejection = answers.find((answer) => answer instanceof MeshError && answer.code !== 'Connection')
  const all = unanswered.map(({ server, why }) => `${server}: ${why}`).join('; ')
  return new MeshError(rejection instanceof MeshError ? rejection.code : 'Connection', `no node gave a status; ${all}`)
}
