/** `meshmq queue`: shows, creates, binds, pauses, purges and deletes queues. */

import type { Command } from 'commander'
import type { Queue, QueueStats } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { limits } from '../../../wire/limits.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { parseDuration } from '../io/duration.ts'
import { nameMatches } from '../io/name-pattern.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { addPeekCommand } from '../messages/peek.ts'
import { addSendCommand } from '../messages/publish.ts'
import { addReceiveCommand } from '../messages/receive.ts'
import { printBullmqQueues, readBullmqQueues } from './bullmq.ts'
import { formatBinding } from './exchange.ts'
import { addInFlightCommand } from './in-flight.ts'
import { addMoveCommand } from './move.ts'
import { policyNote, policyRows } from './policy.ts'
import { addSettingCommands, formatSetting } from './settings.ts'
import { unbind } from './unbind.ts'

interface QueueCommandOptions extends SessionOptions {
  readonly json?: boolean
  readonly local?: boolean
}

export function addQueueCommands(program: Command): void {
  const queue = program.command('queue').description('manage queues, and send and receive their messages')
  const list = queue
    .command('ls')
    .alias('list')
    .description('list queues')
    .argument('[pattern]', "only queues with such names, as in 'tenant-*': * stands for any text")
    .option('--json', 'print a JSON array')
  list.addHelpText('after', example(`meshmq queue ls 'tenant-*' --json | jq ".[].queue"`))
  addReadOptions(list).action(listQueues)
  const info = queue
    .command('info')
    .description('show one queue')
    .argument('<name>', 'name of the queue')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq queue info billing'))
  addReadOptions(info).action(showQueue)
  addSettingCommands(queue)
  addBinding(queue, 'bind', 'store messages that match a pattern in a queue, from now on', (target, pattern) =>
    target.bind(pattern),
  )
  addBinding(queue, 'unbind', 'remove a binding; the queue keeps its messages', unbind)
  const purge = queue
    .command('purge')
    .description('delete the messages of a queue, except those in flight')
    .argument('<name>', 'name of the queue')
    .option('-y, --yes', 'do not ask for confirmation')
    .option('--json', 'print the numbers as JSON: ready, delayed')
    .addHelpText('after', example('meshmq queue purge billing --yes'))
  addSessionOptions(purge).action(purgeQueue)
  addPauseCommands(queue)
  addMoveCommand(queue)
  addInFlightCommand(queue)
  const remove = queue
    .command('delete')
    .aliases(['rm', 'remove'])
    .description('delete a queue with its messages')
    .argument('<name>', 'name of the queue')
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText(
      'after',
      example(
        'meshmq queue delete billing',
        "On a terminal it asks first if the queue has messages. 'meshmq message rm' deletes single messages.",
      ),
    )
  addSessionOptions(remove).action(deleteQueue)
  addSendCommand(queue)
  addPeekCommand(queue)
  addReceiveCommand(queue)
  queue.addHelpText(
    'after',
    `
Examples:
  $ meshmq queue declare billing && meshmq queue bind billing 'orders.#'
  $ meshmq queue send billing 'hello'
  $ meshmq queue ls
  $ meshmq queue info billing --json
  $ meshmq queue peek billing --max 10
  $ meshmq queue receive billing --max 10 --ack`,
  )
}

function addPauseCommands(queue: Command): void {
  const pause = queue
    .command('pause')
    .description('stop deliveries; messages in flight stay with their consumers')
    .argument('<name>', 'name of the queue')
    .option('--for <duration>', 'resume after this time, such as 10m', parseDuration(1, limits.ageMsMax))
    .addHelpText('after', example('meshmq queue pause billing --for 10m'))
  addSessionOptions(pause).action((name: string, options: SessionOptions & { readonly for?: number }) =>
    withClient(options, (client) =>
      client.queue(name).pause(options.for === undefined ? undefined : { forMs: options.for }),
    ),
  )
  addChange(queue, 'resume', 'resume the deliveries of a paused queue', (target) => target.resume())
}

/** A missing queue is an error here, unlike in the SDK, because the name is most likely mistyped. */
async function deleteQueue(name: string, options: SessionOptions & { readonly yes?: boolean }): Promise<void> {
  await withClient(options, async (client) => {
    const { ready, delayed, unsettled, blocked = 0 } = await client.queue(name).stats({ consistent: true })
    const count = ready + delayed + unsettled + blocked
    if (count > 0 && !options.yes) await confirm(`Delete the queue '${name}' with its ${counted(count, 'message')}?`)
    await client.queue(name).delete()
  })
}

async function purgeQueue(name: string, options: SessionOptions & { readonly yes?: boolean; readonly json?: boolean }) {
  await withClient(options, async (client) => {
    const { ready, delayed, blocked = 0 } = await client.queue(name).stats({ consistent: true })
    if (!options.yes) await confirm(`Delete ${counted(ready + delayed + blocked, 'message')} of the queue '${name}'?`)
    const purged = await client.queue(name).purge()
    if (options.json) return printJson(purged)
    const parents = purged.blocked === undefined ? '' : `, ${purged.blocked} blocked`
    await printLine(`deleted ${purged.ready} waiting${parents} and ${counted(purged.delayed, 'delayed message')}`)
  })
}

/** Adds a subcommand that changes one queue, and prints nothing if it succeeds. */
function addChange(parent: Command, name: string, text: string, change: (queue: Queue) => Promise<void>): Command {
  const command = parent.command(name).description(text).argument('<name>', 'name of the queue')
  command.addHelpText('after', example(`meshmq queue ${name} billing`))
  return addSessionOptions(command).action((queue: string, options: SessionOptions) =>
    withClient(options, (client) => change(client.queue(queue))),
  )
}

function addBinding(
  parent: Command,
  name: string,
  text: string,
  change: (queue: Queue, pattern: string) => Promise<void>,
): void {
  const command = parent.command(name).description(text).argument('<name>', 'name of the queue')
  command.argument('<pattern>', 'a topic; * stands for one word, # for any number')
  command.addHelpText('after', example(`meshmq queue ${name} billing 'orders.#'`))
  addSessionOptions(command).action((queue: string, pattern: string, options: SessionOptions) =>
    withClient(options, (client) => change(client.queue(queue), pattern)),
  )
}

export function addReadOptions(command: Command): Command {
  command.option('--local', "read the node's local state without a quorum; it may be stale")
  return addSessionOptions(command)
}

async function listQueues(pattern: string | undefined, options: QueueCommandOptions): Promise<void> {
  const [all, bullmq] = await withClient(
    options,
    async (client) =>
      [
        await client.admin.queues({ consistent: options.local !== true }),
        options.json || options.local ? [] : await readBullmqQueues(client, pattern),
      ] as const,
  )
  const queues = all.filter(({ queue }) => pattern === undefined || nameMatches(pattern, queue))
  if (options.json) return printJson(queues)
  // Scripts pass the listed names to other commands, which do not apply to BullMQ's queues. So a pipe gets only a note.
  const showsBullmq = bullmq.length > 0 && process.stdout.isTTY
  if (queues.length > 0) await printQueues(queues)
  else if (!showsBullmq) await printLine(pattern === undefined ? 'no queues' : `no queue matches '${pattern}'`)
  if (showsBullmq && queues.length > 0) await printLine('')
  if (showsBullmq) await printBullmqQueues(bullmq)
  else if (bullmq.length > 0) printNote(`BullMQ has ${bullmq.length} more: see meshmq redis bullmq`)
}

async function printQueues(queues: readonly QueueStats[]): Promise<void> {
  const hasBlocked = queues.some(({ blocked }) => blocked !== undefined)
  const rows = queues.map((stats) => [
    stats.queue,
    stats.ready,
    stats.unsettled,
    stats.consumers,
    [...stats.bindings, ...(stats.boundTo ?? []).map(formatBinding)].join(' '),
    stats.delayed,
    stats.paused ? 'yes' : '',
    ...(hasBlocked ? [stats.blocked ?? 0] : []),
  ])
  // Add new columns at the end of this table, since scripts read the existing columns by position.
  await printTable(
    ['QUEUE', 'READY', 'IN-FLIGHT', 'CONSUMERS', 'BINDINGS', 'DELAYED', 'PAUSED', ...(hasBlocked ? ['BLOCKED'] : [])],
    rows,
  )
}

async function showQueue(name: string, options: QueueCommandOptions): Promise<void> {
  const stats = await withClient(options, (client) => client.queue(name).stats({ consistent: options.local !== true }))
  if (options.json) return printJson(stats)
  const fields = Object.entries(stats).filter(
    ([key]) => !['queue', 'redrives', 'boundTo', 'policies', 'overriddenBy'].includes(key),
  )
  const rows = fields.map(([key, value]) => {
    // Explain `unsettled` in the value instead of renaming the row, since scripts find rows by their JSON field names.
    if (key === 'unsettled') return [key, `${value} (in flight)`]
    if (key === 'resumesAtMs') return ['resumes', new Date(value as number).toISOString()]
    return [key, Array.isArray(value) ? value.join(' ') : formatSetting(value, key) + policyNote(stats.policies, key)]
  })
  rows.push(...policyRows(stats.policies))
  const sources = (stats.boundTo ?? []).map(formatBinding)
  await printTable(['QUEUE', name], sources.length === 0 ? rows : [...rows, ['boundTo', sources.join(' ')]], ['QUEUE'])
}
