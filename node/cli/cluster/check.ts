/**
 * `meshmq check`: one line and an exit code for scripts and monitoring systems, in the format of Nagios plugins:
 *
 *     0 ok   1 warning   2 critical   3 unknown: the check itself failed
 *
 * The line ends with performance data after a `|`, which such systems graph.
 */

import { type Command, InvalidArgumentError } from 'commander'
import type { Client, QueueRow } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { quorumText } from '../../../wire/model/management/member-text.ts'
import { failingScriptText } from '../../../wire/model/management/problems.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import type { NodeStatus } from '../../admin/index.ts'
import { type ClusterView, dataLossOf, type MemberView, viewCluster } from '../connect/cluster-view.ts'
import {
  addSessionOptions,
  callerOf,
  Interruption,
  type SessionOptions,
  serversOf,
  withClient,
} from '../connect/connect.ts'
import { durationIn, SECOND_MS } from '../io/duration.ts'
import { codeOf, explain } from '../io/format-error.ts'
import { example, printLine } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { oneLine } from '../io/terminal-text.ts'

const states = ['OK', 'WARNING', 'CRITICAL', 'UNKNOWN'] as const
type State = 0 | 1 | 2 | 3
export const UNKNOWN = 3

interface CheckResult {
  readonly state: State
  readonly text: string
  /** Performance data: name → the value, then its warning and critical thresholds. */
  readonly perfData?: Readonly<Record<string, readonly (number | string)[]>>
}

interface Thresholds extends SessionOptions {
  readonly warning: number
  readonly critical: number
  readonly missingOk?: boolean
}

/** `check lag` skips this queue unless it is named: dead letters stay until an operator handles them. */
const SKIPPED_QUEUE = DEAD_LETTERS
const PAGE = 500
/** A delivery within this many milliseconds shows that the queue has a worker, even if no consumer is listed. */
const RECENT_DELIVERY_MS = 60_000
const MISSING_OK_HELP = 'report OK if the queue does not exist, as is normal for a drained Redis list'

export function addCheckCommands(program: Command): void {
  const check = program.command('check').description('check the cluster for scripts: one line, and an exit code')
  const health = check.command('health').description('check that all members are ready, and that none has a warning')
  health.addHelpText('after', example('meshmq check health'))
  addSessionOptions(health).action((options: SessionOptions) => report(() => checkHealth(options)))
  const quorum = check
    .command('quorum')
    .description('check that the cluster keeps its quorum if one more member fails')
    .option(
      '--spare <n>',
      'warn if fewer than this many further members may fail (default: 1, or 0 for a single node)',
      parseInteger(0),
    )
    .addHelpText('after', example('meshmq check quorum', 'Without a majority the state is critical.'))
  addSessionOptions(quorum).action((options: SessionOptions & { spare?: number }) => report(() => checkQuorum(options)))
  const queue = check
    .command('queue')
    .description('check the numbers of ready messages and of consumers of a queue')
    .argument('<name>', 'name of the queue')
    .option('--consumers <n>', 'critical with fewer consumers than this', parseInteger(0), 0)
    .option('--missing-ok', MISSING_OK_HELP)
  addThresholds(queue, '<n>', 'this many ready messages', (text) => parseThreshold(text), 10_000, 100_000)
  queue.addHelpText('after', example('meshmq check queue billing --warning 500 --critical 5000 --consumers 1'))
  addSessionOptions(queue).action((name: string, options: Thresholds & { consumers: number }) =>
    report(() => checkQueue(name, options).catch(ifMissing(options, 'ready', 0))),
  )
  const lag = check
    .command('lag')
    .description('check the age of the oldest ready message')
    .argument('[queue]', `name of the queue or consumer group (default: all except ${SKIPPED_QUEUE})`)
    .option('--missing-ok', MISSING_OK_HELP)
  addThresholds(lag, '<duration>', 'this age (seconds, or such as 5m)', parseAge, 1_800, 3_600)
  lag.addHelpText('after', example('meshmq check lag billing --warning 1m --critical 10m'))
  addSessionOptions(lag).action((name: string | undefined, options: Thresholds) =>
    report(() => checkLag(name, options).catch(ifMissing(options, 'age', '0s'))),
  )
  check.addHelpText(
    'after',
    `
Examples:
  $ meshmq check health || page-on-call
  $ meshmq check lag --warning 60

Exit codes are those of Nagios: 0 ok, 1 warning, 2 critical, 3 unknown.`,
  )
}

function addThresholds(
  command: Command,
  value: string,
  what: string,
  parse: (text: string) => number,
  warning: number,
  critical: number,
): void {
  command.option(`-w, --warning ${value}`, `warning at ${what} or more`, parse, warning)
  command.option(`-c, --critical ${value}`, `critical at ${what} or more`, parse, critical)
}

/** Parses an age on the command line, and returns it in seconds. */
function parseAge(text: string): number {
  const ms = durationIn(text)
  return ms === undefined ? parseThreshold(text, 'a duration such as 5m, or seconds') : ms / SECOND_MS
}

function parseThreshold(text: string, what = 'a number'): number {
  const value = Number(text)
  if (text.trim() !== '' && value >= 0) return value
  throw new InvalidArgumentError(`It must be ${what}, and not below 0.`)
}

/** A check that throws is UNKNOWN, since its failure says nothing about the state of the cluster. */
async function report(check: () => Promise<CheckResult>): Promise<void> {
  const result = await check().catch((error: unknown): CheckResult => {
    if (error instanceof Interruption) throw error
    return { state: UNKNOWN, text: `${codeOf(error)}: ${oneLine(explain(error))}` }
  })
  const perfData = Object.entries(result.perfData ?? {}).map(([name, values]) => `${name}=${values.join(';')}`)
  process.exitCode = result.state
  await printLine(`${states[result.state]}: ${result.text}${perfData.length > 0 ? ` | ${perfData.join(' ')}` : ''}`)
}

/** Returns a handler for NotFound. With `--missing-ok` it reports `zero` as the metric, so that its graph has no gap. */
function ifMissing({ missingOk, warning, critical }: Thresholds, metric: string, zero: number | string) {
  return (error: unknown): CheckResult => {
    if (!(error instanceof MeshError) || error.code !== 'NotFound') throw error
    if (missingOk) return { state: 0, text: error.message, perfData: { [metric]: [zero, warning, critical] } }
    throw new MeshError(
      'NotFound',
      `${error.message}; if it is a Redis list, which exists only with elements, use --missing-ok`,
    )
  }
}

/** Returns a critical check result if no node answers. */
async function viewOf(options: SessionOptions): Promise<ClusterView | CheckResult> {
  try {
    return await withAlarmsOfUnasked(await viewCluster(serversOf(options), await callerOf(options)), options)
  } catch (error) {
    if (!(error instanceof MeshError) || error.code !== 'Connection') throw error
    return { state: 2, text: error.message }
  }
}

/** The previous release gives other members no status, but its alarms. A client can ask for those. */
async function withAlarmsOfUnasked(view: ClusterView, options: SessionOptions): Promise<ClusterView> {
  if (view.seen.leader === undefined || !view.members.some(({ isUnasked }) => isUnasked)) return view
  const nodes = await withClient(options, ({ admin }) => admin.nodes())
  const members = view.members.map((member) =>
    member.isUnasked ? { ...member, alarms: nodes.find(({ node }) => node === member.id)?.alarms } : member,
  )
  return { ...view, members }
}

async function checkHealth(options: SessionOptions): Promise<CheckResult> {
  const view = await viewOf(options)
  if ('state' in view) return view
  const { seen, members } = view
  if (seen.leader === undefined) {
    const causes = members.flatMap(({ id, status }) => (status === undefined ? [] : alarmsOf(id, status)))
    return { state: 2, text: ['the cluster has no leader', ...causes].join(', ') }
  }
  const problems = members.flatMap(({ id, role, status, alarms }) => {
    if (role === 'none') return []
    if (status === undefined) return alarms === undefined ? [`${id} does not answer`] : alarmsOf(id, { alarms })
    return [...problemsOf(status).map((problem) => `${id} ${problem}`), ...alarmsOf(id, status)]
  })
  const leading = members.find(({ status }) => status?.role === 'leader')?.status
  for (const script of leading?.failingScripts ?? []) problems.push(failingScriptText(script).replaceAll('|', ' '))
  const isFull = members.some(
    ({ status }) => status?.role === 'leader' && (status.diskFull || (status.memory?.alarm ?? 'none') !== 'none'),
  )
  const perfData = {
    members: [members.length],
    silent: [members.filter(({ status, alarms }) => !status && !alarms).length],
  }
  if (problems.length === 0) return { state: 0, text: `${seen.leader} leads, and every member serves`, perfData }
  return { state: isFull ? 2 : 1, text: problems.join(', '), perfData }
}

/** A `|` is removed, since Nagios would read the rest as metrics. */
function alarmsOf(id: string, { alarms }: Pick<NodeStatus, 'alarms'>): string[] {
  return alarms.map((alarm) => `${id}: ${alarm.replace(/[|\n]/g, ' ')}`)
}

function problemsOf({ diskFull, doubt, installing, leader, missingBodies }: NodeStatus): string[] {
  return [
    ...(diskFull ? ['has a full disk'] : []),
    ...(doubt === 0 ? [] : ['is in doubt']),
    ...(installing === undefined ? [] : ['is installing a checkpoint']),
    ...(leader === undefined ? ['knows no leader'] : []),
    ...(missingBodies === 0 ? [] : [`lacks messages of ${counted(missingBodies, 'log entry', 'log entries')}`]),
  ]
}

async function checkQuorum(options: SessionOptions & { readonly spare?: number }): Promise<CheckResult> {
  const view = await viewOf(options)
  return 'state' in view ? view : quorumOf(view, options.spare)
}

export function quorumOf(view: ClusterView, wantedSpare?: number): CheckResult {
  const voters = view.members.filter(({ role }) => role === 'voter')
  const running = voters.filter(countsForQuorum).length
  const majority = Math.floor(voters.length / 2) + 1
  const spare = running - majority
  // A single node is no cluster that has lost its redundancy.
  const wanted = wantedSpare ?? Number(view.members.filter(({ role }) => role !== 'none').length > 1)
  const perfData = { voters: [running, '', majority] }
  const text = `${running} of ${counted(voters.length, 'voter runs', 'voters run')}`
  if (view.seen.leader === undefined || spare < 0) {
    const loss = dataLossOf(view)
    return { state: 2, text: `${text}, and no leader can be relied on${loss ? `; ${loss}` : ''}`, perfData }
  }
  return { state: spare < wanted ? 1 : 0, text: quorumText(voters.length, spare), perfData }
}

/**
 * A node that has a voter's id but an empty directory does not count. Nor does a voter that is installing a checkpoint,
 * since it stores no new entries meanwhile.
 */
function countsForQuorum({ status, alarms, progress }: MemberView): boolean {
  if (alarms !== undefined) return !alarms.some((alarm) => alarm.startsWith('in doubt')) && progress?.mode !== 'install'
  return status?.member === 'voter' && status.doubt === 0 && status.installing === undefined
}

async function checkQueue(name: string, options: Thresholds & { readonly consumers: number }): Promise<CheckResult> {
  const { ready, consumers, paused } = await withClient(options, async (client) => {
    const stats = await client.queue(name).stats()
    if (stats.consumers >= options.consumers) return stats
    return { ...stats, consumers: await countWorkers(client, name, stats.consumers) }
  })
  const hasTooFewConsumers = consumers < options.consumers
  const state = hasTooFewConsumers ? 2 : Math.max(stateOf(ready, options), Number(paused))
  const text = `${counted(ready, 'message waits', 'messages wait')} in '${name}', which has ${counted(consumers, 'consumer')}${paused ? ' and is paused' : ''}`
  const { warning, critical } = options
  return { state: state as State, text, perfData: { ready: [ready, warning, critical], consumers: [consumers] } }
}

/**
 * Counts a queue's consumers, SQS receives and blocked Redis pops. If there are none, a recent delivery counts as one
 * worker, since a worker that is busy with a popped message is not listed.
 */
async function countWorkers(client: Client, queue: string, consumers: number): Promise<number> {
  const receives = (await client.queue(queue).consumers()).filter((each) => each.isReceive)
  if (consumers + receives.length > 0) return consumers + receives.length
  const history = await client.admin.history({ queue })
  const sinceMs = (history.at(-1)?.at.getTime() ?? 0) - RECENT_DELIVERY_MS
  return Number(history.some(({ at, delivered }) => at.getTime() > sinceMs && delivered > 0))
}

interface Lag extends Pick<QueueRow, 'queue' | 'oldestAgeMs'> {
  /** Set for a Kafka group with messages in partitions without a commit. */
  readonly isUnknown?: boolean
  readonly hasNoCommit?: boolean
}

/** Returns the queue or consumer group that has the longest-waiting message. */
async function furthestBehind(client: Client, name: string | undefined): Promise<Lag | undefined> {
  const queue = await (name === undefined ? oldest(client) : queueNamed(client, name))
  const lags: Lag[] = queue === undefined ? [] : [queue]
  for (const { stream, group, oldestMs, uncommitted, offsets } of await client.admin.consumerGroups()) {
    if (name !== undefined && name !== group && name !== `${stream}.${group}`) continue
    const age = oldestMs !== undefined && { oldestAgeMs: Math.max(0, Date.now() - oldestMs) }
    lags.push({ queue: group, ...age, isUnknown: uncommitted !== undefined, hasNoCommit: offsets.length === 0 })
  }
  if (name !== undefined && lags.length === 0) throw new MeshError('NotFound', `there is no queue '${name}'`)
  const rank = ({ oldestAgeMs, isUnknown }: Lag) => oldestAgeMs ?? (isUnknown ? -1 : -2)
  return lags.sort((a, b) => rank(b) - rank(a))[0]
}

async function checkLag(name: string | undefined, options: Thresholds): Promise<CheckResult> {
  const row = await withClient(options, (client) => furthestBehind(client, name))
  const seconds = Math.floor((row?.oldestAgeMs ?? 0) / 1_000)
  const { warning, critical } = options
  const perfData = { age: [`${seconds}s`, warning, critical] }
  const queueName = name ?? row?.queue
  if (row?.isUnknown && row.oldestAgeMs === undefined) {
    // A healthy group that starts at the end never commits in an idle partition, so that alone raises no alarm.
    const state = name !== undefined && row.hasNoCommit && !options.missingOk ? UNKNOWN : 0
    const text = `no message is known to wait, but the group '${row.queue}' has partitions without a commit`
    return { state, text, perfData: { age: ['U', warning, critical] } }
  }
  if (row?.oldestAgeMs === undefined)
    return { state: 0, text: `no message waits${name ? ` in '${name}'` : ''}`, perfData }
  return { state: stateOf(seconds, options), text: `a message has waited in '${queueName}' for ${seconds} s`, perfData }
}

function stateOf(value: number, { warning, critical }: Thresholds): State {
  return value >= critical ? 2 : value >= warning ? 1 : 0
}

async function oldest(client: Client): Promise<QueueRow | undefined> {
  const { queues } = await client.admin.queuePage({ sort: 'age', descending: true, limit: 2 })
  return queues.find(({ queue }) => queue !== SKIPPED_QUEUE)
}

/** The node searches by substring, so this pages through the results for the exact name. */
async function queueNamed(client: Client, name: string): Promise<QueueRow | undefined> {
  for (let offset = 0; ; offset += PAGE) {
    const { total, queues } = await client.admin.queuePage({ search: name, offset, limit: PAGE })
    const row = queues.find(({ queue }) => queue === name)
    if (row !== undefined || offset + PAGE >= total) return row
  }
}
