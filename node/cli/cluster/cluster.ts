/**
 * `meshmq cluster status`; membership.ts has the other `cluster` commands. It lists the members, each with its own
 * status if it is reachable. A dead member is a row, not an error. A cluster without a leader is shown too, but then
 * the command fails.
 */

import type { Command } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { installText } from '../../../wire/model/management/member-text.ts'
import type { MemberStatus, NodeStatus } from '../../admin/index.ts'
import { type ClusterView, dataLossOf, type MemberView, viewCluster } from '../connect/cluster-view.ts'
import {
  addSessionOptions,
  callerOf,
  type SessionOptions,
  serversOf,
  withAdvice,
  withClient,
} from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'
import { approximateSize } from '../io/size.ts'
import { addClusterChanges } from './membership.ts'

interface ClusterCommandOptions extends SessionOptions {
  readonly json?: boolean
}

export function addClusterCommands(program: Command): void {
  const cluster = program.command('cluster').description('show the cluster, and change its members')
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
  $ meshmq cluster add n4 ws://10.0.0.4:7101 --promote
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
  if (!options.json && seen.leader !== undefined && (seen.memory?.alarm ?? 'none') !== 'none')
    await printMemory(view, options)
  // Fail only after the members' statuses were printed, because they show why there is no leader.
  if (seen.leader === undefined) {
    throw new MeshError('NoQuorum', `no leader is known: ${explainNoLeader(view)}`, { outcome: 'not-applied' })
  }
}

/** During a memory alarm, prints each member's heap usage, and the users whose data takes the most memory. */
async function printMemory({ seen, members }: ClusterView, options: ClusterCommandOptions): Promise<void> {
  await printLine(`\nthe memory alarm is raised by ${seen.memory!.raisedBy.join(', ')}: publishes are refused\n`)
  const heaps = members.flatMap(({ id, status }) => {
    const { liveBytes, limitBytes } = status?.memory ?? {}
    return liveBytes === undefined ? [] : [[id, approximateSize(liveBytes), approximateSize(limitBytes!)]]
  })
  await printTable(['NODE', 'HEAP', 'LIMIT'], heaps)
  const { memory } = await withClient(options, ({ admin }) => admin.problems({ limit: 10 }))
  const shares = (memory?.rows ?? []).map(({ user, bytes, largest, largestBytes }) => [
    user || '-',
    approximateSize(bytes),
    `${largest} (${approximateSize(largestBytes)})`,
  ])
  await printLine('')
  await printTable(['USER', 'ESTIMATE', 'LARGEST'], shares, ['USER', 'LARGEST'])
}

/** To bootstrap, a cluster needs all of its members, with the same member list. After that a majority is enough. */
function explainNoLeader(view: ClusterView): string {
  const { seen, members } = view
  const loss = dataLossOf(view)
  if (loss !== undefined) return loss
  if (seen.clusterId !== undefined) return 'nothing is confirmed until a majority elects one'
  // A single node bootstraps at once, unless it joins.
  if (members.length === 1) return `${seen.node} has not joined a cluster yet: ${seen.alarms.join('; ')}`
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

const headers = [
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

async function printStatus(view: ClusterView): Promise<void> {
  const { seen, members, unanswered } = view
  const leader = seen.leader === undefined ? 'no leader' : `leader ${seen.leader}`
  const id = seen.clusterId ?? (dataLossOf(view) === undefined ? 'not founded yet' : 'its data is on other nodes')
  await printLine(`cluster ${seen.clusterName} (${id}), ${leader}, term ${seen.term}\n`)
  // Only the leader tracks the lag of followers.
  const leaderStatus = members.find(({ status }) => status?.role === 'leader')?.status
  const rows = members.map((member) => {
    const known = leaderStatus?.members.find(({ id }) => id === member.id) ?? member
    const { term = '-' } = member.status ?? {}
    const cells = [member.id, stateOf(member), roleOf(known, member.status), term, lagOf(known, leaderStatus)]
    return [...cells, ...logOf(member), member.url ?? '-']
  })
  await printTable(headers, rows)
  for (const { id, status } of members)
    if (status?.install !== undefined) await printLine(`\n${id} ${installText(status.install, approximateSize)}`)
  if (seen.lastBackupMs !== undefined) await printLine(`\nlast backup: ${new Date(seen.lastBackupMs).toISOString()}`)
  const upgrade = upgradeOf(seen)
  if (upgrade !== undefined) await printLine(`\n${upgrade}`)
  const nonMembers = unanswered.filter(({ server }) => !members.some(({ url }) => url === server))
  if (nonMembers.length > 0) await printLine('')
  for (const { server, why } of nonMembers) await printLine(`${server}: ${why}`)
}

/**
 * Returns a status line if the cluster could upgrade to a newer machine version. Returns undefined before the
 * bootstrap, which chooses the newest version automatically.
 */
function upgradeOf({ clusterId, machine }: NodeStatus): string | undefined {
  if (clusterId === undefined || machine.known <= machine.version) return undefined
  const { known, version, waitsFor } = machine
  const next = waitsFor.length > 0 ? waitsFor.join('; ') : `run 'meshmq cluster upgrade' to use it`
  return `machine version ${version}, not yet ${known}: ${next}`
}

function stateOf({ connected, down, status, isUnasked }: MemberView): string {
  if (status !== undefined) return status.installing === undefined ? status.role : 'installing'
  if (isUnasked) return 'connected'
  return down ? 'down' : connected ? 'silent' : 'unreachable'
}

function roleOf({ role, progress }: MemberStatus, status: NodeStatus | undefined): string {
  const isInDoubt = (status?.doubt ?? progress?.doubt ?? 0) !== 0
  return isInDoubt ? `${role}, in doubt` : role
}

function lagOf({ id, progress }: MemberStatus, leaderStatus: NodeStatus | undefined): string | number {
  return id === leaderStatus?.node ? 0 : (progress?.lagEntries ?? '-')
}

function logOf({ status }: MemberView): (string | number)[] {
  if (status === undefined) return ['-', '-', '-', '-', '-', '-']
  const { appliedIndex, commitIndex, firstIndex, checkpointIndex, sessions, version } = status
  return [appliedIndex, commitIndex, firstIndex, checkpointIndex, sessions, version]
}
