/** `meshmq link`: runs and manages the links that copy streams into this cluster. */
import { type Command, Option } from 'commander'
import type { Client, ReadFrom } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { linkAlarmsOf } from '../../../wire/model/links/link.ts'
import { addSessionOptions, type SessionOptions, withClient, withStoppableClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { formatDuration, SECOND_MS } from '../io/duration.ts'
import { example, printHint, printJson, printNote, printTable } from '../io/output.ts'
import { collectList, collectServers, parseInteger, parseTime } from '../io/parse.ts'

interface Flags extends SessionOptions {
  readonly from?: readonly string[]
  readonly fromContext?: string
  readonly stream: string
  readonly into?: string
  readonly start: ReadFrom
  readonly maxHops?: number
  readonly yes?: boolean
  readonly json?: boolean
}

const SOURCE_HELP = `
--server and the other options of the connection name the destination. The login for the source comes from
--from-context, or from MESHMQ_FROM_TOKEN, MESHMQ_FROM_USER, MESHMQ_FROM_PASSWORD and MESHMQ_FROM_TLS_CA.`

export function addLinkCommands(program: Command): void {
  const link = program.command('link').description('copy streams from other clusters')
  const named = (name: string, description: string, options = '') =>
    link
      .command(name)
      .description(description)
      .argument('<name>', 'name of the link')
      .addHelpText('after', example(`meshmq link ${name} orders-eu${options}`))
  const start = (what: string) =>
    new Option('--start <start>', `${what}: first, new, a time, or an offset for each partition`).argParser(parseStart)
  const run = named(
    'run',
    'copy a stream until Ctrl-C; a second runner is a standby',
    ' --from wss://eu.example.com --stream orders --into all-orders',
  )
  addSourceOptions(run)
    .requiredOption('--stream <name>', 'stream to copy')
    .option('--into <name>', 'existing stream that gets the copies (default: the same name)')
    .addOption(start('where a new link begins').default('first'))
    .option('--max-hops <n>', 'do not copy messages that have crossed this many links', parseInteger(1, 255))
  addSessionOptions(run).action(runUntilStopped)
  const list = link
    .command('ls')
    .alias('list')
    .description('list the links into this cluster, with their lag')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq link ls'))
  addSessionOptions(list).action(listLinks)
  const skip = named('skip', 'give up the refused message or the removed messages at which a link has stopped')
  addSessionOptions(skip.option('-y, --yes', 'do not ask for confirmation')).action(skipMessages)
  const reset = named(
    'reset',
    'give a link a new position in its source',
    ' --from wss://eu.example.com --start 2027-01-31T09:00',
  )
  addSourceOptions(reset)
    .addOption(start('where the link continues').makeOptionMandatory())
    .option('-y, --yes', 'do not ask for confirmation')
  addSessionOptions(reset).action(resetPosition)
  const remove = named('rm', 'end the runners of a link and remove it from lists and metrics; its position is kept')
  addSessionOptions(remove.alias('remove')).action((name: string, options: Flags) =>
    withClient(options, ({ admin }) => admin.removeLink(name)),
  )
}

function addSourceOptions(command: Command): Command {
  return command
    .option('--from <address>', 'host:port or URL of a node of the source, repeatable', collectServers)
    .option('--from-context <name>', "saved cluster that is the source ('meshmq context')")
    .addHelpText('after', SOURCE_HELP)
}

function parseStart(text: string): ReadFrom {
  if (text === 'first' || text === 'new') return text
  return /^[\d,]+$/.test(text) ? { offset: collectList(text).map(parseInteger(0)) } : { time: parseTime(text) }
}

function withBothClients(
  options: Flags,
  use: (from: Client, to: Client, stop: AbortSignal) => Promise<void>,
): Promise<void> {
  const { from: server, fromContext: context, waitsForCluster = false } = options
  if (!server && !context) throw new MeshError('Validation', 'name the source with --from or --from-context')
  const source = { ...(server && { server }), ...(context && { context }), isLinkSource: true, waitsForCluster }
  return withStoppableClient(options, (to) => withStoppableClient(source, (from, stop) => use(from, to, stop)))
}

async function runUntilStopped(name: string, options: Flags): Promise<void> {
  const { stream, into, start, maxHops } = options
  const { runLink } = await import('../../../client/index.ts')
  await withBothClients({ ...options, waitsForCluster: true }, async (from, to, signal) => {
    printHint(`running the link '${name}'; Ctrl-C ends it`)
    await runLink({ name, from, stream, to, into, start, maxHops, signal })
    if (!signal.aborted) printNote(`the link '${name}' was removed`)
  })
}

async function listLinks(options: Flags): Promise<void> {
  const links = await withClient(options, ({ admin }) => admin.links())
  if (options.json) return printJson(links)
  const rows = links.map(({ link, stream, into, state, lag, lagMs, copied, skipped }) => {
    const behind = lagMs < SECOND_MS ? '-' : formatDuration(lagMs - (lagMs % SECOND_MS))
    return [link, stream, into, state, `${lag}`, behind, `${copied}`, `${skipped}`]
  })
  await printTable(['LINK', 'STREAM', 'INTO', 'STATE', 'LAG', 'BEHIND', 'COPIED', 'SKIPPED'], rows)
  for (const alarm of linkAlarmsOf(links)) printNote(alarm)
}

async function skipMessages(name: string, options: Flags): Promise<void> {
  if (!options.yes && process.stdin.isTTY) await confirm(`Never copy the messages at which '${name}' has stopped?`)
  await withClient(options, ({ admin }) => admin.skipLink(name))
}

async function resetPosition(name: string, options: Flags): Promise<void> {
  if (!options.yes && process.stdin.isTTY) await confirm(`Reset '${name}'? It may then omit or repeat messages.`)
  const { resetLink } = await import('../../../client/index.ts')
  await withBothClients(options, (from, to, signal) => resetLink({ name, from, to, start: options.start, signal }))
}
