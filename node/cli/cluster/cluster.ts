/**
 * `meshmq cluster status`, and the commands that change the cluster (membership.ts). It shows the members, and the
 * status that each member gives of itself where it can be reached. A dead member is a row, not an error. A cluster
 * without a leader is shown too, but then the command fails.
 */
import type { Command } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import type { MemberStatus, NodeStatus } from '../../admin/index.ts'
import { type ClusterView, type MemberView, viewCluster } from '../connect/cluster-view.ts'
import { addSessionOptions, callerOf, type SessionOptions, serversOf, withAdvice } from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'
import { addClusterChanges } from './membership.ts'

interface ClusterCommandOptions extends SessionOptions {
  readonly json?: boolean
}

export function addClusterCommands(program: Command): void {
  const cluster = program.command('cluster').description('look at the cluster, change its members')
  const status = cluster
    .command('status')
    .description('show members, leader, log and checkpoints')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      example(
        'meshmq cluster status',
        'LAG counts log entries; FIRST and CHECKPOINT are log indexes. Without a leader the exit code is 1.',
      ),
    )
  addSessionOptions(status).action(showStatus)
  addClusterChanges(cluster)
  cluster.addHelpText(
    'after',
    `
Examples:
  $ meshmq cluster status
  $ meshmq cluster add n4 --promote
  $ meshmq cluster remove n2
  $ meshmq cluster status --json | jq .leader`,
  )
}

async function showStatus(options: ClusterCommandOptions): Promise<void> {
  const view = await viewCluster(serversOf(options), await callerOf(options)).catch((error: unknown) => {
    throw withAdvice(error, options)
  })
  const { seen, members, unanswered } = view
  if (options.json) await printJson({ ...seen, members, unanswered })
  else await printStatus(view)
  // The view is printed before the error, because it shows why there is no leader.
  if (seen.leader === undefined) {
    throw new MeshError('NoQuorum', `no leader is known: ${whatItTakes(view)}`, { outcome: 'not-applied' })
  }
}

/**
 * What the cluster needs to have a leader. A new cluster needs all of its members, and they must agree on who they are.
 * After that a majority is enough.
 */
function whatItTakes({ seen, members }: ClusterView): string {
  if (seen.clusterId !== undefined) return 'nothing is confirmed until a majority elects one'
  const all = idsOf(members)
  const reasons = [`the cluster is not founded yet: that needs all of ${all}`]
  for (const { id, status } of members) {
    if (status === undefined) reasons.push(`${id} does not answer`)
    else if (idsOf(status.members) !== all)
      reasons.push(`${id} was started with another list: ${idsOf(status.members)}`)
  }
  return reasons.join('; ')
}

function idsOf(members: readonly MemberStatus[]): string {
  return members
    .map(({ id }) => id)
    .toSorted()
    .join(', ')
}

const heads = [
  'NODE',
  'STATE',
  'ROLE',
  'TERM',
  'LAG',
  'APPLIED',
  'COMMITTED',
  'FIRST',
  'CHECKPOINT',
  'SESSIONS',
  'VERSION',
  'URL',
]

async function printStatus({ seen, members, unanswered }: ClusterView): Promise<void> {
  const leader = seen.leader === undefined ? 'no leader' : `leader ${seen.leader}`
  await printLine(
    `cluster ${seen.clusterName} (${seen.clusterId ?? 'not founded yet'}), ${leader}, term ${seen.term}\n`,
  )
  // Only the leader knows what a follower lacks.
  const leads = members.find(({ status }) => status?.role === 'leader')?.status
  const rows = members.map((member) => {
    const known = leads?.members.find(({ id }) => id === member.id) ?? member
    const { term = '-' } = member.status ?? {}
    const place = [member.id, stateOf(member), roleOf(known, member.status), term, lagOf(known, leads)]
    return [...place, ...logOf(member), member.url ?? '-']
  })
  await printTable(heads, rows)
  const upgrade = upgradeOf(seen)
  if (upgrade !== undefined) await printLine(`\n${upgrade}`)
  const strangers = unanswered.filter(({ server }) => !members.some(({ url }) => url === server))
  if (strangers.length > 0) await printLine('')
  for (const { server, why } of strangers) await printLine(`${server}: ${why}`)
}

/**
 * A line about rules of a new release that the cluster does not use yet. A node of an earlier release does not report
 * them. A new cluster goes over to them by itself.
 */
function upgradeOf({ clusterId, machine }: Partial<NodeStatus>): string | undefined {
  if (clusterId === undefined || machine === undefined || machine.known <= machine.version) return undefined
  const { known, version, waitsFor } = machine
  const next = waitsFor.length > 0 ? waitsFor.join('; ') : `run 'meshmq cluster upgrade' to use it`
  return `machine version ${version}, not yet ${known}: ${next}`
}

function stateOf({ connected, down, status }: MemberView): string {
  if (status !== undefined) return status.installing === undefined ? status.role : 'installing'
  return down ? 'down' : connected ? 'silent' : 'unreachable'
}

function roleOf({ role, progress }: MemberStatus, status: NodeStatus | undefined): string {
  const isInDoubt = (status?.doubt ?? progress?.doubt ?? 0) !== 0
  return isInDoubt ? `${role}, in doubt` : role
}

function lagOf({ id, progress }: MemberStatus, leads: NodeStatus | undefined): string | number {
  return id === leads?.node ? 0 : (progress?.lagEntries ?? '-')
}

function logOf({ status }: MemberView): (string | number)[] {
  if (status === undefined) return ['-', '-', '-', '-', '-', '-']
  const { appliedIndex, commitIndex, firstIndex, checkpointIndex, sessions, version } = status
  return [appliedIndex, commitIndex, firstIndex, checkpointIndex, sessions, version]
}
