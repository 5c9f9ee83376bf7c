/** `meshmq connections`: lists the clients that are connected to any node of the cluster, and closes their connections. */
import type { Command } from 'commander'
import type { Client, Connection, ConnectionOrder } from '../../../client/index.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { formatDuration } from '../io/duration.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { sortOption } from '../io/sort-option.ts'

interface ConnectionsOptions extends SessionOptions {
  readonly sort: ConnectionOrder
  readonly search?: string
  readonly throttled?: boolean
  readonly json?: boolean
}

const orders: readonly ConnectionOrder[] = ['client', 'node', 'consumers', 'unsettled']
/** The number of connections that one query asks for, which is the most that a node returns at once. */
const PAGE = 500

export function addConnectionsCommand(program: Command): void {
  const command = program
    .command('connections')
    .description('list the connected clients of all nodes, or close a connection')
    .addOption(sortOption(orders, 'client'))
    .option('--search <text>', 'only clients whose name, user, node, protocol or address contains this text')
    .option('--throttled', 'only clients that a quota on rates slows down')
    .option('--json', 'print a JSON array')
    .addHelpText(
      'after',
      example('meshmq connections --sort in-flight', "The command's own connection has the name meshmq-cli."),
    )
  addSessionOptions(command).action(listConnections)
  command
    .command('close')
    .description('close the connection of a client, which may connect again')
    .argument('<session>', "the number in the column SESSION of 'meshmq connections'", parseInteger(0))
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText(
      'after',
      example('meshmq connections close 40960', "It takes the options of 'meshmq connections' for servers and logins."),
    )
    .action(async (session: number, { yes }: { readonly yes?: boolean }) => {
      if (!yes) await confirm(`Close the connection of the session ${session}?`)
      await withClient(command.opts<SessionOptions>(), ({ admin }) => admin.closeConnection(session))
    })
}

async function listConnections(options: ConnectionsOptions): Promise<void> {
  const connections = await withClient(options, (client) => fetchAll(client, options))
  if (options.json) return printJson(connections)
  if (connections.length === 0) return printLine('no connections')
  const hasIdentities = connections.some(({ identity }) => identity !== undefined)
  const hasThrottled = connections.some(({ isThrottled }) => isThrottled)
  const rows = connections.map(({ client, user, node, consumers, listeners, unsettled, session, ...socket }) => {
    const { protocol = '-', address = '-', identity = '-', ageMs } = socket
    const age = ageMs === undefined ? '-' : formatDuration(ageMs - (ageMs % 1_000))
    const cells = [
      client || '(no name)',
      user || '-',
      node,
      consumers,
      listeners,
      unsettled,
      session,
      protocol,
      address,
      age,
    ]
    return [
      ...cells,
      ...(hasThrottled ? [socket.isThrottled ? 'yes' : 'no'] : []),
      ...(hasIdentities ? [identity] : []),
    ]
  })
  const header = [
    'CLIENT',
    'USER',
    'NODE',
    'CONSUMERS',
    'RESPONDERS',
    'IN-FLIGHT',
    'SESSION',
    'PROTOCOL',
    'ADDRESS',
    'AGE',
    ...(hasThrottled ? ['THROTTLED'] : []),
  ]
  await printTable(hasIdentities ? [...header, 'IDENTITY'] : header, rows, ['CLIENT', 'ADDRESS'])
}

async function fetchAll(client: Client, { sort, search, throttled }: ConnectionsOptions): Promise<Connection[]> {
  const query = { sort, descending: sort === 'consumers' || sort === 'unsettled', search, throttled }
  // Deduplicate by session, because a connection can move to the next page between two queries and appear twice.
  const bySession = new Map<number, Connection>()
  for (let offset = 0; ; offset += PAGE) {
    const { total, connections } = await client.admin.connections({ ...query, offset, limit: PAGE })
    for (const connection of connections) bySession.set(connection.session, connection)
    if (offset + PAGE >= total) return [...bySession.values()]
  }
}
