/**
 * The view that the nodes themselves have of their cluster, asked over HTTP. A client's session would need a leader,
 * and this view is needed most when there is none.
 *
 * The picture is never put together from several nodes. It shows the view of one node, the best that there is, and
 * beside it the status that each member gives of itself.
 */
import { MeshError } from '../../../wire/errors.ts'
import type { MemberStatus, NodeStatus } from '../../admin/index.ts'
import { type AdminCaller, fetchAdmin, refusalOf } from './admin-client.ts'

/** A member as the view has it, and the status that it gives of itself; undefined if it did not answer. */
export type MemberView = MemberStatus & { readonly status: NodeStatus | undefined }

export interface Unanswered {
  readonly server: string
  readonly why: string
}

export interface ClusterView {
  readonly seen: NodeStatus
  readonly members: readonly MemberView[]
  /** Servers that were named and gave no status. */
  readonly unanswered: readonly Unanswered[]
}

/** Rejects with MeshError: Validation, Connection (no server answered), or the error of a server when all refused. */
export async function viewCluster(servers: readonly string[], caller: AdminCaller): Promise<ClusterView> {
  const answers = await Promise.all(servers.map((server) => askStatus(server, caller)))
  const heard = new Map<string, NodeStatus>()
  for (const answer of answers) if (!(answer instanceof MeshError)) heard.set(answer.node, answer)
  const unanswered = servers.flatMap((server, i) => {
    const answer = answers[i]
    return answer instanceof MeshError ? [{ server, why: answer.message }] : []
  })
  if (heard.size === 0) throw noneHeard(answers, unanswered)
  await askMembers(heard, caller)
  const seen = [...heard.values()].reduce((best, other) => (isBetter(other, best) ? other : best))
  const members = seen.members.map((member) => ({ ...member, status: heard.get(member.id) }))
  return { seen, members, unanswered }
}

/** Asks the members that the servers know and that were not named. */
async function askMembers(heard: Map<string, NodeStatus>, caller: AdminCaller): Promise<void> {
  const others = new Map<string, string>()
  for (const { id, url } of [...heard.values()].flatMap(({ members }) => members)) {
    // One node may lack an address that another has.
    if (url !== undefined && !heard.has(id)) others.set(id, url)
  }
  const answers = await Promise.all([...others.values()].map((url) => askStatus(url, caller)))
  for (const answer of answers) if (!(answer instanceof MeshError)) heard.set(answer.node, answer)
}

async function askStatus(url: string, caller: AdminCaller): Promise<NodeStatus | MeshError> {
  const answer = await fetchAdmin(url, '/status?stateHash=0', caller)
  if (answer === undefined) return new MeshError('Connection', 'no answer')
  return answer.ok ? (answer.value as NodeStatus) : refusalOf(answer)
}

/**
 * Whether `one` knows more than `other`. A node that names a leader knows more than one that does not. After that the
 * later term decides. In the same term the leader knows more, because it knows how far the others are.
 */
function isBetter(one: NodeStatus, other: NodeStatus): boolean {
  const leads = ({ leader }: NodeStatus) => Number(leader !== undefined)
  const isLeader = ({ role }: NodeStatus) => Number(role === 'leader')
  return (leads(one) - leads(other) || one.term - other.term || isLeader(one) - isLeader(other)) > 0
}

/**
 * The error when no node gave a status. If one of them refused, its code is used, since that says more than a node that
 * is not there.
 */
function noneHeard(answers: readonly (NodeStatus | MeshError)[], unanswered: readonly Unanswered[]): MeshError {
  const refusal = answers.find((answer) => answer instanceof MeshError && answer.code !== 'Connection')
  const all = unanswered.map(({ server, why }) => `${server}: ${why}`).join('; ')
  return new MeshError(refusal instanceof MeshError ? refusal.code : 'Connection', `no node gave a status; ${all}`)
}
