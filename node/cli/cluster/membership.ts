/**
 * `meshmq cluster add|promote|remove|upgrade|transfer-leader`: sends a change to the leader, and waits until the change
 * is committed.
 */

import { type Command, Option } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { MACHINE_VERSION_MIN } from '../../../wire/machine-version.ts'
import { type AdminCaller, fetchAdmin, postAdmin, rejectionOf } from '../connect/admin-client.ts'
import { viewCluster } from '../connect/cluster-view.ts'
import { addSessionOptions, callerOf, type SessionOptions, serversOf, withAdvice } from '../connect/connect.ts'
import { redial } from '../connect/redial.ts'
import { parseDuration, SECOND_MS } from '../io/duration.ts'
import { example, printJson, printLine } from '../io/output.ts'

interface ChangeOptions extends SessionOptions {
  readonly json?: boolean
  /** How long to wait for the change to be committed, in milliseconds. */
  readonly timeout: number
}

interface Members {
  readonly voters: readonly string[]
  readonly learners: readonly string[]
  readonly leader?: string
}

const TIMEOUT_MS_DEFAULT = 30 * SECOND_MS
const TIMEOUT_MS_MAX = 3_600 * SECOND_MS

/** The maximum number of redirects that are followed on the way to the leader, which may change meanwhile. */
const HOPS_MAX = 5

/** Backoff between two rounds over the servers while no node knows a leader, milliseconds. */
const BACKOFF_MS = 200

/** How long after the deadline of a membership change the CLI still waits for the node's response, milliseconds. */
const RESPONSE_MARGIN_MS = 2_000

export function addClusterChanges(cluster: Command): void {
  const add = cluster
    .command('add')
    .description('add a node as a learner, which replicates the log but does not vote')
    .argument('<id>', 'name of the node')
    .argument('[url]', "where the members reach it (default: as in the leader's --cluster)")
    .option('--promote', 'make it a voter as soon as it has caught up')
    .addHelpText('after', example('meshmq cluster add n4 ws://10.0.0.4:7101 --promote --timeout 10m', aboutAdd))
  addChangeOptions(add).action(
    (id: string, url: string | undefined, options: ChangeOptions & { readonly promote?: boolean }) =>
      change('add', { id, url, promote: options.promote === true }, options),
  )
  const promote = cluster
    .command('promote')
    .description('make a learner a voter, as soon as it has caught up')
    .argument('<id>', 'name of the learner')
    .addHelpText('after', example('meshmq cluster promote n4'))
  addChangeOptions(promote).action((id: string, options: ChangeOptions) => change('promote', { id }, options))
  const remove = cluster
    .command('remove')
    .description('remove a node from the cluster, alive or dead')
    .argument('<id>', 'name of the node')
    .option('--accept-loss', 'remove it even if it may have the only copy of pages of a stream')
    .addHelpText('after', example('meshmq cluster remove n2', 'Stop the node afterwards: it is no longer a member.'))
  addChangeOptions(remove).action((id: string, options: ChangeOptions & { readonly acceptLoss?: boolean }) =>
    change('remove', { id, ...(options.acceptLoss && { acceptLoss: true }) }, options),
  )
  const upgrade = cluster
    .command('upgrade')
    .description('use the features of the newest release, once all nodes run it')
    .addHelpText('after', example('meshmq cluster upgrade', aboutUpgrade))
  addChangeOptions(upgrade).action((options: ChangeOptions) => change('upgrade', {}, options))
  const transfer = cluster
    .command('transfer-leader')
    .description('transfer leadership to another voter')
    .argument('[id]', 'name of that voter (default: the most up-to-date one)')
    .addHelpText('after', example('meshmq cluster transfer-leader n3'))
  addChangeOptions(transfer).action((id: string | undefined, options: ChangeOptions) =>
    change('transfer', id ? { to: id } : {}, options),
  )
}

const aboutAdd = `Start the node with its own data directory. No other node needs a restart. For a member, a URL changes its address.
After a timeout a command with --promote may be run again: it continues where it stopped.`

const aboutUpgrade = `The cluster does this automatically an hour after the last node was started with the new release. From then on
nodes of the previous release cannot join, so a rollback is no longer possible.`

function addChangeOptions(command: Command): Command {
  command
    .option('--json', 'print a JSON object')
    .addOption(
      new Option('--timeout <duration>', 'give up after this time; a number without a unit is seconds')
        .argParser(parseDuration(SECOND_MS, TIMEOUT_MS_MAX, 'seconds'))
        .default(TIMEOUT_MS_DEFAULT, '30s'),
    )
  return addSessionOptions(command)
}

async function change(
  operation: string,
  body: Readonly<Record<string, unknown>>,
  options: ChangeOptions,
): Promise<void> {
  const members = await sendToLeader(`/cluster/${operation}`, body, options)
  if (operation === 'upgrade') await checkUpgraded(members, options)
  if (options.json) return printJson(members)
  await printLine(`leader    ${members.leader ?? '(being elected)'}`)
  await printLine(`voters    ${members.voters.join(' ') || '-'}`)
  await printLine(`learners  ${members.learners.join(' ') || '-'}`)
}

/**
 * Throws if the leader runs an earlier release than another member. Such a leader does not know the newer machine
 * version, and so reports success without upgrading.
 */
async function checkUpgraded({ leader }: Members, options: ChangeOptions): Promise<void> {
  const { members } = await viewCluster(serversOf(options), await callerOf(options))
  const { status, isUnasked } = members.find(({ id }) => id === leader) ?? {}
  const leaderVersion = status?.machine.known ?? (isUnasked ? MACHINE_VERSION_MIN : Number.POSITIVE_INFINITY)
  const newer = members.find(({ status }) => (status?.machine.known ?? 0) > leaderVersion)
  if (newer === undefined) return
  const cause = `the leader ${leader} runs an earlier release than ${newer.id}`
  throw new MeshError(
    'Precondition',
    `the upgrade is not finished, because ${cause}: install the new release on all nodes`,
  )
}

/**
 * Sends a cluster operation to the leader, and returns the resulting members. It tries the servers one by one, until
 * one is the leader, forwards it or redirects to it. A server that knows no leader may have been removed, so the others are tried
 * too. During an election no node knows a leader, so all are tried again until the deadline.
 */
async function sendToLeader(path: string, body: object, options: ChangeOptions): Promise<Members> {
  const caller = await callerOf(options)
  const servers = serversOf(options)
  const deadlineMs = performance.now() + options.timeout
  // The last error from a node that answered but reached no leader. Once it is set, the loop retries even if no node
  // answers in a later round, since the nodes may be busy or restarting.
  let leaderless: MeshError | undefined
  for (;;) {
    for (const server of servers) {
      const timeoutMs = Math.max(1, Math.ceil(deadlineMs - performance.now()))
      const answer = await sendVia(server, servers, path, { ...body, timeoutMs }, timeoutMs, caller)
      if (answer instanceof MeshError) leaderless = answer
      else if (answer !== undefined) return answer
    }
    if (leaderless === undefined) {
      throw withAdvice(new MeshError('Connection', 'no node answered'), options)
    }
    if (performance.now() >= deadlineMs) throw leaderless
    await new Promise((resolve) => setTimeout(resolve, BACKOFF_MS))
  }
}

/**
 * Sends the change to one server and follows its redirects. Returns undefined if the server does not answer, and an
 * error if no leader was reached. Nothing was changed in either case, so other servers may be tried.
 */
async function sendVia(
  server: string,
  servers: readonly string[],
  path: string,
  body: object,
  timeoutMs: number,
  caller: AdminCaller,
): Promise<Members | MeshError | undefined> {
  let target = server
  for (let hops = 0; hops < HOPS_MAX; hops++) {
    // The node is probed first, so that a hung one, which connects and never answers, does not use up the timeout.
    const probes = await redial(servers, () => fetchAdmin(target, '/livez', caller), Boolean)
    if (!probes.some(Boolean)) {
      return hops === 0
        ? undefined
        : noLeader(`the leader that ${server} names does not answer at ${new URL(target).host}`)
    }
    const answer = await postAdmin(target, path, body, timeoutMs + RESPONSE_MARGIN_MS, caller)
    if (answer === undefined) {
      throw new MeshError(
        'Connection',
        `${target} closed the connection: the change may still happen, so check 'meshmq cluster status'`,
      )
    }
    if (answer.ok) return answer.value as Members
    if (answer.location === undefined) {
      const rejection = rejectionOf(answer)
      // Try another server only if nothing was applied. A leader that has proposed the change but not committed it
      // answers NoQuorum too, and that change must not be sent twice.
      if (rejection.code === 'NoQuorum' && rejection.outcome === 'not-applied') return rejection
      throw rejection
    }
    target = answer.location
  }
  return noLeader(`starting from ${server}, each node names another one as the leader`)
}

function noLeader(why: string): MeshError {
  return new MeshError('NoQuorum', why, { outcome: 'not-applied' })
}
