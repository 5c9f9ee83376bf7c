/**
 * Collects the status of a cluster over HTTP. A client session would need a leader, and the status matters most when
 * there is no leader.
 *
 * The nodes' statuses are never merged. The most up-to-date node supplies the status of the cluster and the list of
 * members. Each member supplies its own status, through a given server if it can: the members' own addresses may lead
 * nowhere from here, or to another cluster.
 */
import { pathHint } from '../../../client/connection/connect-diagnosis.ts'
import { MeshError } from '../../../wire/errors.ts'
import { MACHINE_VERSION_MIN } from '../../../wire/machine-version.ts'
import { PREVIOUS_RELEASE } from '../../../wire/release.ts'
import type { MemberStatus, NodeStatus } from '../../admin/index.ts'
import { KNOWS_CLUSTER, LOST_MAJORITY, MEMBERS_WAIT_MS, type MemberStatuses } from '../../base/member-statuses.ts'
import { type AdminAnswer, type AdminCaller, fetchAdmin, rejectionOf } from './admin-client.ts'
import { redial } from './redial.ts'

/**
 * A member of the cluster, as listed by the most up-to-date node. `status` is the member's own report, and is undefined
 * if the member did not answer.
 */
export interface MemberView extends MemberStatus {
  readonly status: NodeStatus | undefined
  /**
   * True if the member is connected, but there was no way to ask it: it or the given server runs the previous release, and
   * its own address does not answer here.
   */
  readonly isUnasked?: true
  /** The alarms of such a member, if a check has asked for them and it has answered. */
  readonly alarms?: readonly string[] | undefined
}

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
  const answers = await Promise.all(servers.map((server) => bestStatusAt(server, servers, caller)))
  const statuses = new Map<string, NodeStatus>()
  for (const answer of answers) if (!(answer instanceof MeshError)) statuses.set(answer.node, answer)
  const unanswered = servers.flatMap((server, i) => {
    const answer = answers[i]
    return answer instanceof MeshError ? [{ server, why: answer.message }] : []
  })
  if (statuses.size === 0) throw noStatusError(answers, unanswered)
  const answering = servers.filter((_, i) => !(answers[i] instanceof MeshError))
  const unasked = await askThrough(answering, servers, statuses, caller)
  await addMemberStatuses(statuses, caller)
  const seen = [...statuses.values()].reduce((best, other) => (isBetter(other, best) ? other : best))
  const members = seen.members.map((member) => {
    const status = statuses.get(member.id)
    return {
      ...member,
      status,
      ...(status === undefined && unasked.includes(member.id) && { isUnasked: true as const }),
    }
  })
  return { seen, members, unanswered }
}

/** Returns an alarm that shows that voters have lost their data, and names a node that still has it. */
export function dataLossOf({ seen, members }: ClusterView): string | undefined {
  const statuses = [seen, ...members.flatMap(({ status }) => status ?? [])]
  const prefix = seen.clusterId === undefined ? KNOWS_CLUSTER : LOST_MAJORITY
  return statuses.flatMap(({ node, alarms }) =>
    alarms.flatMap((alarm) => (alarm.startsWith(prefix) ? `${node}: ${alarm}` : [])),
  )[0]
}

async function bestStatusAt(
  url: string,
  servers: readonly string[],
  caller: AdminCaller,
): Promise<NodeStatus | MeshError> {
  const answers = await redial(
    servers,
    () => fetchStatus(url, caller),
    (answer) => (answer instanceof MeshError ? isRefusal(answer) : answer.leader !== undefined),
  )
  return answers.reduce((best, other) => {
    if (best instanceof MeshError) return other instanceof MeshError && other.code === 'Connection' ? best : other
    return other instanceof MeshError || !isBetter(other, best) ? best : other
  })
}

/** Another node would refuse the request too. A repeated login would only count as another failed one. */
function isRefusal({ code }: MeshError): boolean {
  return code !== 'Connection' && code !== 'NoQuorum'
}

/** Adds the statuses that the servers get from the other members. Returns the connected members that they cannot ask. */
async function askThrough(
  answering: readonly string[],
  servers: readonly string[],
  statuses: Map<string, NodeStatus>,
  caller: AdminCaller,
): Promise<readonly string[]> {
  const listed = [...statuses.values()].flatMap(({ members }) => members)
  const missing = listed.filter(({ id, connected }) => connected && !statuses.has(id)).map(({ id }) => id)
  if (missing.length === 0) return []
  const isFinal = (answer: AdminAnswer | undefined) =>
    answer?.ok
      ? (answer.value as MemberStatuses).statuses.some(({ leader }) => leader !== undefined)
      : answer !== undefined && isRefusal(rejectionOf(answer))
  const ask = (url: string) =>
    redial(servers, () => fetchAdmin(url, '/cluster/status', caller, MEMBERS_WAIT_MS), isFinal)
  const answers = (await Promise.all(answering.map(ask))).flat()
  const collected = answers.flatMap((answer) => (answer?.ok ? [answer.value as MemberStatuses] : []))
  for (const status of collected.flatMap((each) => each.statuses)) statuses.set(status.node, status)
  if (collected.length > 0) return collected.flatMap(({ older }) => older)
  // The previous release does not have the route.
  return answers.some((answer) => answer !== undefined && rejectionOf(answer).code === 'NotFound') ? missing : []
}

async function addMemberStatuses(statuses: Map<string, NodeStatus>, caller: AdminCaller): Promise<void> {
  const others = new Map<string, string>()
  for (const { id, url } of [...statuses.values()].flatMap(({ members }) => members)) {
    // A node may not know every member's URL, so collect the URLs from the statuses of all nodes.
    if (url !== undefined && !statuses.has(id)) others.set(id, url)
  }
  const answers = await Promise.all([...others.values()].map((url) => fetchStatus(url, caller)))
  const clusterIds = [...statuses.values()].flatMap(({ clusterId }) => clusterId ?? [])
  for (const answer of answers) {
    if (answer instanceof MeshError) continue
    const isForeign = answer.clusterId !== undefined && clusterIds.length > 0 && !clusterIds.includes(answer.clusterId)
    if (!isForeign) statuses.set(answer.node, answer)
  }
}

async function fetchStatus(url: string, caller: AdminCaller): Promise<NodeStatus | MeshError> {
  const answer = await fetchAdmin(url, '/status?stateHash=0', caller)
  if (answer === undefined) return new MeshError('Connection', `no answer${pathHint(url)}`)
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
