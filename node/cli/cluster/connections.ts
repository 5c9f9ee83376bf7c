/** `meshmq connections`: lists the clients that are connected to any node of the cluster. */
import { type Command, Option } from 'commander'
import type { Client, Connection, ConnectionOrder } from '../../../client/index.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'

interface ConnectionsOptions extends SessionOptions {
  readonly sort: ConnectionOrder
  readonly search?: string
  readonly json?: boolean
}

const orders: readonly ConnectionOrder[] = ['client', 'node', 'consumers', 'unsettled']
/** The number of connections that one query asks for, which is the most that a node returns at once. */
const PAGE = 500

export function addConnectionsCommand(program: Command): void {
  const command = program
    .command('connections')
    .description('list the connected clients of all nodes')
    .addOption(new Option('--sort <column>', 'column to sort by').choices(orders).default('client'))
    .option('--search <text>', 'only clients whose name or node contains this text')
    .option('--json', 'print a JSON array')
    .addHelpText(
      'after',
      example('meshmq connections --sort unsettled', "The command's own connection has the name meshmq-cli."),
    )
  addSessionOptions(command).action(listConnections)
}

async function listConnections(options: ConnectionsOptions): Promise<void> {
  const connections = await withClient(options, (client) => fetchAll(client, options))
  if (options.json) return printJson(connections)
  if (connections.length === 0) return printLine('no connections')
  const rows = connections.map(({ client, user, node, consumers, listeners, unsettled, session }) => {
    return [client || '(no name)', user || '-', node, consumers, listeners, unsettled, session]
  })
  await printTable(['CLIENT', 'USER', 'NODE', 'CONSUMERS', 'RESPONDERS', 'UNSETTLED', 'SESSION'], rows)
}

async function fetchAll(client: Client, { sort, search }: ConnectionsOptions): Promise<Connection[]> {
  const query = { sort, descending: sort === 'consumers' || sort === 'unsettled', ...(search && { search }) }
  // Deduplicate by session, because a connection can move to the next page between two queries and appear twice.
  const bySession = new Map<number, Connection>()
  for (let offset = 0; ; offset += PAGE) {
    const { total, connections } = await client.admin.connections({ ...query, offset, limit: PAGE })
    for (const connection of connections) bySession.set(connection.session, connection)
    if (offset + PAGE >= total) return [...bySession.values()]
  }
}
