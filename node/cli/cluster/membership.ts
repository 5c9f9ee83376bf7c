/**
 * `meshmq cluster add|promote|remove|upgrade|transfer-leader`: asks the leader for a change, and waits until the change
 * is committed.
 */
import type { Command } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { type AdminCaller, fetchAdmin, postAdmin, refusalOf } from '../connect/admin-client.ts'
import { addSessionOptions, callerOf, type SessionOptions, serversOf, withAdvice } from '../connect/connect.ts'
import { example, printJson, printLine } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'

interface ChangeOptions extends SessionOptions {
  readonly json?: boolean
  /** Seconds. */
  readonly timeout: number
}

interface Members {
  readonly voters: readonly string[]
  readonly learners: readonly string[]
  readonly leader?: string
}

const TIMEOUT_S_DEFAULT = 30
const TIMEOUT_S_MAX = 3600

/** How many nodes may send the command on to the next one on the way to the leader, which may change meanwhile. */
const HOPS_MAX = 5

/** Pause between two rounds while no node knows a leader, milliseconds. */
const ROUND_PAUSE_MS = 200

/** A node answers at its deadline. After this much longer, it is taken for one that does not answer. Milliseconds. */
const ANSWER_SPARE_MS = 2_000

export function addClusterChanges(cluster: Command): void {
  const add = cluster
    .command('add')
    .description('add a node as a learner: it gets the log, but has no vote')
    .argument('<id>', 'name of the node')
    .option('--promote', 'make it a voter as soon as it has caught up')
    .addHelpText('after', example('meshmq cluster add n4 --promote --timeout 600', aboutAdd))
  addChangeOptions(add).action((id: string, options: ChangeOptions & { readonly promote?: boolean }) =>
    change('add', { id, promote: options.promote === true }, options),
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
    .addHelpText('after', example('meshmq cluster remove n2', 'The node is not a member any more then. Stop it.'))
  addChangeOptions(remove).action((id: string, options: ChangeOptions) => change('remove', { id }, options))
  const upgrade = cluster
    .command('upgrade')
    .description('use the features of the newest release, once all nodes run it')
    .addHelpText('after', example('meshmq cluster upgrade', aboutUpgrade))
  addChangeOptions(upgrade).action((options: ChangeOptions) => change('upgrade', {}, options))
  const transfer = cluster
    .command('transfer-leader')
    .description('hand leadership over to another voter')
    .argument('[id]', 'name of that voter; without it the one that has caught up best')
    .addHelpText('after', example('meshmq cluster transfer-leader n3'))
  addChangeOptions(transfer).action((id: string | undefined, options: ChangeOptions) =>
    change('transfer', id ? { to: id } : {}, options),
  )
}

const aboutAdd = `Start the node first, with a directory of its own, and name its address in the --cluster of every node.
After a timeout a command with --promote may be run again: it goes on from there.`

const aboutUpgrade = `The cluster does this by itself an hour after the last node was started with the new release. From then on
nodes of the former release cannot take part any more, so there is no way back to it.`

function addChangeOptions(command: Command): Command {
  command
    .option('--json', 'print a JSON object')
    .option('--timeout <s>', 'give up after this many seconds', parseInteger(1, TIMEOUT_S_MAX), TIMEOUT_S_DEFAULT)
  return addSessionOptions(command)
}

async function change(what: string, body: Readonly<Record<string, unknown>>, options: ChangeOptions): Promise<void> {
  const members = await askLeader(`/cluster/${what}`, body, options)
  if (options.json) return printJson(members)
  await printLine(`leader    ${members.leader ?? '-'}`)
  await printLine(`voters    ${members.voters.join(' ') || '-'}`)
  await printLine(`learners  ${members.learners.join(' ') || '-'}`)
}

/**
 * Asks the servers in turn, until one of them leads or knows the leader. A server that knows no leader may have been
 * removed, so the others are asked too. During an election no node knows a leader, so all are asked again until the
 * deadline.
 */
async function askLeader(path: string, body: object, options: ChangeOptions): Promise<Members> {
  const caller = await callerOf(options)
  const deadlineMs = performance.now() + options.timeout * 1000
  for (;;) {
    let leaderless: MeshError | undefined
    for (const server of serversOf(options)) {
      const timeoutMs = Math.max(1, Math.ceil(deadlineMs - performance.now()))
      const answer = await askThrough(server, path, { ...body, timeoutMs }, timeoutMs, caller)
      if (answer instanceof MeshError) leaderless = answer
      else if (answer !== undefined) return answer
    }
    if (leaderless === undefined) {
      throw withAdvice(new MeshError('Connection', 'no node answered'), options)
    }
    if (performance.now() >= deadlineMs) throw leaderless
    await new Promise((resolve) => setTimeout(resolve, ROUND_PAUSE_MS))
  }
}

/**
 * Returns undefined when the server does not answer. Returns an error when the server does not lead to a leader:
 * nothing was done then, so other servers may be asked.
 */
async function askThrough(
  server: string,
  path: string,
  body: object,
  timeoutMs: number,
  caller: AdminCaller,
): Promise<Members | MeshError | undefined> {
  let target = server
  for (let hops = 0; hops < HOPS_MAX; hops++) {
    // A process that hangs accepts the connection and never answers. It must not use up the time of the other servers.
    if ((await fetchAdmin(target, '/livez', caller)) === undefined) {
      return hops === 0 ? undefined : noLeader(`the leader that ${server} names does not answer`)
    }
    const answer = await postAdmin(target, path, body, timeoutMs + ANSWER_SPARE_MS, caller)
    if (answer === undefined) {
      throw new MeshError(
        'Connection',
        `${target} closed the connection: the change may still happen, so look at the cluster's status`,
      )
    }
    if (answer.ok) return answer.value as Members
    if (answer.location === undefined) {
      const refusal = refusalOf(answer)
      // A leader whose change has not been confirmed yet answers NoQuorum too. That change must not be asked for twice.
      if (refusal.code === 'NoQuorum' && refusal.outcome === 'not-applied') return refusal
      throw refusal
    }
    target = answer.location
  }
  return noLeader(`starting from ${server}, each node names another one as the leader`)
}

function noLeader(why: string): MeshError {
  return new MeshError('NoQuorum', why, { outcome: 'not-applied' })
}
