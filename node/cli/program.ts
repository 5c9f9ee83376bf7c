/**
 * The command line. Each command group has its own file. This file assembles them, reports a failure (one line on
 * standard error, with an error code of wire/errors.ts) and sets the exit code.
 *
 *     0 done   1 failed   2 usage error: one of commander, or the code is Validation
 *
 * The process never exits before standard output is written. A finished command leaves nothing behind that keeps the
 * process alive, so the process ends by itself.
 */

import { Command, CommanderError } from 'commander'
import { shownServer } from '../../client/connection/server-url.ts'
import { packageVersion } from '../base/version.ts'
import { addBackupCommand } from './cluster/backup.ts'
import { addBucketCommands } from './cluster/bucket.ts'
import { addCheckCommands, UNKNOWN } from './cluster/check.ts'
import { addClusterCommands } from './cluster/cluster.ts'
import { addConnectionsCommand } from './cluster/connections.ts'
import { addContextCommands } from './cluster/context.ts'
import { addLimitCommands } from './cluster/limit.ts'
import { addProtectCommands } from './cluster/protect.ts'
import { addRedisCommands } from './cluster/redis.ts'
import { addRestoreCommand } from './cluster/restore.ts'
import { addServicesCommand } from './cluster/services.ts'
import { addUsageCommand } from './cluster/usage.ts'
import { addUserCommands } from './cluster/user.ts'
import { addCompletionCommand } from './completion.ts'
import { Interruption } from './connect/connect.ts'
import { codeOf, explain } from './io/format-error.ts'
import { OutputError, outputFailure, printNote, watchOutput } from './io/output.ts'
import { oneLine } from './io/terminal-text.ts'
import { addCertCommand } from './local/cert.ts'
import { addChaosCommand } from './local/chaos.ts'
import { addDevCommand } from './local/dev.ts'
import { addRepairCommand } from './local/repair.ts'
import { addStartCommand } from './local/start.ts'
import { addFindCommand } from './messages/find.ts'
import { addPublishCommand } from './messages/publish.ts'
import { addReplyCommand } from './messages/reply.ts'
import { addRequestCommand } from './messages/request.ts'
import { addRespondersCommand } from './messages/responders.ts'
import { addSubscribeCommand } from './messages/subscribe.ts'
import { addTimelineCommand } from './messages/timeline.ts'
import { addMigrateCommand } from './migrate/command.ts'
import { nameSources, nameSourcesOfUncaught } from './process/stack-traces.ts'
import { addDefinitionCommands } from './queues/definitions.ts'
import { addDlqCommands } from './queues/dlq.ts'
import { addExchangeCommands } from './queues/exchange.ts'
import { addGroupCommands } from './queues/group.ts'
import { addJobCommands } from './queues/job.ts'
import { addLinkCommands } from './queues/link.ts'
import { addMessageCommands } from './queues/message.ts'
import { addPolicyCommands } from './queues/policy.ts'
import { addQueueCommands } from './queues/queue.ts'
import { addRouteCommand } from './queues/route.ts'
import { addScheduleCommands } from './queues/schedule.ts'
import { withSettingHint } from './queues/settings.ts'
import { addStoreCommands } from './queues/store.ts'
import { addStreamCommands } from './queues/stream.ts'
import { addTopCommand } from './queues/top.ts'
import { addVhostCommands } from './queues/vhost.ts'

const EXIT_FAILURE = 1
const EXIT_USAGE = 2

const hints = `
Getting started:
  $ meshmq dev                                # three nodes on this machine
  $ meshmq sub 'orders.*' --queue billing     # in a second terminal
  $ meshmq pub orders.created 'hello'         # in a third

Durations: 500ms, 5s, 10m, 1h30m, 7d. A number without a unit is milliseconds, unless the option says otherwise.
Environment: MESHMQ_SERVERS and MESHMQ_TOKEN for clients, MESHMQ_SECRET and MESHMQ_TOKENS for nodes, MESHMQ_DEBUG for stacks.
Exit codes: 0 done, 1 failed, 2 usage error. An error is one line on standard error.`

function createProgram(name: string | undefined): Command {
  const program = new Command('meshmq')
    .description('A distributed pub/sub mesh and message queue.')
    .version(packageVersion())
    .exitOverride()
    .configureOutput({ outputError: () => {} })
    .addHelpText('after', hints)
  // A node would keep the other commands in its memory for as long as it runs.
  if (name === 'start') addStartCommand(program)
  else addCommands(program)
  return program
}

function addCommands(program: Command): void {
  program.commandsGroup('Run nodes:')
  addDevCommand(program)
  addStartCommand(program)
  addCertCommand(program)
  addRepairCommand(program)
  addChaosCommand(program)
  program.commandsGroup('Send and receive:')
  addPublishCommand(program)
  addSubscribeCommand(program)
  addRequestCommand(program)
  addReplyCommand(program)
  addRespondersCommand(program)
  program.commandsGroup('Queues and jobs:')
  addQueueCommands(program)
  addMessageCommands(program)
  addFindCommand(program)
  addTimelineCommand(program)
  addDlqCommands(program)
  addJobCommands(program)
  addScheduleCommands(program)
  program.commandsGroup('Streams:')
  addStreamCommands(program)
  addGroupCommands(program)
  addStoreCommands(program)
  addLinkCommands(program)
  program.commandsGroup('Routing and definitions:')
  addExchangeCommands(program)
  addRouteCommand(program)
  addVhostCommands(program)
  addPolicyCommands(program)
  addDefinitionCommands(program)
  program.commandsGroup('Operate a cluster:')
  addClusterCommands(program)
  addTopCommand(program)
  addCheckCommands(program)
  addConnectionsCommand(program)
  addServicesCommand(program)
  addUserCommands(program)
  addUsageCommand(program)
  addLimitCommands(program)
  addProtectCommands(program)
  addRedisCommands(program)
  addMigrateCommand(program)
  addBucketCommands(program)
  addBackupCommand(program)
  addRestoreCommand(program)
  program.commandsGroup('This command line:')
  addContextCommands(program)
  addCompletionCommand(program)
  program.helpCommand(true)
}

async function run(args: readonly string[]): Promise<number> {
  try {
    await createProgram(args[0]).parseAsync(args, { from: 'user' })
    return Number(process.exitCode ?? 0)
  } catch (error) {
    if (error instanceof Interruption) return error.endProcess()
    // A failed write to standard output is not reported here, since `runProgram` reports all such failures.
    if (error instanceof OutputError) return 0
    if (!(error instanceof CommanderError)) return fail(error, args)
    // Commander also throws after `--help` and `--version`, with exit code 0. If it prints help with another exit code,
    // the user has left out a command.
    if (error.exitCode === 0) return 0
    if (error.code !== 'commander.help') {
      printError('Validation', withSettingHint(withoutSecrets(error.message.replace(/^error: /, ''), args)))
    }
    // A usage error of `meshmq check` exits with UNKNOWN, since a monitoring system would read code 2 as CRITICAL.
    return args[0] === 'check' ? UNKNOWN : EXIT_USAGE
  }
}

/** An error of commander quotes the invalid argument, which may be one or more URLs with passwords. */
function withoutSecrets(message: string, args: readonly string[]): string {
  return args
    .map((arg) => arg.replace(/^(--[\w-]+=|-\w)/, ''))
    .flatMap((value) => [value, ...value.split(',')])
    .filter((value) => /^[^:]*:.*@|^(?:(?!:\/\/).)*:\/\/.*\?/s.test(value))
    .reduce((text, address) => text.replaceAll(address, () => shownServer(address)), message)
}

function fail(error: unknown, [command, subcommand]: readonly string[]): number {
  const code = codeOf(error)
  printError(code, explain(error))
  if (process.env.MESHMQ_DEBUG !== undefined && error instanceof Error) {
    process.stderr.write(`${nameSources(String(error.stack))}\n`)
  }
  // Like `diff`, `definitions diff` exits with 1 for differences, so its failures need another code.
  const isDiff = command === 'definitions' && subcommand === 'diff'
  return code === 'Validation' || isDiff ? EXIT_USAGE : EXIT_FAILURE
}

function printError(code: string, message: string): void {
  printNote(`${code}: ${oneLine(message)}`)
}

export async function runProgram(args: readonly string[]): Promise<void> {
  nameSourcesOfUncaught()
  watchOutput()
  process.exitCode = await run(args)
  // Commander does not wait until its help is written. Wait one turn, so that a failed write is noticed below.
  await new Promise((resolve) => setImmediate(resolve))
  const failure = outputFailure()
  // If the reader of standard output has closed the pipe, as `head` does, the command has not failed.
  if (failure !== undefined && !failure.isEnd && process.exitCode === 0) process.exitCode = fail(failure, args)
}
